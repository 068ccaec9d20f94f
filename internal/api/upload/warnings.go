package upload

import (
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
	for name, p := range up.Parsed {
		if _, chosen := p.Document["defaults"]; !chosen && !p.Spec.IsCampaign() && len(p.Spec.Lacks()) > 0 {
			key := playbook.DocumentName{Kind: KindPlaybook, Name: name}
			warnings[key] = append(warnings[key], record.Problem{Code: record.CodeOldDefaults, Message: text.KeptDefaults(name)})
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
		warnings[playbook.DocumentName{Kind: KindSchedule, Name: schedule.Name}] = slices.Concat(schedule.Warnings(now), schedule.UnknownCluster(clusters))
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

// advice holds the warnings and missing defaults of a revision. It never changes, because revisions are immutable.
type advice struct {
	lacks    []record.Error
	warnings record.Problems
}

// maxAdvice is the maximum number of revisions in an adviser's cache.
const maxAdvice = 1000

// adviser computes the advice for revisions. It caches the results, because compiling a playbook takes milliseconds.
type adviser struct {
	mu    sync.Mutex
	known map[string]advice
}

func (a *adviser) about(p *record.Playbook) advice {
	key := fmt.Sprint(p.Name, "/", p.Revision)
	a.mu.Lock()
	defer a.mu.Unlock()
	if known, ok := a.known[key]; ok {
		return known
	}
	var found advice
	if spec, err := playbook.Load(p.Spec); err == nil { // fails if a newer version stored the playbook
		found.warnings = spec.Warnings()
		if _, chosen := p.Spec["defaults"]; !chosen && !spec.IsCampaign() {
			found.lacks = spec.Lacks()
		}
	}
	if a.known == nil || len(a.known) >= maxAdvice {
		a.known = map[string]advice{}
	}
	a.known[key] = found
	return found
}

// WarningsOf returns the warnings to show before a revision is started.
func (c *Checker) WarningsOf(p *record.Playbook) []record.Error {
	about := c.advice.about(p)
	return append(oldDefaults(p, about.lacks, false), AsWarnings(about.warnings)...)
}

// AsWarnings converts problems to the warning type that plans and revisions use.
func AsWarnings(problems record.Problems) (warnings []record.Error) {
	for _, p := range problems {
		warnings = append(warnings, record.Error{Code: p.Code, Message: WithPath(p.Path, p.Message), Data: record.Document{"path": p.Path}})
	}
	return warnings
}

// oldDefaults returns a warning about the defaults that a revision lacks, if any. The argument pinned is true if a schedule names
// this revision.
func oldDefaults(p *record.Playbook, lacks []record.Error, pinned bool) []record.Error {
	if len(lacks) == 0 {
		return nil
	}
	list := make([]any, len(lacks))
	for i, l := range lacks {
		list[i] = map[string]any{"code": l.Code, "message": l.Message, "stages": l.Data["stages"]}
	}
	data := record.Document{"playbook": p.Name, "revision": p.Revision, "lacks": list}
	if pinned {
		data["pinned"] = true
	}
	return []record.Error{*text.ForError(&record.Error{Code: record.CodeOldDefaults, Data: data})}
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
			p, err := c.Store.Playbook(ctx, key.playbook, key.revision)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return nil, fmt.Errorf("read playbook %s of schedule %s: %w", key.playbook, schedules[i].Name, err)
			}
			if err == nil {
				warnings = oldDefaults(&p, c.advice.about(&p).lacks, key.revision > 0)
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
