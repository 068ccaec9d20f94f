package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (r *documentRoutes) registerSchedules(s *server) {
	register(s, huma.Operation{OperationID: "list-schedules", Method: http.MethodGet, Path: "/schedules",
		Summary: "List the schedules by name"}, somewhere[PageInput](access.Read), r.schedules)
	register(s, huma.Operation{OperationID: "get-schedule", Method: http.MethodGet, Path: "/schedules/{name}",
		Summary: "Get a schedule, with its next due time and its last results"}, r.onSchedule(access.Read), r.schedule)
	register(s, write(huma.Operation{OperationID: "start-run-later", Method: http.MethodPost, Path: "/schedules", DefaultStatus: http.StatusCreated,
		Summary: "Start a run later, by creating a one-time schedule"}), mayStart(r.starts, (*laterInput).request), r.startLater)
	register(s, write(huma.Operation{OperationID: "delete-schedule", Method: http.MethodDelete, Path: "/schedules/{name}",
		Summary: "Delete a schedule; runs that it has started continue"}), r.toDeleteSchedule(), r.deleteSchedule)
	register(s, write(huma.Operation{OperationID: "suspend-schedule", Method: http.MethodPost, Path: "/schedules/{name}/suspend",
		Summary: "Suspend a schedule: it starts no run until it is resumed"}), r.onSchedule(access.Write), r.suspend(true))
	register(s, write(huma.Operation{OperationID: "resume-schedule", Method: http.MethodPost, Path: "/schedules/{name}/resume",
		Summary: "Resume a suspended schedule; missed runs are skipped"}), r.onSchedule(access.Write, access.Start), r.suspend(false))
	register(s, huma.Operation{OperationID: "list-freezes", Method: http.MethodGet, Path: "/freezes",
		Summary: "List the freezes by name"}, somewhere[PageInput](access.Read), r.freezes)
	register(s, huma.Operation{OperationID: "get-freeze", Method: http.MethodGet, Path: "/freezes/{name}",
		Summary: "Get a freeze"}, r.onFreeze(access.Read), r.freeze)
	register(s, write(huma.Operation{OperationID: "delete-freeze", Method: http.MethodDelete, Path: "/freezes/{name}",
		Summary: "Delete a freeze"}), r.onFreeze(access.Write), r.deleteFreeze)
}

func (r *documentRoutes) onSchedule(permission access.Permission, further ...access.Permission) right[nameInput] {
	return on(permission, func(ctx context.Context, in *nameInput) (access.Target, error) {
		return r.rights.OnSchedule(ctx, in.Name, further...)
	})
}

func (r *documentRoutes) toDeleteSchedule() right[nameInput] {
	return on(access.Read, func(ctx context.Context, in *nameInput) (access.Target, error) {
		return r.rights.ToDeleteSchedule(ctx, in.Name)
	})
}

func (r *documentRoutes) onFreeze(permission access.Permission) right[nameInput] {
	return on(permission, func(ctx context.Context, in *nameInput) (access.Target, error) {
		return r.rights.OnFreeze(ctx, in.Name, permission)
	})
}

func (r *documentRoutes) schedules(ctx context.Context, in *PageInput) (*listOutput[upload.WarnedSchedule], error) {
	sees := r.rights.Sees(ctx)
	items, next, err := view.ReadPage(in.page(), func(of *record.Schedule) bool { return sees(of.Spec.Cluster, of.Spec.Playbook) }, func(page store.Page) ([]record.Schedule, string, error) {
		return store.Schedules(ctx, r.Store, page)
	})
	if err == nil {
		err = r.addRunStates(ctx, items, false)
	}
	var warned []upload.WarnedSchedule
	if err == nil {
		warned, err = r.warnedSchedules(ctx, items)
	}
	return list(warned, next, err)
}

// addRunStates fills in the state of each schedule's last run. If the argument results is true, it also fills in the run state of
// each entry in Schedule.Results.
func (r *documentRoutes) addRunStates(ctx context.Context, schedules []record.Schedule, results bool) error {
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
	runs, _, err := r.Store.Runs(ctx, store.RunFilter{IDs: ids}, store.Page{Limit: len(ids)})
	if err != nil {
		return fmt.Errorf("read the runs of schedules: %w", err)
	}
	states, undone := map[string]record.RunState{}, map[string]bool{}
	for i := range runs {
		states[runs[i].ID], undone[runs[i].ID] = runs[i].State, runs[i].Conclusion.Undone()
	}
	for i := range schedules {
		schedules[i].LastRunState = states[schedules[i].LastRunID]
		schedules[i].Results = slices.Clone(schedules[i].Results)
		for j := range schedules[i].Results {
			result := &schedules[i].Results[j]
			result.RunState, result.RunUndone = states[result.RunID], undone[result.RunID]
		}
	}
	return nil
}

type nameInput struct {
	Name string `path:"name"`
}

func (r *documentRoutes) schedule(ctx context.Context, in *nameInput) (*oneOutput[upload.WarnedSchedule], error) {
	found, err := store.Schedule(ctx, r.Store, in.Name)
	if err != nil {
		return nil, problem.Missing("schedule", in.Name, err)
	}
	one := []record.Schedule{found}
	if err := r.addRunStates(ctx, one, true); err != nil {
		return nil, err
	}
	warned, err := r.warnedSchedules(ctx, one)
	if err != nil {
		return nil, err
	}
	return &oneOutput[upload.WarnedSchedule]{Body: warned[0]}, nil
}

func (r *documentRoutes) deleteSchedule(ctx context.Context, in *nameInput) (*struct{}, error) {
	do := func(c controller) error {
		return problem.Missing("schedule", in.Name, c.DeleteSchedule(ctx, requestOf(ctx), in.Name))
	}
	return nil, r.leader.change(ctx, do, "schedule deleted", "schedule", in.Name)
}

func (r *documentRoutes) suspend(suspended bool) func(context.Context, *nameInput) (*oneOutput[upload.WarnedSchedule], error) {
	return func(ctx context.Context, in *nameInput) (*oneOutput[upload.WarnedSchedule], error) {
		do := func(c controller) error {
			return problem.Missing("schedule", in.Name, c.Suspend(ctx, requestOf(ctx), in.Name, suspended))
		}
		if err := r.leader.change(ctx, do, "schedule suspended or resumed", "schedule", in.Name, "suspended", suspended); err != nil {
			return nil, err
		}
		return r.schedule(ctx, in)
	}
}

// scheduleWithTexts adds the next due time and the human-readable messages to a schedule.
func scheduleWithTexts(schedule record.Schedule) record.Schedule {
	schedule = text.ForSchedule(schedule)
	schedule.AppliedAs = nil
	if !schedule.Spec.Suspended {
		schedule.NextTS = nextDue(&schedule, record.Now())
	}
	return schedule
}

// nextDue returns the first due time of a schedule after now, or nil. It skips a due time that has already passed, because the
// leader is about to handle that start.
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

func (r *documentRoutes) freezes(ctx context.Context, in *PageInput) (*listOutput[record.Freeze], error) {
	items, next, err := view.ReadPage(in.page(), r.rights.SeesFreeze(ctx), func(page store.Page) ([]record.Freeze, string, error) {
		return store.Freezes(ctx, r.Store, page)
	})
	return list(withTexts(items, freezeNow), next, err)
}

// isFrozenBy reports whether a freeze applies to a cluster with these labels.
func isFrozenBy(freeze *record.Freeze, cluster string, labels map[string]string) bool {
	return record.MatchesCluster(freeze.Spec.Clusters, cluster) && freeze.Spec.Selector.Selects(labels)
}

// freezeNow fills in whether a freeze is in effect now, and when it next begins or ends.
func freezeNow(freeze record.Freeze) record.Freeze {
	period, err := playbook.PeriodOf(&freeze.Spec)
	if err != nil { // a newer version stored the freeze in a form that this version cannot read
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

func (r *documentRoutes) freeze(ctx context.Context, in *nameInput) (*oneOutput[record.Freeze], error) {
	found, err := store.Freeze(ctx, r.Store, in.Name)
	return &oneOutput[record.Freeze]{Body: freezeNow(found)}, problem.Missing("freeze", in.Name, err)
}

func (r *documentRoutes) deleteFreeze(ctx context.Context, in *nameInput) (*struct{}, error) {
	do := func(c controller) error {
		return problem.Missing("freeze", in.Name, c.DeleteFreeze(ctx, requestOf(ctx), in.Name))
	}
	return nil, r.leader.change(ctx, do, "freeze deleted", "freeze", in.Name)
}
