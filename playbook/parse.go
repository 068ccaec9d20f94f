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
	codeNotSupported    = "not_supported"    // Another version stored the schedule's playbook, with something that this one does not know.
)

// Warnings about documents.
const (
	// The targets of two stages divide the nodes by something that can change, such as their role. A node may match neither, or both.
	codeDividedStages = "divided_stages"
	// A stage with `health: none` restarts its nodes. All of them may be down at once.
	codeUnprotected = "unprotected_restart"
	// A step starts a reboot, and does not wait for it.
	codeNoWaitFor = "no_wait_for"
	// An `expect` reads neither `result.exit_code` nor `result.error`. A command that has crashed may count as done.
	codeUncheckedExit = "unchecked_exit"
	// A `cron` restricts both the day of the month and the day of the week. It is due on either.
	codeEitherDay = "either_day"
	// The `at` of a schedule has passed. It starts nothing.
	codePast = "past"
	// Schedules that use the latest revision do not fit this one, and start nothing. The message names them and the cure.
	codeBrokenSchedules = "broken_schedules"
	// A schedule or freeze names an unknown cluster, or its selector selects none. Or a document or a pattern such as `ordrs-*` is for no cluster, but a similar one is.
	codeUnknownCluster = "unknown_cluster"
	// The `to` of a freeze has passed.
	codeFreezeOver = "freeze_over"
)

// Documents are the documents of a text by kind, in the order of the text.
type Documents struct {
	Playbooks []*Playbook // and campaigns
	Schedules []*Schedule
	Freezes   []*Freeze
	Clusters  []*Cluster
}

// ParseDocuments reads every document of a YAML or JSON text. An error is record.Problems, and lists all problems of all documents. The file
// name is only used in messages.
func ParseDocuments(file string, data []byte) (Documents, error) {
	reader, roots := yamltree.Parse(file, data, record.MaxPlaybookText)
	if len(roots) == 0 && len(reader.Problems()) == 0 {
		return Documents{}, record.Problems{{File: file, Line: 1, Column: 1, Code: yamltree.CodeMissing,
			Message: "the text contains no playbook or other document"}}
	}
	w := newWalk(reader)
	var documents Documents
	lines := map[string]int{}        // by kind and name
	playbooks := map[int]*Playbook{} // by the index of their roots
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

// document reads a document of any kind. It also returns the value of its name, if that is valid.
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
	case kindCampaign: // it shares its names with playbooks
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

// Load compiles the Document of a playbook. If the error is record.Problems, these have no lines and columns.
func Load(spec record.Document) (*Spec, error) {
	read := (*walk).spec
	if record.IsCampaign(spec) {
		read, spec = (*walk).campaignSpec, maps.Clone(spec)
		delete(spec, "kind")
	}
	var loaded *Spec
	if err := load(spec, func(w *walk, v yamltree.Value) { loaded = read(w, v) }); err != nil {
		return nil, err
	}
	return loaded, nil
}

// load passes a stored spec to read, and returns the problems that it finds.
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
