package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/duration"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// LaterRun is a request to start a run at a given time.
type LaterRun struct {
	record.RunRequest
	At time.Time `json:"at" doc:"When the run starts."`
}

type laterInput struct {
	Body LaterRun
}

func (in *laterInput) request() *record.RunRequest { return &in.Body.RunRequest }

// startWithin is how late a run may start after its requested time.
const startWithin = "1h"

// startLater creates a one-time schedule for a run. Permission to start the run is enough, because no existing schedule is replaced.
// The request is validated in the same way as an immediate start.
func (r *documentRoutes) startLater(ctx context.Context, in *laterInput) (*oneOutput[upload.WarnedSchedule], error) {
	name, err := once(ctx, r, func(ctx context.Context, written *record.RequestRecord) (string, error) {
		return r.storeLater(ctx, &in.Body, written)
	})
	if err != nil {
		return nil, r.leader.problemOfWrite(ctx, fmt.Errorf("start playbook %s on cluster %s later: %w", in.Body.Playbook, in.Body.Cluster, err))
	}
	return r.schedule(ctx, &nameInput{Name: name})
}

// storeLater checks the request, stores the schedule, and returns its name.
func (r *documentRoutes) storeLater(ctx context.Context, later *LaterRun, written *record.RequestRecord) (string, error) {
	if err := r.checkLater(ctx, later); err != nil {
		return "", err
	}
	c, err := r.leader.leading()
	if err != nil {
		return "", err
	}
	if !r.starts.plans.TryTake() {
		return "", errManyPlans
	}
	plan, err := c.Plan(ctx, requestOf(ctx), later.RunRequest)
	r.starts.plans.Leave()
	if err != nil {
		return "", err
	}
	if plan.Campaign != nil && plan.Error != nil {
		return "", &record.RejectedError{Code: plan.Error.Code, Data: plan.Error.Data}
	}
	for name, given := range later.Params {
		if written, isText := given.(string); isText && duration.Long.MatchString(written) && plan.Params[name] != nil {
			// Use the plan's value, in which days are converted to hours, as they are in every stored schedule.
			later.Params[name] = plan.Params[name]
		}
	}
	at := record.Time(later.At)
	schedule := record.Schedule{CreatedTS: record.Now(), AppliedBy: auth.CallerOf(ctx).Actor(), Spec: record.ScheduleSpec{
		Playbook: later.Playbook, Revision: later.Revision, Cluster: later.Cluster, Params: later.Params, Where: whereOf(&later.RunRequest), Reason: later.Reason,
		At: &at, TimeZone: time.UTC.String(), StartWithin: startWithin, IfRunning: record.IfRunningSkip}}
	if later.IfBusy == "queue" {
		schedule.Spec.IfRunning = record.IfRunningQueue
	}
	r.naming.Lock() // the lock keeps two requests from getting the same name
	defer r.naming.Unlock()
	if schedule.Name, err = r.freeName(ctx, later); err != nil {
		return "", err
	}
	answer := func(record.Documents) string { text, _ := json.Marshal(schedule.Name); return string(text) }
	if _, err = c.Apply(ctx, record.Documents{Schedules: []record.Schedule{schedule}}, written, answer); err != nil {
		return "", err
	}
	r.Log.Info("run scheduled", "schedule", schedule.Name, "at", at, "actor", requestOf(ctx).Actor)
	return schedule.Name, nil
}

// checkLater rejects a request if its time or its options are invalid for a scheduled start.
func (r *documentRoutes) checkLater(ctx context.Context, later *LaterRun) error {
	if err := r.starts.checkStart(ctx, &later.RunRequest); err != nil {
		return err
	}
	now := record.Now()
	switch {
	case !later.At.After(now):
		return problem.BadRequest(fmt.Sprintf("body.at: %s has passed: it is %s", later.At.Format(time.RFC3339), now.In(later.At.Location()).Format(time.RFC3339)))
	case later.OverrideFreeze || later.OverrideLimit || len(later.Override) > 0:
		return problem.BadRequest("body.at cannot be given together with override_freeze, override_limit or override: overrides apply only to runs that start now")
	case later.IfBusy == "fail":
		return problem.BadRequest("body.at cannot be given together with if_busy: fail; leave it out, and the run waits for up to " + startWithin)
	}
	switch kind, err := r.uploads.StoredKind(ctx, later.Playbook); {
	case err != nil:
		return err
	case kind != record.KindCampaign:
		return r.checkFrozenLater(ctx, later)
	case len(later.Nodes) > 0:
		return problem.BadRequest("body.at cannot be given together with a list of clusters in body.nodes").Advise("Give a pattern as the cluster.")
	}
	return nil // a campaign skips frozen clusters
}

// checkFrozenLater rejects a start if the cluster will be frozen at the requested time.
func (r *documentRoutes) checkFrozenLater(ctx context.Context, later *LaterRun) error {
	document, err := store.ClusterDocument(ctx, r.Store, later.Cluster)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	freezes, _, err := store.Freezes(ctx, r.Store, store.Page{})
	if err != nil {
		return err
	}
	for i := range freezes {
		period, err := playbook.PeriodOf(&freezes[i].Spec)
		if err != nil || !isFrozenBy(&freezes[i], later.Cluster, document.Labels) || !period.Holds(later.At) {
			continue
		}
		until := "; it has no end"
		if end := period.Ends(later.At); end != nil {
			until = ", until " + end.In(later.At.Location()).Format(time.RFC3339)
		}
		return problem.BadRequest(fmt.Sprintf("cluster %s is frozen at that time by freeze %s%s: choose another time", later.Cluster, freezes[i].Name, until))
	}
	return nil
}

// whereOf returns the expression that selects the nodes of a request.
func whereOf(start *record.RunRequest) string {
	if len(start.Nodes) == 0 {
		return start.Where
	}
	nodes, _ := json.Marshal(start.Nodes) // a JSON list of strings is valid CEL
	where := "node.id in " + string(nodes)
	if start.Where != "" {
		where += " && (" + start.Where + ")"
	}
	return where
}

// freeName returns an unused name for the schedule of a request, such as restart-20261229-0300.
func (r *documentRoutes) freeName(ctx context.Context, later *LaterRun) (string, error) {
	const most = 63 // the maximum length of a DNS label
	at := later.At.Format("-20060102-1504")
	for n := 1; ; n++ {
		end := at
		if n > 1 {
			end += fmt.Sprint("-", n)
		}
		name := strings.TrimRight(later.Playbook[:min(len(later.Playbook), most-len(end))], "-") + end
		if _, err := store.Schedule(ctx, r.Store, name); errors.Is(err, store.ErrNotFound) {
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
}
