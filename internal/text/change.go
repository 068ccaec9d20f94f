package text

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// forChanges returns a copy of the changes with their messages filled in. The argument may be nil.
func forChanges(changes *record.Changes) *record.Changes {
	if changes == nil {
		return nil
	}
	shown := *changes
	shown.Items = slices.Clone(shown.Items)
	for i := range shown.Items {
		shown.Items[i].Message = changeText(&shown.Items[i])
	}
	return &shown
}

func changeText(c *record.Change) string {
	words := func(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", " ") }
	switch c.Kind {
	case record.ChangeStatus:
		if c.Now == string(record.StatusHealthy) {
			return c.Node + " is healthy now; it was " + words(c.Before)
		}
		if c.Now == string(record.StatusUnknown) {
			return "the status of " + c.Node + " is unknown now" + optional(": ", Shorten(c.Reason))
		}
		return c.Node + " is " + words(c.Now) + " now" + optional(": ", Shorten(c.Reason))
	case record.ChangeRole:
		return c.Node + " is " + words(c.Now) + " now; it was " + words(c.Before)
	case record.ChangeVersion:
		return c.Node + " has version " + c.Now + " now; it had " + c.Before
	case record.ChangeDisabled:
		return c.Node + " is disabled now, so the run leaves it out"
	case record.ChangeGone:
		return c.Node + " is no longer known"
	case record.ChangeJoined:
		return c.Node + " has joined the cluster"
	case record.ChangeRevision:
		return "revision " + c.Now + " was applied; the run keeps revision " + c.Before
	}
	return strings.TrimSpace(c.Node + " " + words(string(c.Kind)) + " has changed")
}
