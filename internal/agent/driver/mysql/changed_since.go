package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// Finish can come hours after the start, if the agent was dead. By then a person may have fenced the primary, or stopped a replica on
// purpose. The server knows which variables a client has set, and how often replication was stopped.

// noteOwnStop holds the start ID of the process on which the driver itself has stopped a replication thread.
const noteOwnStop = "stopped"

// withoutChanged returns the state to restore, without the parts that somebody has changed since the server started. It warns of each
// such part.
func (was savedState) withoutChanged(ctx context.Context, own *server, notes driver.Notes) (savedState, error) {
	all, err := own.readVariables(ctx)
	if err != nil {
		return was, fmt.Errorf("read who has set its variables: %w", err)
	}
	stops, err := own.countStops(ctx)
	if err != nil {
		return was, fmt.Errorf("read whether its replication was stopped: %w", err)
	}
	stopped := stops > 0 && notes.Get(noteOwnStop) != own.startID()
	was, left := was.dropClientChanges(own, all, stopped)
	if len(left) == 0 {
		return was, nil
	}
	return was, driver.Warn(notes, reason.Errorf("somebody has changed %s since the server started, so the driver has not restored that", strings.Join(left, " and ")))
}

// dropClientChanges drops from the state what a client has given another value, and names those parts.
func (was savedState) dropClientChanges(own *server, all variables, stopped bool) (_ savedState, left []string) {
	byClient := map[string]bool{}
	for name, v := range all {
		if v.origin == fromSQL && all["init_file"].value == "" { // the statements in init_file look like a client's
			byClient[newWords.Replace(name)] = true
		}
	}
	fenced := was.plan(own) == restoreWrites && own.isReadOnly() && (byClient[readOnly] || byClient[superReadOnly])
	opened := byClient[readOnly] && !own.isReadOnly() // turning superReadOnly on would also turn readOnly on again
	was.On = slices.DeleteFunc(slices.Clone(was.On), func(guard string) bool {
		changed := was.valueToRestore(guard, own) != "" && (byClient[guard] || guard == superReadOnly && opened)
		if changed {
			left = append(left, guard)
		}
		return changed
	})
	if fenced {
		was.fenced, left = true, append(left, readOnly)
	}
	if _, start := was.planThreads(own); stopped && len(start) > 0 {
		was.Threads, left = nil, append(left, "the state of replication")
	}
	return was, left
}
