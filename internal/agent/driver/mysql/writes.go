package mysql

import (
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// writesHistory holds what earlier status checks have seen of the primary, or of the Galera cluster.
type writesHistory struct {
	primary string   // the address at which this replica has last found its primary
	logEnd  position // the end of the primary's binary log at the previous status check; zero if unknown
	commits driver.Stall[int64]
}

// judgeWrites reports whether the shard takes writes, and updates the history.
func judgeWrites(a answers, h *writesHistory, hasLed bool, now time.Time, f *driver.Facts) {
	end := a.LogEnd
	if hops := len(a.Hops); hops > 0 && hops == len(a.Sources) {
		end = a.Hops[hops-1].LogEnd
	}
	logGrew := end.grewSince(h.logEnd)
	h.logEnd = end

	switch own := a.Own; {
	case own.isGalera():
		h.judgeComponent(a, now, f)
	case own.isGroup(): // see judgeGroup
	case own.link() == nil && own.isReadOnly() && !hasLed:
		f.WritesDown(reason.New(record.ReasonReadOnly, "The server is read-only, and has neither a source nor replicas.").
			Advise("If it was a replica, it has lost its source or its data. Otherwise find out why read_only is on."))
	case own.link() == nil:
		if what, advice := a.Activity.readLock(); what != "" {
			f.WritesDown(driver.WorkReason(record.WorkLock, reason.Errorf("On the primary, %s.", what).Advise("%s", advice)))
		}
		if h.judgeCommits(own, now, f) && (a.Activity.Visible || logGrew) {
			f.WritesUp()
		}
	case len(a.Sources) > 0:
		if h.judgeUpstream(a, now, f) && logGrew {
			f.WritesUp()
		}
	}
}

// judgeCommits reports a primary that is read-only or waits for acknowledgements. It returns true if it finds no sign of either.
func (h *writesHistory) judgeCommits(primary *server, now time.Time, f *driver.Facts) bool {
	waiting := primary.is("rpl_semi_sync_source_status") && primary.number("rpl_semi_sync_source_wait_sessions") > 0
	connected, needed := primary.number("rpl_semi_sync_source_clients"), max(1, primary.number("rpl_semi_sync_source_wait_for_replica_count"))
	switch stalled := h.commits.Observe(waiting, primary.number("rpl_semi_sync_source_yes_tx"), now); {
	case primary.isReadOnly():
		f.WritesDown(reason.New(record.ReasonReadOnly, "The primary is read-only.").
			Advise("If no other server has become the primary, run SET GLOBAL read_only = OFF on the primary. " +
				"With two writable servers, the writes of one server get lost."))
	case stalled >= driver.StalledAfter:
		f.WritesDown(reason.New(record.ReasonTooFewReplicas, "Commits are waiting for a semi-synchronous acknowledgement. Replicas needed: %d; connected: %d.", needed, connected).
			Lacking(int(max(0, needed-connected))).
			Advise("Check SHOW REPLICA STATUS on the replicas, and bring them back. " +
				"Turning semi-synchronous replication off also releases the commits, but a crash of the primary can then lose them."))
	default:
		return stalled == 0 && (!waiting || connected >= needed)
	}
	return false
}

// judgeUpstream is judgeCommits for the primary at the top of a replica's chain. It also reports a primary that is down.
func (h *writesHistory) judgeUpstream(a answers, now time.Time, f *driver.Facts) bool {
	last := len(a.Sources) - 1
	top, below := a.Sources[last], a.Own
	if last > 0 {
		below = a.Sources[last-1].Server
	}
	switch {
	case top.Refused && top.Address == h.primary && !below.link().is("replica_io_running"):
		f.WritesDown(reason.New(record.ReasonPrimaryLost, "The primary %s is down.", reason.Down(top.Address)).Advise("Writes resume when that server is back."))
	case top.checkSourceOf(below) != nil, h.isStranded(top.Server, top.Address):
	case top.Server.link() == nil && !top.Server.isClustered():
		h.primary = top.Address
		return h.judgeCommits(top.Server, now, f)
	}
	return false
}

// isStranded reports whether the server at the top of a replica's chain is read-only, and is not the primary that the replica has known.
// It may be a replica that has lost its source.
func (h *writesHistory) isStranded(top *server, address string) bool {
	return top.link() == nil && !top.isClustered() && top.isReadOnly() && h.primary != "" && h.primary != address
}

// judgeComponent judges a Galera cluster, which takes writes as long as any node does.
func (h *writesHistory) judgeComponent(a answers, now time.Time, f *driver.Facts) {
	own := a.Own
	stalled := h.commits.Observe(own.is("wsrep_flow_control_active"), own.number("wsrep_last_committed"), now)
	lock, _ := a.Activity.readLock()
	switch {
	case !own.inPrimaryComponent():
		if lostQuorum(a.Nodes) {
			f.WritesDown(outsideComponent(a.Nodes, "No Galera node that answers is in a primary component.").Advise("Bring back the missing nodes, or repair the network. " +
				"Forcing a primary component with pc.bootstrap loses writes if another node is further ahead or still takes writes."))
		}
	case !own.isSynced():
	case stalled >= driver.StalledAfter:
		f.WritesDown(reason.New(record.ReasonWritesPaused, "Galera's flow control has paused the cluster.").
			Advise("Find the node with the longest wsrep_local_recv_queue, and check what keeps that node from applying writes."))
	case stalled == 0 && lock == "" && !own.isReadOnly() && !summarizeNodes(own, a.Nodes).cutOff:
		f.WritesUp()
	}
}
