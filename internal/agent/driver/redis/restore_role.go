package redis

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// A server starts in the role that its file or its arguments name, which a failover may have outdated. Sentinel corrects a second primary
// after about 10 s, and a replica of the wrong member after its failover-timeout. The driver makes the same correction at once.

// restoreRole makes a server that has started in the wrong role follow the primary. If anything is unclear, it leaves the server to Sentinel.
func (r *redis) restoreRole(ctx context.Context, notes driver.Notes) error {
	own, err := readStatistics(ctx, r.own())
	if err != nil || !own.hasRoleOfStart() {
		return err
	}
	primary := r.rightPrimary(ctx, own, notes.Get(noteDemoted)+notes.Get(notePaused) != "")
	if primary == "" {
		return nil
	}
	// Sentinel may have promoted the server during those queries.
	now, err := readStatistics(ctx, r.own())
	if err != nil || !now.hasRoleOfStart() || now.Info.text("run_id") != own.Info.text("run_id") {
		return err
	}
	if err := follow(ctx, r.own(), primary); err != nil {
		return err
	}
	saved := r.saveSource(ctx, now, primary, notes)
	if !own.isPrimary() {
		return nil
	}
	return noteJSON(notes, noteDemotion, demotion{RunID: own.Info.text("run_id"), Saved: saved})
}

// hasRoleOfStart reports whether nobody has given the server a role since its start, and it has not served a replica as a primary. The
// server must come from readStatistics.
func (s *server) hasRoleOfStart() bool {
	served := s.Info.nonzero("sync_full") || s.Info.nonzero("sync_partial_ok") || len(s.replicas()) > 0
	return s.successes("replicaof", "slaveof") == 0 && !(s.isPrimary() && served)
}

// rightPrimary returns the address of the primary if the server has to follow it and does not, or else "". The argument isMember is true if the
// server is known to belong to the set, although Sentinel may not list it.
func (r *redis) rightPrimary(ctx context.Context, own *server, isMember bool) string {
	views := r.askSentinels(ctx, &pause{}, []string{r.sentinel.address})
	v := views[0]
	if v.err != nil || !own.isPrimary() && own.upstream() == v.named {
		return ""
	}
	primary := r.askRole(ctx, v.named)
	if !primary.primary || primary.runID == own.Info.text("run_id") {
		return ""
	}
	asking, cancel := briefContext(ctx)
	defer cancel()
	entries := v.group.entries()
	if !(isMember && own.isPrimary()) && r.find(asking, entries, own) < 0 { // the server belongs to another set, or is chained on purpose
		return ""
	}
	if !own.isPrimary() { // a run has to report a foreign source
		if isForeign(r.endpoints(asking, own.upstream()), r.endpoints(asking, addressesOf(entries)...)) || r.askRole(ctx, own.upstream()).runID == primary.runID {
			return ""
		}
	}
	others := slices.DeleteFunc(slices.Clone(v.group.Sentinels), isDown)
	views = append(views, r.askSentinels(ctx, &pause{Name: v.group.Primary.text("name")}, addressesOf(others))...)
	isPrimary := func(address string) bool { return address == v.named || r.askRole(ctx, address).runID == primary.runID }
	if !agreeOnPrimary(views, isPrimary) {
		return ""
	}
	return v.named
}

// agreeOnPrimary reports whether a majority of all Sentinels names the primary, and none is about to name another. The first view is that
// of the node's own Sentinel. Another Sentinel may know the primary under another address.
func agreeOnPrimary(views []sentinelView, isPrimary func(address string) bool) bool {
	own, votes := views[0].group, 0
	for _, v := range views {
		switch {
		case v.err != nil:
		case v.named == v.group.Primary.address() && flagged(v.group.Primary, "failover_in_progress", "s_down"):
			return false // this Sentinel may be promoting the server
		case isPrimary(v.named):
			votes++
		case v.group.Primary.number("config-epoch") >= own.Primary.number("config-epoch"): // otherwise it is merely behind
			return false
		}
	}
	return votes > (len(own.Sentinels)+1)/2
}

func addressesOf(entries []fields) (addresses []string) {
	for _, entry := range entries {
		addresses = append(addresses, entry.address())
	}
	return addresses
}

// saveSource writes the primary into the server's file, as Sentinel would have, and reports whether that has worked.
func (r *redis) saveSource(ctx context.Context, own *server, primary string, notes driver.Notes) bool {
	r.copyFile(ctx, own, notes)
	if c := r.lastCopy(notes); c != nil && c.RunID == own.Info.text("run_id") {
		if f := c.savedFile; f.read() == nil && f.writeWithPrimary(primary) == nil {
			return true
		}
	}
	return own.Info.text("config_file") != "" && r.own().ConfigRewrite(ctx).Err() == nil
}

// mayBeAstray reports whether a status check has found the server in another role than Sentinel gives it.
func (a *answers) mayBeAstray() bool {
	return a.Sentinel.OwnEntry > 0 && (a.Own.isPrimary() || a.Primary == nil || a.chained() || a.Sentinel.OtherPrimary)
}
