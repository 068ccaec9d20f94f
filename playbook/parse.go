package playbook

import (
	"fmt"
	"maps"
	"strings"

	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Problems of playbooks and schedules.
const (
	codeUnknownPlaybook = "unknown_playbook" // A schedule names a playbook, or a revision, that does not exist.
	codeNotSupported    = "not_supported"    // The schedule's playbook was stored by another version, and uses a feature that this version does not support.
)

// Warnings about documents.
const (
	// Two stages split the nodes by a fact that can change, such as the role. If a failover happens between the stages, a node may
	// match both stages or neither.
	codeDividedStages = "divided_stages"
	// A stage with `health: none` restarts its nodes. It does not wait for them to come back, so they may all be down at once.
	codeUnprotected = "unprotected_restart"
	// A step's action begins with `agent.replicante.io/`, but is no built-in action. A schedule that starts the playbook gets this warning too.
	codeUnknownBuiltin = "unknown_builtin_action"
	// A step starts a reboot, and does not wait for it.
	codeNoWaitFor = "no_wait_for"
	// A step's `expect` reads neither `result.exit_code` nor `result.error`, so a crashed command may count as successful.
	codeUncheckedExit = "unchecked_exit"
	// A `cron` expression restricts both the day of the month and the day of the week, so it fires if either matches. `0 2 1 * MON`
	// fires on the 1st and on every Monday.
	codeEitherDay = "either_day"
	// The time in a schedule's `at` is in the past, so the schedule starts no run.
	codePast = "past"
	// The new revision is not compatible with schedules that use the latest revision, so they start no runs. The message names the
	// schedules and says how to fix them.
	codeBrokenSchedules = "broken_schedules"
	// A schedule or freeze names an unknown cluster, or its selector matches no cluster. The warning also flags likely typos in
	// patterns and in the names of Cluster documents, such as `ordrs-*` for `orders-*`.
	codeUnknownCluster = "unknown_cluster"
	// The freeze has already ended: the time in `to` is in the past.
	codeFreezeOver = "freeze_over"
)

// Documents holds the parsed documents of a file, grouped by kind and in their original order.
type Documents struct {
	Playbooks []*Playbook // includes campaigns
	Schedules []*Schedule
	Freezes   []*Freeze
	Clusters  []*Cluster
}

// ParseDocuments reads every document of a YAML or JSON text. The error has the type record.Problems, and lists all problems of all
// documents. The file name is only used in messages.
func ParseDocuments(file string, data []byte) (Documents, error) {
	reader, roots := yamltree.Parse(file, data, record.MaxPlaybookText)
	if len(roots) == 0 && len(reader.Problems()) == 0 {
		return Documents{}, record.Problems{{File: file, Line: 1, Column: 1, Code: yamltree.CodeMissing,
			Message: "the text contains no playbook or other document"}}
	}
	w := newWalk(reader)
	var documents Documents
	lines := map[string]int{}        // the line of each document, keyed by kind and name
	playbooks := map[int]*Playbook{} // keyed by index in roots
	for i, root := range roots {
		kind, name := w.document(root, &documents)
		if kind == kindPlaybook {
			playbooks[i] = documents.Playbooks[len(documents.Playbooks)-1]
		}
		if !name.Given() {
			continue
		}
		key := strings.ToLower(kind) + " " + name.Text()
		if line, twice := lines[key]; twice {
			w.Add(name, yamltree.CodeDuplicate, "%s is already the name of the %s at line %d", yamltree.Quote(name.Text()), strings.ToLower(kind), line)
		} else {
			lines[key] = name.Line()
		}
	}
	if problems := w.Problems(); len(problems) > 0 {
		return Documents{}, problems
	}
	if len(playbooks) > 0 {
		sources := reader.Sources(roots)
		for i, p := range playbooks {
			p.Text = sources[i]
		}
	}
	return documents, nil
}

// Parse is like ParseDocuments, but returns only the playbooks.
func Parse(file string, data []byte) ([]*Playbook, error) {
	documents, err := ParseDocuments(file, data)
	return documents.Playbooks, err
}

// document parses a document of any kind. It also returns the YAML value of the name, if the name is valid.
func (w *walk) document(root yamltree.Value, documents *Documents) (kind string, name yamltree.Value) {
	w.durations = nil
	if v := root.Child("kind"); v.IsString() {
		kind = v.Text()
	}
	switch kind {
	case kindSchedule:
		s, name := w.schedule(root)
		documents.Schedules = append(documents.Schedules, s)
		return kind, name
	case kindFreeze:
		f, name := w.freeze(root)
		documents.Freezes = append(documents.Freezes, f)
		return kind, name
	case kindCluster:
		c, name := w.cluster(root)
		documents.Clusters = append(documents.Clusters, c)
		return kind, name
	case kindCampaign: // campaigns and playbooks share one namespace
		p, name := w.campaign(root)
		documents.Playbooks = append(documents.Playbooks, p)
		return kindPlaybook, name
	}
	p, name := w.playbook(root)
	documents.Playbooks = append(documents.Playbooks, p)
	return kindPlaybook, name
}

// top starts to read a document whose kind is known.
func (w *walk) top(root yamltree.Value, table *keys.Mapping) *object {
	o, _ := w.Object(root, table)
	w.constant(o, "apiVersion")
	w.constant(o, "kind")
	return o
}

// Load compiles the stored Document of a playbook, with today's defaults. Any record.Problems that it returns have no lines or columns.
func Load(spec record.Document) (*Spec, error) {
	read, first := (*walk).spec, record.HasFirstDefaults(spec)
	if record.IsCampaign(spec) {
		read, spec = (*walk).campaignSpec, maps.Clone(spec)
		delete(spec, "kind")
	}
	if spec[record.KeyOfNeighbours] != nil {
		spec = maps.Clone(spec)
		delete(spec, record.KeyOfNeighbours)
	}
	var loaded *Spec
	if err := load(spec, func(w *walk, v yamltree.Value) {
		w.firstDefaults = first
		loaded = read(w, v)
	}); err != nil {
		return nil, err
	}
	return loaded, nil
}

// LoadCopy compiles a run's copy of its playbook. A copy of a withdrawn revision gets the final check that the later revisions have.
func LoadCopy(run *record.Run) (*Spec, error) {
	spec, err := Load(run.Playbook.Spec)
	if err == nil && !spec.IsCampaign() && record.Withdrawn(run.Playbook.Name, run.Playbook.Revision) && run.Hold == nil {
		spec.FinalCheck = defaultFinalCheck
	}
	return spec, err
}

// load passes a stored spec to the callback read(), and returns the problems that the callback reported.
func load(spec record.Document, read func(*walk, yamltree.Value)) error {
	reader, root, err := yamltree.Load(map[string]any(spec))
	if err != nil {
		return fmt.Errorf("read a stored spec: %w", err)
	}
	if !root.Given() {
		return reader.Problems()
	}
	w := newWalk(reader)
	w.stored = true
	read(w, root.At("spec"))
	if len(w.Problems()) > 0 {
		return w.Problems()
	}
	return nil
}
