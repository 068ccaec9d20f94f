package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

func (s *server) registerSchedules() {
	register(s, huma.Operation{OperationID: "list-schedules", Method: http.MethodGet, Path: "/schedules",
		Summary: "List the schedules by name"}, somewhere[PageInput](access.Read), s.schedules)
	register(s, huma.Operation{OperationID: "get-schedule", Method: http.MethodGet, Path: "/schedules/{name}",
		Summary: "Get a schedule, with its next due time and its last results"}, s.onSchedule(access.Read), s.schedule)
	register(s, write(huma.Operation{OperationID: "start-run-later", Method: http.MethodPost, Path: "/schedules", DefaultStatus: http.StatusCreated,
		Summary: "Start a run at a time: make a schedule that starts it once"}), mayStart(s, (*laterInput).request), s.startLater)
	register(s, write(huma.Operation{OperationID: "delete-schedule", Method: http.MethodDelete, Path: "/schedules/{name}",
		Summary: "Delete a schedule; runs that it has started continue"}), s.mayRevoke(), s.deleteSchedule)
	register(s, write(huma.Operation{OperationID: "suspend-schedule", Method: http.MethodPost, Path: "/schedules/{name}/suspend",
		Summary: "Suspend a schedule: it starts no run until it is resumed"}), s.onSchedule(access.Write), s.suspend(true))
	register(s, write(huma.Operation{OperationID: "resume-schedule", Method: http.MethodPost, Path: "/schedules/{name}/resume",
		Summary: "Resume a suspended schedule; missed runs are skipped"}), s.onSchedule(access.Write, access.Start), s.suspend(false))
	register(s, huma.Operation{OperationID: "list-freezes", Method: http.MethodGet, Path: "/freezes",
		Summary: "List the freezes by name"}, somewhere[PageInput](access.Read), s.freezes)
	register(s, huma.Operation{OperationID: "get-freeze", Method: http.MethodGet, Path: "/freezes/{name}",
		Summary: "Get a freeze"}, s.onFreeze(access.Read), s.freeze)
	register(s, write(huma.Operation{OperationID: "delete-freeze", Method: http.MethodDelete, Path: "/freezes/{name}",
		Summary: "Delete a freeze"}), s.onFreeze(access.Write), s.deleteFreeze)
}

// checkSchedules finds what is wrong with the schedules of an upload where they start playbooks, of the upload or stored before.
func (s *server) checkSchedules(ctx context.Context, up *uploaded) (problems record.Problems, err error) {
	playbooks := sync.OnceValues(func() ([]string, error) { return s.playbookNames(ctx, up) })
	for _, schedule := range up.schedules {
		spec, err := s.specOf(ctx, up, schedule)
		var wrong record.Problems
		switch {
		case errors.Is(err, store.ErrNotFound):
			known, err := playbooks()
			if err != nil {
				return nil, err
			}
			problems = append(problems, schedule.UnknownPlaybookAmong(known))
		case errors.As(err, &wrong):
			problems = append(problems, schedule.UnusablePlaybook(wrong))
		case err != nil:
			return nil, err
		default:
			problems = append(problems, schedule.Check(spec)...)
		}
	}
	return problems, nil
}

// playbookNames returns the playbooks of an upload, and the stored ones that the caller may see.
func (s *server) playbookNames(ctx context.Context, up *uploaded) ([]string, error) {
	stored, _, err := s.Store.Playbooks(ctx, store.Page{})
	if err != nil {
		return nil, fmt.Errorf("list the playbooks: %w", err)
	}
	names, sees := slices.Sorted(maps.Keys(up.playbooks)), s.sees(ctx)
	for i := range stored {
		if sees == nil || sees("", stored[i].Name) {
			names = append(names, stored[i].Name)
		}
	}
	return names, nil
}

// specOf is the spec of the playbook that a schedule starts. The upload's is its next revision.
func (s *server) specOf(ctx context.Context, up *uploaded, schedule *playbook.Schedule) (*playbook.Spec, error) {
	name, number := schedule.Spec.Playbook, schedule.Spec.Revision
	own := up.playbooks[name]
	if own != nil && number == 0 {
		return own.Spec, nil
	}
	if sees := s.sees(ctx); sees != nil && !sees("", name) {
		return nil, store.ErrNotFound
	}
	stored, err := s.Store.Playbook(ctx, name, number)
	if own != nil && errors.Is(err, store.ErrNotFound) {
		latest, latestErr := s.Store.Playbook(ctx, name, 0)
		if latestErr != nil && !errors.Is(latestErr, store.ErrNotFound) {
			return nil, fmt.Errorf("read playbook %s: %w", name, latestErr)
		}
		if number == latest.Revision+1 && revision(own).Digest != latest.Digest {
			return own.Spec, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read playbook %s: %w", name, err)
	}
	return playbook.Load(stored.Spec)
}

func (s *server) schedules(ctx context.Context, in *PageInput) (*listOutput[warnedSchedule], error) {
	items, next, err := readPage(in.page(), visible(ctx, s, func(of *record.Schedule) (string, string) { return of.Spec.Cluster, of.Spec.Playbook }), func(page store.Page) ([]record.Schedule, string, error) {
		return store.Schedules(ctx, s.Store, page)
	})
	if err == nil {
		err = s.addRunStates(ctx, items, false)
	}
	var warned []warnedSchedule
	if err == nil {
		warned, err = s.warnedSchedules(ctx, withTexts(items, scheduleWithTexts))
	}
	return list(warned, next, err)
}

// addRunStates says what the last run of each schedule is now and, with results, every run that its results name.
func (s *server) addRunStates(ctx context.Context, schedules []record.Schedule, results bool) error {
	var ids []string
	for i := range schedules {
		ids = append(ids, schedules[i].LastRunID)
		for _, result := range schedules[i].Results {
			if results {
				ids = append(ids, result.RunID)
			}
		}
	}
	slices.Sort(ids)
	ids = slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == "" })
	if len(ids) == 0 {
		return nil
	}
	runs, _, err := s.Store.Runs(ctx, store.RunFilter{IDs: ids}, store.Page{Limit: len(ids)})
	if err != nil {
		return fmt.Errorf("read the runs of schedules: %w", err)
	}
	states := map[string]record.RunState{}
	for i := range runs {
		states[runs[i].ID] = runs[i].State
	}
	for i := range schedules {
		schedules[i].LastRunState = states[schedules[i].LastRunID]
		schedules[i].Results = slices.Clone(schedules[i].Results)
		for j := range schedules[i].Results {
			schedules[i].Results[j].RunState = states[schedules[i].Results[j].RunID]
		}
	}
	return nil
}

type nameInput struct {
	Name string `path:"name"`
}

// noSchedule and noFreeze name what does not exist where err is that.
func noSchedule(name string, err error) error { return noDocument("schedule", name, err) }
func noFreeze(name string, err error) error   { return noDocument("freeze", name, err) }

func noDocument(kind, name string, err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no %s %q", kind, name))
	}
	return err
}

func (s *server) schedule(ctx context.Context, in *nameInput) (*oneOutput[warnedSchedule], error) {
	found, err := store.Schedule(ctx, s.Store, in.Name)
	if err != nil {
		return nil, noSchedule(in.Name, err)
	}
	one := []record.Schedule{found}
	if err := s.addRunStates(ctx, one, true); err != nil {
		return nil, err
	}
	warned, err := s.warnedSchedules(ctx, withTexts(one, scheduleWithTexts))
	if err != nil {
		return nil, err
	}
	return &oneOutput[warnedSchedule]{Body: warned[0]}, nil
}

func (s *server) deleteSchedule(ctx context.Context, in *nameInput) (*struct{}, error) {
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := c.DeleteSchedule(ctx, requestOf(ctx), in.Name); err != nil {
		return nil, s.problemOfWrite(ctx, noSchedule(in.Name, err))
	}
	s.Log.Info("schedule deleted", "schedule", in.Name, "actor", requestOf(ctx).Actor)
	return nil, nil
}

func (s *server) suspend(suspended bool) func(context.Context, *nameInput) (*oneOutput[warnedSchedule], error) {
	return func(ctx context.Context, in *nameInput) (*oneOutput[warnedSchedule], error) {
		c, err := s.leading()
		if err != nil {
			return nil, err
		}
		if err := c.Suspend(ctx, requestOf(ctx), in.Name, suspended); err != nil {
			return nil, s.problemOfWrite(ctx, noSchedule(in.Name, err))
		}
		s.Log.Info("schedule suspended or resumed", "schedule", in.Name, "suspended", suspended, "actor", requestOf(ctx).Actor)
		return s.schedule(ctx, in)
	}
}

// scheduleWithTexts is a schedule with its next due time and the texts for people.
func scheduleWithTexts(schedule record.Schedule) record.Schedule {
	schedule = text.ForSchedule(schedule)
	if !schedule.Spec.Suspended {
		schedule.NextTS = nextDue(&schedule, record.Now())
	}
	return schedule
}

// nextDue is the next due time of a schedule; one that has come is about to be decided.
func nextDue(schedule *record.Schedule, now time.Time) *time.Time {
	times, err := playbook.TimesOf(&schedule.Spec)
	if err != nil {
		return nil
	}
	if schedule.SinceTS.After(now) {
		now = schedule.SinceTS
	}
	next, found := times.Next(now)
	if !found {
		return nil
	}
	return &next
}

func (s *server) freezes(ctx context.Context, in *PageInput) (*listOutput[record.Freeze], error) {
	items, next, err := readPage(in.page(), s.seesFreeze(ctx), func(page store.Page) ([]record.Freeze, string, error) {
		return store.Freezes(ctx, s.Store, page)
	})
	return list(withTexts(items, freezeNow), next, err)
}

// isFrozenBy reports whether a freeze is for a cluster with these labels.
func isFrozenBy(freeze *record.Freeze, cluster string, labels map[string]string) bool {
	return record.MatchesCluster(freeze.Spec.Clusters, cluster) && freeze.Spec.Selector.Selects(labels)
}

// freezeNow is a freeze with whether it holds.
func freezeNow(freeze record.Freeze) record.Freeze {
	period, err := playbook.PeriodOf(&freeze.Spec)
	if err != nil { // of a later version
		return freeze
	}
	now := record.Now()
	freeze.Now = &record.FreezeNow{Holds: period.Holds(now)}
	if freeze.Now.Holds {
		freeze.Now.UntilTS = period.Ends(now)
	} else {
		freeze.Now.NextTS = period.Begins(now)
	}
	return freeze
}

func (s *server) freeze(ctx context.Context, in *nameInput) (*oneOutput[record.Freeze], error) {
	found, err := store.Freeze(ctx, s.Store, in.Name)
	return &oneOutput[record.Freeze]{Body: freezeNow(found)}, noFreeze(in.Name, err)
}

func (s *server) deleteFreeze(ctx context.Context, in *nameInput) (*struct{}, error) {
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := c.DeleteFreeze(ctx, requestOf(ctx), in.Name); err != nil {
		return nil, s.problemOfWrite(ctx, noFreeze(in.Name, err))
	}
	s.Log.Info("freeze deleted", "freeze", in.Name, "actor", requestOf(ctx).Actor)
	return nil, nil
}
