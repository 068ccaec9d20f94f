package redis

import (
	"context"
	"errors"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// After a hand-over under Sentinel, the old primary must start as a replica. Otherwise it accepts writes until Sentinel demotes it,
// and then drops them.

// demotion remembers that the driver has handed its server's role over.
type demotion struct {
	RunID string
	Saved bool // true if the server or the driver has written the successor into the file
}

// noteDemotion holds the last demotion as JSON.
const noteDemotion = driver.PersistentPrefix + "demotion"

// noteDemoted is set while a server that would start as a second primary is being stopped.
const noteDemoted = "demoted"

// saveRole writes the successor into the old primary's file.
func (r *redis) saveRole(ctx context.Context, successor string, notes driver.Notes) error {
	own, err := readInfo(ctx, r.own())
	if err != nil {
		return err
	}
	err = r.rewriteFile(ctx, successor, notes)
	if err := noteJSON(notes, noteDemotion, demotion{RunID: own.Info.text("run_id"), Saved: err == nil}); err != nil {
		return err
	}
	if errors.Is(err, errEditedSince) || errors.Is(err, errSettingsRefused) { // restoreFile warns of that, and addReturnCaveat of a missing replicaof
		return nil
	}
	if !isRefusal(err) {
		return err
	}
	if r.secondPrimary(ctx, own, false) == nil {
		return nil
	}
	return driver.Warn(notes, reason.Errorf("CONFIG REWRITE has failed (%s), so the server starts as a second primary until Sentinel corrects that", err).
		Advise("add replicaof to its configuration file"))
}

// secondPrimary returns why the server would start as a primary, or nil. Any replicaof will do, because a replica takes no writes, and
// Sentinel corrects its source. The argument saved decides if the agent cannot read the server's file.
func (r *redis) secondPrimary(ctx context.Context, own *server, saved bool) error {
	title := r.own().ConfigGet(ctx, "set-proc-title").Val() // after an error, the arguments count as hidden
	if launch, err := r.findLaunch(ctx, &server{Info: own.Info, Settings: title}); err == nil {
		files := conf.Read(launch.Start)
		source := files.FirstWord("replicaof", "slaveof")
		saved = source != "" && source != "no" || saved && len(files.Paths) == 0
	}
	const harm = "it would start as a second primary after the hand-over, and lose the writes of clients that do not ask Sentinel"
	switch file := own.Info.text("config_file"); {
	case saved:
		return nil
	case file == "":
		return errors.New(harm + "; it has no configuration file in which to save replicaof")
	default:
		return reason.Text(harm).
			Advise("add replicaof %s %s to %s", own.Info.text("master_host"), own.Info.text("master_port"), file)
	}
}

// demoted returns nil unless the driver has made this very process a replica.
func (r *redis) demoted(own *server) *demotion {
	if d := notedJSON[demotion](r.config.Notes, noteDemotion); d != nil && d.RunID == own.Info.text("run_id") && !own.isPrimary() {
		return d
	}
	return nil
}

// addReturnCaveat reports a server that would start as a second primary. The hand-over itself is harmless, so only stops are refused.
func (r *redis) addReturnCaveat(ctx context.Context, own *server, f *driver.Facts) {
	var why error
	if d := r.demoted(own); d != nil {
		why = r.secondPrimary(ctx, own, d.Saved)
	} else if r.handsOver(f) && own.Info.text("config_file") == "" {
		why = r.secondPrimary(ctx, own, false)
	}
	if why != nil {
		f.Mark(record.ObstacleDataLoss, reason.New(record.ReasonLosesData, "%w", why).On("second primary"), record.StopActions...)
	}
}

// prepareReturn notes that Finish has to demote the server. That is needed only if a person has overridden the caveat.
func (r *redis) prepareReturn(ctx context.Context, own *server, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if d := r.demoted(own); d == nil || r.secondPrimary(ctx, own, d.Saved) == nil {
		return nil
	}
	return notes.Set(noteDemoted, "yes")
}

// demoteReturned makes a server that has started as a primary follow its successor, many seconds sooner than Sentinel would. Call it
// only for a server that this agent has handed over. If anything is unclear, it leaves the server to Sentinel.
func (r *redis) demoteReturned(ctx context.Context, own *server) error {
	if r.sentinel == nil || !own.isPrimary() || len(own.replicas()) > 0 {
		return nil
	}
	asking, cancel := briefContext(ctx)
	defer cancel()
	v := r.sentinel.view(asking)
	if v.err != nil || v.named == v.group.Primary.address() && flagged(v.group.Primary, "failover_in_progress", "s_down") {
		return nil // Sentinel may be promoting this server
	}
	if successor := r.askRole(ctx, v.named); !successor.primary || successor.runID == own.Info.text("run_id") {
		return nil
	}
	return follow(ctx, r.own(), v.named)
}
