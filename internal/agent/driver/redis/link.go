package redis

import (
	"slices"
	"time"
)

// linkWatch finds a replica that fails again and again to connect to a primary that answers. The zero value is ready.
type linkWatch struct {
	of        string    // the processes at both ends
	idleSince time.Time // the last time at which the primary was preparing or sending a copy
	fullSyncs int64     // the primary's count when the link was first seen down
	copies    int       // how often this replica was seen to begin a full sync since then
	copying   bool
}

// The ways in which a replica has given up.
const (
	neverConnects = "connect"
	neverSyncs    = "sync"
)

// observe takes the answers of a status check, and returns how the replica has given up, or "".
func (w *linkWatch) observe(a *answers, now time.Time) string {
	const patience, tries = 40 * time.Second, 3
	own, primary := a.Own, a.Primary
	if primary == nil || own.streams() || a.chained() || primary.Info.is("loading") {
		*w = linkWatch{}
		return ""
	}
	copying := own.Info.is("master_sync_in_progress")
	if of := own.Info.text("run_id") + "/" + primary.Info.text("run_id"); of != w.of {
		*w = linkWatch{of: of, idleSince: now, fullSyncs: primary.Info.number("sync_full")}
	}
	if copying && !w.copying {
		w.copies++
	}
	w.copying = copying
	if copying || own.Info.is("loading") || slices.ContainsFunc(primary.replicas(), func(replica fields) bool { return replica["state"] != "online" }) {
		w.idleSince = now
	}
	// Status checks may miss a quick full sync, but the primary counts those of all its replicas together.
	switch begun := primary.Info.number("sync_full") - w.fullSyncs; {
	case w.copies >= tries, begun >= tries*int64(len(primary.replicas())+1):
		return neverSyncs
	case now.Sub(w.idleSince) >= patience:
		return neverConnects
	}
	return ""
}

// whichLags continues the description of a replica's lag. Redis 6.2 does not tell how much it has received.
func whichLags(primary, replica *server) string {
	switch received := replica.Info.number("slave_read_repl_offset"); {
	case received == 0:
		return ""
	case received-replica.Info.number("slave_repl_offset") > primary.Info.number("master_repl_offset")-received:
		return "; it receives the writes, and is slow or stuck in applying them"
	}
	return "; it applies what it has, and the writes arrive slowly or not at all"
}
