package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerConsequences(documents *documentRoutes, fleet *fleetRoutes, grants *accessRoutes) {
	register(s, withDocuments(dryRun("apply", "/apply")), somewhere[upload.Input](access.Write), documents.ifApplied)
	foresee(s, "delete-schedule", "/schedules/{name}", documents.toDeleteSchedule(), documents.ifScheduleDeleted)
	foresee(s, "suspend-schedule", "/schedules/{name}/suspend", documents.onSchedule(access.Write), documents.ifScheduleSuspended)
	foresee(s, "resume-schedule", "/schedules/{name}/resume", documents.onSchedule(access.Write, access.Start), documents.ifScheduleResumed)
	foresee(s, "delete-freeze", "/freezes/{name}", documents.onFreeze(access.Write), documents.ifFreezeDeleted)
	foresee(s, "delete-cluster", "/clusters/{id}", onKnown(access.Describe, (*clusterInput).target), fleet.ifClusterDeleted)
	foresee(s, "retry-notification", "/runs/{id}/notifications/{hook}/retry", onRun(s, access.Control, func(in *notificationInput) string { return in.ID }), s.ifResent)
	foresee(s, "forget-node", "/clusters/{id}/nodes/{node}", onKnown(access.Forget, (*nodeInput).target), fleet.ifForgotten)
	foresee(s, "disable-node", "/clusters/{id}/nodes/{node}/disable", onKnown(access.Forget, (*nodeInput).target), fleet.ifDisabled)
	foresee(s, "enable-node", "/clusters/{id}/nodes/{node}/enable", onKnown(access.Forget, (*nodeInput).target), fleet.ifEnabled)
	foresee(s, "create-enroll-token", "/clusters/{id}/enroll-tokens",
		onKnown(access.Enroll, func(in *ifEnrolsInput) access.Target { return access.Target{Cluster: in.Cluster} }), grants.ifNodeEnrols)
	foresee(s, "invite", "/clusters/{id}/invitations",
		onKnown(access.Enroll, func(in *ifEnrolsInput) access.Target { return access.Target{Cluster: in.Cluster} }), grants.ifInvited)
	foresee(s, "create-token", "/tokens", onKnown(access.Grant, all[ifTokenInput]), grants.ifTokenCreated)
	foresee(s, "revoke-token", "/tokens/{id}", onKnown(access.Grant, all[idInput]), grants.ifTokenRevoked)
	foresee(s, "bind", "/bindings", somewhere[bindInput](access.Grant), grants.ifBound)
	foresee(s, "unbind", "/bindings/{id}", somewhere[idInput](access.Grant), grants.ifUnbound)
}

// consequence describes what a command would do if it were given now.
type consequence struct {
	// Consequence is a human-readable sentence.
	Consequence string           `json:"consequence"`
	Base        map[string]int64 `json:"base,omitempty" doc:"Only for apply: the stored revisions of the first 100 documents by KIND/NAME, for its parameter base."`
}

// dryRun returns the operation that describes what a command would do.
func dryRun(command, path string) huma.Operation {
	return huma.Operation{OperationID: "foresee-" + command, Method: http.MethodPost, Path: path + "/consequence",
		Summary: "Say what " + command + " would do now, without doing it"}
}

// foresee registers the dry run of a command: POST path/consequence describes what the command would do. The dry run requires the
// same permission as the command.
func foresee[I any](s *server, command, path string, needs right[I], say func(context.Context, *I) (string, error)) {
	register(s, dryRun(command, path), needs,
		func(ctx context.Context, in *I) (*oneOutput[consequence], error) {
			message, err := say(ctx, in)
			return &oneOutput[consequence]{Body: consequence{Consequence: message}}, err
		})
}

func (r *documentRoutes) ifApplied(ctx context.Context, in *upload.Input) (*oneOutput[consequence], error) {
	up, err := r.uploads.Read(ctx, in)
	if err == nil {
		err = r.rights.MayStore(ctx, up.Documents)
	}
	if err != nil {
		return nil, err
	}
	before, err := r.uploads.Before(ctx, up)
	if err != nil {
		return nil, err
	}
	var created, replaced, reworded, same []string
	for _, of := range up.Order {
		message := strings.ToLower(up.Kind(of)) + " " + of.Name
		switch {
		case before[of].Revision == 0:
			created = append(created, message)
		case before[of].Same && before[of].NewText:
			reworded = append(reworded, fmt.Sprintf("%s (it stays revision %d)", message, before[of].Revision))
		case before[of].Same:
			same = append(same, message)
		default:
			replaced = append(replaced, fmt.Sprintf("%s (revision %d)", message, before[of].Revision+1))
		}
	}
	var parts []string
	for _, part := range []struct {
		message string
		of      []string
	}{{"new: ", created}, {"changed: ", replaced}, {"only comments or layout change: ", reworded}, {"as before: ", same}} {
		if len(part.of) > 0 {
			parts = append(parts, part.message+firstOf(part.of))
		}
	}
	for _, of := range up.Order {
		for _, w := range up.Warnings[of] {
			parts = append(parts, "warning: "+w.Message)
		}
	}
	return &oneOutput[consequence]{Body: consequence{strings.Join(parts, "; "), up.StoredRevisions(before)}}, nil
}

func (r *documentRoutes) ifScheduleDeleted(ctx context.Context, in *nameInput) (string, error) {
	return r.ifScheduleStops(ctx, in, "it starts no further run", "; only applying its document again brings it back")
}

func (r *documentRoutes) ifScheduleSuspended(ctx context.Context, in *nameInput) (string, error) {
	return r.ifScheduleStops(ctx, in, "it starts no run until it is resumed", "")
}

func (r *documentRoutes) ifScheduleStops(ctx context.Context, in *nameInput, message, after string) (string, error) {
	found, err := r.schedule(ctx, in)
	if err != nil {
		return "", err
	}
	schedule := found.Body
	if schedule.NextTS != nil {
		message += ", not even the one due at " + text.Time(*schedule.NextTS)
	}
	if schedule.LastRunState != "" && !schedule.LastRunState.Final() {
		message += "; run " + schedule.LastRunID + ", which it has started, continues"
	}
	return message + after, nil
}

func (r *documentRoutes) ifScheduleResumed(ctx context.Context, in *nameInput) (string, error) {
	schedule, err := store.Schedule(ctx, r.Store, in.Name)
	if err != nil {
		return "", problem.Missing("schedule", in.Name, err)
	}
	next := nextDue(&schedule, record.Now())
	if next == nil {
		return "it starts no run: none of its due times is left", nil
	}
	return "its next run starts at " + text.Time(*next) + "; missed runs are skipped", nil
}

func (r *documentRoutes) ifFreezeDeleted(ctx context.Context, in *nameInput) (string, error) {
	freeze, err := store.Freeze(ctx, r.Store, in.Name)
	if err != nil {
		return "", problem.Missing("freeze", in.Name, err)
	}
	if now := freezeNow(freeze).Now; now != nil && !now.Holds {
		if now.NextTS == nil {
			return "nothing changes: it is over", nil
		}
		return "nothing changes now; it will not begin again at " + text.Time(*now.NextTS), nil
	}
	freezes, _, err := store.Freezes(ctx, r.Store, store.Page{})
	if err != nil {
		return "", err
	}
	clusters, err := r.clusters.List(ctx)
	if err != nil {
		return "", err
	}
	others := slices.DeleteFunc(freezes, func(f record.Freeze) bool {
		now := freezeNow(f).Now
		return f.Name == in.Name || now != nil && !now.Holds
	})
	free, held := 0, 0
	for _, cluster := range clusters {
		if !isFrozenBy(&freeze, cluster.ClusterID, cluster.Labels) {
			continue
		}
		if slices.ContainsFunc(others, func(f record.Freeze) bool { return isFrozenBy(&f, cluster.ClusterID, cluster.Labels) }) {
			held++
		} else {
			free++
		}
	}
	if free+held == 0 {
		return "nothing changes: it applies to no known cluster", nil
	}
	runs, err := r.Store.OpenRuns(ctx)
	if err != nil {
		return "", err
	}
	waiting := 0
	for i := range runs {
		if wait := runs[i].Waiting; wait != nil && wait.For == record.WaitFreeze && record.KeyFreeze.Get(wait.Data) == in.Name {
			waiting++
		}
	}
	message := "runs may start again in " + text.Plural(free, "cluster")
	if waiting > 0 {
		message += "; " + text.Plural(waiting, "run") + " that it blocks may continue at once"
	}
	if held > 0 {
		message += "; other freezes still block " + text.Plural(held, "cluster")
	}
	return message, nil
}

func (r *fleetRoutes) ifForgotten(ctx context.Context, in *nodeInput) (string, error) {
	node, err := r.Store.Node(ctx, in.key())
	if err != nil {
		return "", in.notFound(err)
	}
	if node.Present {
		return "nothing changes: its agent is present, and only a node that is gone can be forgotten; disable it first", nil
	}
	acting, _, err := r.runsOn(ctx, in.key())
	message := "it is no longer listed, and comes back only when it enrols again or is enabled"
	if len(acting) > 0 {
		return message + "; actions of " + runsText(acting) + " on it no longer count as running: make sure that its machine is off", err
	}
	return message, err
}

func (r *fleetRoutes) ifDisabled(ctx context.Context, in *nodeInput) (string, error) {
	if _, err := r.Store.Node(ctx, in.key()); err != nil {
		return "", in.notFound(err)
	}
	acting, others, err := r.runsOn(ctx, in.key())
	message := "every replicore process refuses its certificate within 5 seconds, and runs leave it out"
	if len(acting) > 0 {
		message += "; the action of " + runsText(acting) + " on it is not stopped, and nobody learns how it ends"
	}
	if len(others) > 0 {
		message += "; " + runsText(others) + " will not reach it"
	}
	return message, err
}

func (r *fleetRoutes) ifEnabled(ctx context.Context, in *nodeInput) (string, error) {
	known, err := store.Access(ctx, r.Store)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(known.Disabled, func(d record.DisabledNode) bool { return d.ClusterID == in.Cluster && d.NodeID == in.Node })
	if i < 0 {
		return "nothing changes: it is not disabled", nil
	}
	by := &known.Disabled[i]
	message := "its certificate is accepted again, and runs can act on it from then on; " + by.DisabledBy + " had disabled it"
	if strings.TrimSpace(by.Reason) != "" {
		message += ": " + by.Reason
	}
	return message, nil
}

// runsOn returns the IDs of the unfinished runs that involve a node. The first result lists the runs that may have an action running
// on the node. The second lists the other runs that have not finished with the node.
func (r *fleetRoutes) runsOn(ctx context.Context, key record.NodeKey) (acting, others []string, err error) {
	runs, err := r.Store.OpenRuns(ctx)
	if err != nil {
		return nil, nil, err
	}
	for i := range runs {
		if runs[i].Cluster != key.Cluster || runs[i].Campaign != nil {
			continue
		}
		node, err := r.Store.RunNode(ctx, runs[i].ID, key.Node)
		if errors.Is(err, store.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, nil, err
		}
		switch {
		case node.Unsettled() || slices.ContainsFunc(node.Actions, func(a record.Action) bool { return a.State.InFlight() }):
			acting = append(acting, runs[i].ID)
		case !node.State.Final():
			others = append(others, runs[i].ID)
		}
	}
	return acting, others, nil
}

// runsText formats run IDs as "run a" or "runs a, b".
func runsText(ids []string) string {
	if len(ids) == 1 {
		return "run " + ids[0]
	}
	return "runs " + firstOf(ids)
}

// firstOf joins the first items of a list, and says how many more there are.
func firstOf(items []string) string {
	const named = 5
	message := strings.Join(items[:min(len(items), named)], ", ")
	if more := len(items) - named; more > 0 {
		message += fmt.Sprintf(" and %d more", more)
	}
	return message
}
