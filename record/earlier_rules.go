package record

// Stored playbooks, schedules and runs may name rules that no longer exist: `defaults: 1`, or revision 1 of a built-in playbook.
// They stay as they are stored, and get today's rules when they are read.

// OldestBuiltinRevision is the oldest revision of the built-in playbooks that can run.
const OldestBuiltinRevision = 2

// Withdrawn reports whether a revision belongs to a built-in playbook, and can no longer run.
func Withdrawn(playbook string, revision int64) bool {
	return IsBuiltin(playbook) && revision > 0 && revision < OldestBuiltinRevision
}

// RevisionToStart returns the revision to start for a stored schedule or campaign that names the given revision.
func RevisionToStart(playbook string, revision int64) int64 {
	if Withdrawn(playbook, revision) {
		return OldestBuiltinRevision
	}
	return revision
}

// HasFirstDefaults reports whether the spec of a playbook was stored with `defaults: 1`, or before that key existed.
func HasFirstDefaults(spec Document) bool {
	version, named := spec["defaults"]
	return len(spec) > 0 && !IsCampaign(spec) && (!named || version == int64(1))
}

// RulesChanged returns the warning CodeRulesChanged if a revision was stored with rules that no longer exist, and otherwise nothing.
// The argument revision is the stored number, not the result of RevisionToStart.
func RulesChanged(playbook string, revision int64, spec Document) []Error {
	data := Document{"playbook": playbook, "revision": revision}
	switch {
	case Withdrawn(playbook, revision):
		data["used"] = int64(OldestBuiltinRevision)
	case !HasFirstDefaults(spec):
		return nil
	}
	return []Error{{Code: CodeRulesChanged, Data: data}}
}
