package pg

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
)

// The titles of a server's processes show what the server waits for, even if it accepts no login. Of a title, only the client's
// host leaves this file.

// titles returns the titles of a postmaster's children by PID. The result is empty if the agent cannot see them.
func titles(postmaster int) map[int]string {
	all := map[int]string{}
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", postmaster))
	for child := range strings.FieldsSeq(string(children)) {
		pid, _ := strconv.Atoi(child)
		title, _ := os.ReadFile("/proc/" + child + "/cmdline")
		all[pid] = strings.TrimRight(string(title), "\x00 ")
	}
	return all
}

var (
	// A title has the optional cluster_name, the process type or the user, the client if there is one, and the activity.
	titleParts    = regexp.MustCompile(`^postgres: (?:[^(\[]*?: )?(\S+)(?:.*? (?:([\w.:%-]+)\(\d+\)|(\[local\])))? ?(.*)`)
	waitingCommit = regexp.MustCompile(` waiting for [0-9A-F]+/[0-9A-F]+$`)
)

// Shutdown says what a shutdown is waiting for. The zero value means that this is unknown.
type Shutdown struct {
	WaitsFor string // a noun phrase
	Advice   string
}

// WatchShutdown inspects a server that is known to be shutting down.
func WatchShutdown(postmaster int) Shutdown { return judgeShutdown(titles(postmaster)) }

// Stopping implements the method of driver.Driver.
func Stopping(postmaster int) *reason.Reason { return reason.Text(WatchShutdown(postmaster).WaitsFor) }

// Cause returns the sentence that says why writes are down.
func (s Shutdown) Cause() string {
	if s.WaitsFor == "" {
		return "The primary is shutting down."
	}
	return "The primary is shutting down, and waits for " + s.WaitsFor + "."
}

// judgeShutdown names the processes of the earliest phase that has not ended. A shutdown waits for sessions, then for consumers and
// base backups, then for its checkpoint, and at last for standbys and the archiver.
func judgeShutdown(titles map[int]string) Shutdown {
	const (
		session, consumer, backup, standby = "the session", "the logical consumer", "the base backup", "the replication client"
		checkpoint                         = "its last checkpoint"
	)
	names, pids, present := map[string][]string{}, map[string][]string{}, map[string]bool{}
	for _, pid := range slices.Sorted(maps.Keys(titles)) {
		parts := titleParts.FindStringSubmatch(titles[pid])
		if parts == nil {
			continue
		}
		kind, host, hasClient, activity := parts[1], parts[2], parts[2]+parts[3] != "", parts[4]
		switch {
		case !hasClient:
			present[kind] = true
			present[checkpoint] = present[checkpoint] || strings.Contains(activity, "performing shutdown")
			continue
		case kind != "walsender":
			kind = session
		case activity == "START_REPLICATION" || activity == "idle": // a physical sender shows its position instead
			kind = consumer
		case activity == "BASE_BACKUP" || strings.HasPrefix(activity, "sending backup"):
			kind = backup
		default:
			kind = standby
		}
		names[kind], pids[kind] = append(names[kind], fmt.Sprintf("%s%s (process %d)", kind, at(host), pid)), append(pids[kind], strconv.Itoa(pid))
	}
	disconnect := func(kind, loss string) Shutdown {
		const most = 8
		return Shutdown{machine.Some(names[kind]), "Stop that client, or run kill " + strings.Join(pids[kind][:min(len(pids[kind]), most)], " ") +
			" on the primary's machine, without -9. " + loss}
	}
	switch {
	case present["background"]: // the background writer is among the first to exit, so no fast shutdown has begun
	case names[session] != nil:
		return Shutdown{WaitsFor: machine.Some(names[session])}
	case names[consumer] != nil:
		return disconnect(consumer, "The database loses no write. The consumer loses its unconfirmed changes if the next primary lacks its slot.")
	case names[backup] != nil:
		return disconnect(backup, "The backup is then lost.")
	case present[checkpoint]:
		return Shutdown{WaitsFor: checkpoint}
	case present["checkpointer"] && names[standby] != nil: // not every version shows the checkpoint in the title
		return Shutdown{WaitsFor: checkpoint + " or " + machine.Some(names[standby])}
	case names[standby] != nil:
		return Shutdown{machine.Some(names[standby]), "Repair that client, or wait for wal_sender_timeout. A standby that is promoted without the last WAL loses writes."}
	case present["archiver"] && present["checkpointer"]:
		return Shutdown{WaitsFor: checkpoint + " or the archiver"}
	case present["archiver"]:
		return Shutdown{"the archiver", "Check that archive_command works."}
	}
	return Shutdown{}
}

// CommitsHang watches a primary for up to a second, and reports whether a commit keeps waiting for a synchronous standby. It
// returns nil if it cannot tell.
func CommitsHang(ctx context.Context, postmaster int) *bool {
	const tooLong = 450 * time.Millisecond
	before := titles(postmaster)
	for range 2 { // twice, because a client may just have given up its commit
		if len(before) == 0 || !retry.Sleep(ctx, tooLong) {
			return nil
		}
		now := titles(postmaster)
		for pid, title := range now {
			if title == before[pid] && waitingCommit.MatchString(title) {
				return new(true)
			}
		}
		before = now
	}
	return new(false)
}
