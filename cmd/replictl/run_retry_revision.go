package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// latestRevision is the --revision that stands for the latest one.
const latestRevision = "latest"

// revisionOf reads --revision of a retry; 0 is the latest.
func revisionOf(text string) (int64, error) {
	if text == latestRevision {
		return 0, nil
	}
	revision, err := strconv.ParseInt(text, 10, 64)
	if err != nil || revision < 1 {
		return 0, usagef("%q is not a valid --revision: use a number from 1, or %s", text, latestRevision)
	}
	return revision, nil
}

// retryWith has another revision of the playbook run on the nodes of an ended run that are not done, each from its first step: steps of another revision
// cannot count as done. That is a new run, since a run keeps its playbook. It is false where the run has this revision already.
func (t *tool) retryWith(ctx context.Context, c *client.Client, runID, text string, command record.Command) (started record.Run, is bool, err error) {
	revision, err := revisionOf(text)
	if err != nil {
		return started, false, err
	}
	run, err := c.Run(ctx, runID)
	if err != nil {
		return started, false, err
	}
	applied, err := c.WarnedPlaybook(ctx, run.Playbook.Name, revision)
	if err != nil || applied.Revision == run.Playbook.Revision {
		return started, false, refused(err, &run)
	}
	if !run.State.Final() {
		return started, false, &exit{code: exitError, err: fmt.Errorf("run %s is %s, and keeps revision %d until it has ended; end it first, then repeat this\n%s",
			run.ID, run.State, run.Playbook.Revision, suggestion{"end it", "run cancel " + run.ID}.lines(0)[0])}
	}
	nodes, err := t.left(ctx, c, &run, command.Nodes, command.Failed)
	if err != nil {
		return started, false, err
	}
	if err := checkNotDone(ctx, c, &run, &applied.Playbook, nodes); err != nil {
		return started, false, err
	}
	t.warn(applied.Warnings)
	started, err = c.Start(ctx, record.RunRequest{Playbook: applied.Name, Revision: applied.Revision, Cluster: run.Cluster, Params: givenParams(&run), Nodes: nodes,
		Reason: cmp.Or(command.Reason, "retries run "+run.ID), OverrideLimit: command.OverrideLimit, Override: command.Override})
	var answer *client.Error
	if errors.As(err, &answer) && answer.Code == record.CodeBadParams {
		return started, false, refused(err, &run, suggestion{"start it on these nodes with other params", strings.TrimSuffix(startOn(&run, &applied.Playbook, nodes), params) + params})
	}
	return started, err == nil, refused(err, &run)
}

// params stand in a command line for those that a person has to choose.
const params = " -p NAME=VALUE"

// startOn is the command line that starts a revision on some nodes of the cluster of a run. The params that the run was given have to be typed.
func startOn(run *record.Run, applied *record.Playbook, nodes []string) string {
	command := fmt.Sprintf("run start %s --revision %d --cluster %s --node %s", applied.Name, applied.Revision, run.Cluster, strings.Join(nodes, " --node "))
	if len(givenParams(run)) > 0 {
		command += params
	}
	return command
}

// recentRuns is among how many runs of a playbook on a cluster one is looked for that a retry has started.
const recentRuns = 100

// checkNotDone refuses to have a revision do nodes that an ended run left, if another run of that revision was started for them since: a command that is
// given twice would do them twice.
func checkNotDone(ctx context.Context, c *client.Client, run *record.Run, applied *record.Playbook, nodes []string) error {
	recent, err := c.Runs(ctx, client.RunFilter{Cluster: run.Cluster, Playbook: run.Playbook.Name, Limit: recentRuns})
	if err != nil {
		return err
	}
	for i := range recent {
		since := &recent[i]
		all := len(since.Nodes) == 0 && since.Where == ""
		if since.Playbook.Revision != applied.Revision || since.CreatedTS.Before(run.CreatedTS) ||
			!all && slices.ContainsFunc(nodes, func(node string) bool { return !slices.Contains(since.Nodes, node) }) {
			continue
		}
		next := suggestion{"see it", "run get " + since.ID}
		if since.State.Final() && since.State != record.RunDone {
			next = suggestion{"retry what it left", "run retry " + since.ID}
		}
		return &exit{code: exitError, err: fmt.Errorf("run %s of revision %d was already started on these nodes, and is %s\n%s\n%s", since.ID, applied.Revision, since.State,
			next.lines(0)[0], suggestion{"do them once more", startOn(run, applied, nodes)}.lines(0)[0])}
	}
	return nil
}

// refused is an error of a retry with another revision, with what may be typed after a start that fails so: the arguments of the retry are no start's.
func refused(err error, run *record.Run, first ...suggestion) error {
	var answer *client.Error
	if !errors.As(err, &answer) || errors.Is(err, client.ErrNoServer) {
		return err
	}
	text := "run " + run.ID + " is not retried with this revision: " + flagWords(err.Error())
	for _, hint := range append(first, afterError(answer.Code, "run start", []string{run.Playbook.Name}, run.Cluster)...) {
		text += "\n" + strings.Join(hint.lines(0), "\n")
	}
	return &exit{code: exitError, err: errors.New(text)}
}

// left are the nodes of an ended run that a retry is for and that can take part in another run: those that are named, those that have failed, or all.
func (t *tool) left(ctx context.Context, c *client.Client, run *record.Run, named []string, failed bool) ([]string, error) {
	all, err := c.RunNodes(ctx, run.ID, nil, 0)
	if err != nil {
		return nil, err
	}
	known, err := c.Nodes(ctx, run.Cluster)
	if err != nil {
		return nil, err
	}
	var left, kept []string
	for i := range all {
		node := &all[i]
		if len(named) > 0 && !slices.Contains(named, node.Node) || failed && !node.State.Failed() {
			continue
		}
		at := slices.IndexFunc(known, func(n record.Node) bool { return n.NodeID == node.Node })
		why := ""
		switch {
		case !node.State.Retried() && (node.State != record.NodeRemoved || at < 0 || !known[at].Present):
			if why = "is " + string(node.State); len(named) == 0 {
				continue
			}
		case node.Unsettled():
			why = "may still run an action; to release it: replictl run resolve " + run.ID + " " + node.Node + " DONE|FAILED --reason WHY"
		case at < 0:
			why = "is not known any more"
		case known[at].Disabled:
			why = "is disabled"
		default:
			left = append(left, node.Node)
			continue
		}
		kept = append(kept, "node "+node.Node+" "+why)
	}
	for _, name := range named {
		if !slices.ContainsFunc(all, func(n record.RunNode) bool { return n.Node == name }) {
			kept = append(kept, "run "+run.ID+" has no node "+name)
		}
	}
	if failed && len(left)+len(kept) == 0 {
		kept = []string{"no node of run " + run.ID + " has failed"}
	}
	if len(left) == 0 || len(named) > 0 && len(kept) > 0 {
		return nil, &exit{code: exitError, err: errors.New("nothing was started: " + cmp.Or(strings.Join(kept, "; "), "every node of run "+run.ID+" is done or was left out"))}
	}
	for _, text := range kept {
		t.noteWrapped("left out: " + text)
	}
	return left, nil
}

// givenParams are the params of a run without those that have the default of its revision: another revision may have another one.
func givenParams(run *record.Run) record.Document {
	given := record.Document{}
	for name, value := range run.Params {
		given[name] = value
	}
	if spec, err := playbook.Load(run.Playbook.Spec); err == nil { // else it is of another version, and all count as given
		for _, p := range spec.Params {
			if p.Default != nil && reflect.DeepEqual(given[p.Name], p.Default) {
				delete(given, p.Name)
			}
		}
	}
	return given
}

// writeRetried writes the run that a retry with another revision has started.
func (t *tool) writeRetried(of string, run *record.Run) error {
	return t.one(run, func(w io.Writer) {
		_, _ = fmt.Fprintf(w, "run %s stays as it ended; a new run does the nodes that it left, from their first step\n", of)
		writeStarted(w, run, maxSuggestion)
	})
}
