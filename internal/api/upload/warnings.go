package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// warningsOfUpload finds probable mistakes in the documents of an upload, and in stored documents that they affect. It reads the schedules and
// the clusters once each. It reveals nothing that the caller may not see.
func (c *Checker) warningsOfUpload(ctx context.Context, up *Upload) (map[playbook.DocumentName]record.Problems, error) {
	warnings := map[playbook.DocumentName]record.Problems{}
	if err := c.brokenSchedules(ctx, up, warnings); err != nil {
		return nil, err
	}
	for name, latest := range up.latest {
		if record.HasFirstDefaults(latest.Spec) && c.rights.Sees(ctx)("", name) {
			key := playbook.DocumentName{Kind: KindPlaybook, Name: name}
			warnings[key] = append(warnings[key], record.Problem{Code: record.CodeRulesChanged, Message: text.ReplacesFirstDefaults(name, latest.Revision)})
		}
	}
	if len(up.ParsedSchedules)+len(up.freezes)+len(up.clusters) == 0 {
		return warnings, nil
	}
	clusters, err := c.clusters.ForDocuments(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the clusters: %w", err)
	}
	for _, cluster := range up.clusters {
		clusters.Labels[cluster.Name] = cluster.Labels
	}
	misspelt := clusters.Misspelt(up.clusters)
	for _, cluster := range up.clusters {
		warnings[playbook.DocumentName{Kind: KindCluster, Name: cluster.Name}] = slices.Concat(cluster.Warnings(), misspelt[cluster.Name])
	}
	now := record.Now()
	for _, schedule := range up.ParsedSchedules {
		warnings[playbook.DocumentName{Kind: KindSchedule, Name: schedule.Name}] = slices.Concat(schedule.Warnings(now), schedule.UnknownCluster(clusters),
			schedule.Inherited(up.started[schedule.Name].Warnings()))
	}
	for _, freeze := range up.freezes {
		warnings[playbook.DocumentName{Kind: KindFreeze, Name: freeze.Name}] = slices.Concat(freeze.Warnings(now), freeze.UnknownClusters(clusters))
	}
	return warnings, nil
}

// brokenSchedules adds the warnings for each uploaded playbook. They cover the playbook itself, and the stored schedules that the
// new revision would break.
func (c *Checker) brokenSchedules(ctx context.Context, up *Upload, warnings map[playbook.DocumentName]record.Problems) error {
	if len(up.Parsed) == 0 {
		return nil
	}
	stored, _, err := store.Schedules(ctx, c.Store, store.Page{})
	if err != nil {
		return fmt.Errorf("list the schedules: %w", err)
	}
	sees, starts := c.rights.Sees(ctx), map[string][]record.Schedule{}
	for i := range stored {
		spec := &stored[i].Spec
		switch {
		case spec.Revision != 0, up.Parsed[spec.Playbook] == nil, !sees(spec.Cluster, spec.Playbook):
		// The upload replaces this schedule, and the new version has already been checked.
		case slices.ContainsFunc(up.ParsedSchedules, func(p *playbook.Schedule) bool { return p.Name == stored[i].Name }):
		default:
			starts[spec.Playbook] = append(starts[spec.Playbook], stored[i])
		}
	}
	for name, p := range up.Parsed {
		broken := p.BrokenSchedules(starts[name], func() (*playbook.Spec, int64) {
			latest, err := c.Store.Playbook(ctx, name, 0)
			// If no different revision can be read from the store, the warning does not suggest a revision for the schedule.
			if err != nil || latest.Digest == RevisionOf(p).Digest {
				return nil, 0
			}
			spec, _ := playbook.Load(latest.Spec)
			return spec, latest.Revision
		})
		warnings[playbook.DocumentName{Kind: KindPlaybook, Name: name}] = slices.Concat(p.Spec.Warnings(), broken)
	}
	return nil
}

// WarnedSchedule is a schedule with the warnings about the revision that it starts.
type WarnedSchedule struct {
	record.Schedule
	Warnings   []record.Error     `json:"warnings,omitempty"`
	Words      string             `json:"words,omitempty" doc:"The cron expression in English. Absent if it is too complex to describe."`
	Collisions []agenda.Collision `json:"collisions,omitempty" doc:"The collisions of the next start. Each also appears in warnings, with the code collision."`
}

// maxAdvice is the maximum number of revisions in an adviser's cache.
const maxAdvice = 1000

// adviser finds the warnings of revisions. It caches them, because revisions are immutable, and compiling one takes milliseconds.
type adviser struct {
	mu    sync.Mutex
	known map[string]record.Problems
}

func (a *adviser) about(p *record.Playbook) record.Problems {
	key := fmt.Sprint(p.Name, "/", p.Revision)
	a.mu.Lock()
	defer a.mu.Unlock()
	if known, ok := a.known[key]; ok {
		return known
	}
	var found record.Problems
	if spec, err := playbook.Load(p.Spec); err == nil { // fails if a newer version stored the playbook
		found = spec.Warnings()
	}
	if a.known == nil || len(a.known) >= maxAdvice {
		a.known = map[string]record.Problems{}
	}
	a.known[key] = found
	return found
}

// WarningsOf returns the probable mistakes in a stored revision.
func (c *Checker) WarningsOf(p *record.Playbook) []record.Error { return AsWarnings(c.advice.about(p)) }

// AsWarnings converts problems to the warning type that plans and revisions use.
func AsWarnings(problems record.Problems) (warnings []record.Error) {
	for _, p := range problems {
		warnings = append(warnings, record.Error{Code: p.Code, Message: WithPath(p.Path, p.Message), Data: record.Document{"path": p.Path}})
	}
	return warnings
}

// RulesChanged returns the result of record.RulesChanged with its messages.
func RulesChanged(name string, revision int64, spec record.Document) (warnings []record.Error) {
	for _, w := range record.RulesChanged(name, revision, spec) {
		warnings = append(warnings, *text.ForError(&w))
	}
	return warnings
}

// WarnedSchedules returns the schedules with their warnings. The warnings concern a schedule's cron expression, and the playbook
// revision that the schedule starts.
func (c *Checker) WarnedSchedules(ctx context.Context, schedules []record.Schedule) ([]WarnedSchedule, error) {
	type start struct {
		playbook string
		revision int64
	}
	found := map[start][]record.Error{}
	warned := make([]WarnedSchedule, len(schedules))
	for i := range schedules {
		spec := &schedules[i].Spec
		key := start{spec.Playbook, spec.Revision}
		warnings, known := found[key]
		if !known {
			p, err := c.Store.Playbook(ctx, key.playbook, record.RevisionToStart(key.playbook, key.revision))
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return nil, fmt.Errorf("read playbook %s of schedule %s: %w", key.playbook, schedules[i].Name, err)
			}
			if err == nil {
				warnings = RulesChanged(p.Name, cmp.Or(key.revision, p.Revision), p.Spec)
				for _, w := range (&playbook.Schedule{Spec: *spec}).Inherited(c.advice.about(&p)) {
					warnings = append(warnings, record.Error{Code: w.Code, Message: w.Message})
				}
			}
			found[key] = warnings
		}
		warned[i] = WarnedSchedule{Schedule: schedules[i], Warnings: slices.Concat(warnings, eitherDay(spec))}
	}
	return warned, nil
}

// eitherDay warns about a cron expression that restricts both the day of the month and the day of the week. Such a schedule starts
// if either matches.
func eitherDay(spec *record.ScheduleSpec) []record.Error {
	if cron, err := playbook.CronOf(spec.Cron, spec.TimeZone); err == nil && cron.EitherDay() != "" {
		return []record.Error{{Code: "either_day", Message: fmt.Sprintf("%q %s", spec.Cron, cron.EitherDay())}}
	}
	return nil
}

// WithPath prefixes a problem's message with its path, for users who do not have the document in front of them.
func WithPath(path, message string) string {
	where := path + ": "
	if last := strings.LastIndexByte(path, '.') + 1; strings.HasPrefix(message, path[last:]+":") { // the message already names the key
		where = path[:last]
	}
	return strings.TrimPrefix(where+message, ": ")
}
