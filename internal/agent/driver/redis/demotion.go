package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Under Sentinel, a former primary must start as a replica. Otherwise it accepts writes until it is demoted, and then drops them. This
// file foresees such a start, and restore_role.go cuts it short.

// demotion remembers that the driver has made its server a replica.
type demotion struct {
	RunID string
	Saved bool // true if the server or the driver has written the successor into the file
}

// noteDemotion holds the last demotion as JSON.
const noteDemotion = driver.PersistentPrefix + "demotion"

// noteDemoted is set while a replica is being stopped.
const noteDemoted = "demoted"

// acceptSecondPrimary is the value of datastore.accept that allows such a start.
const acceptSecondPrimary = "second_primary"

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
	if why, _ := r.secondPrimary(ctx, own, false); why != nil {
		return driver.Warn(notes, reason.Errorf("CONFIG REWRITE has failed (%s), so %w", err, why))
	}
	return nil
}

// secondPrimary returns why the server would start as a primary, or nil if it would not, or if the agent's file accepts that. Any replicaof
// will do, because a replica takes no writes. The argument saved decides if the agent cannot read the server's file. The result seen is true if
// the agent knows the server's arguments.
func (r *redis) secondPrimary(ctx context.Context, own *server, saved bool) (why *reason.Reason, seen bool) {
	if slices.Contains(r.config.Accept, acceptSecondPrimary) {
		return nil, false
	}
	title := r.own().ConfigGet(ctx, "set-proc-title").Val() // after an error, the arguments count as hidden
	if launch, err := r.findLaunch(ctx, &server{Info: own.Info, Settings: title}); err == nil {
		files := conf.Read(launch.Start)
		source := files.FirstWord("replicaof", "slaveof")
		saved, seen = source != "" && source != "no" || saved && len(files.Paths) == 0, launch.hidden == ""
	}
	const harm = "start as a second primary, and lose the writes of clients that do not ask Sentinel"
	accept := fmt.Sprintf("if all clients ask Sentinel, add %s to datastore.accept (the line is accept: [%s])", acceptSecondPrimary,
		strings.Join(append(slices.Clip(r.config.Accept), acceptSecondPrimary), ", "))
	switch file := own.Info.text("config_file"); {
	case saved:
		return nil, seen
	case file != "":
		return reason.Text("it would "+harm).
			Advise("add replicaof %s %s to %s; or, %s", own.Info.text("master_host"), own.Info.text("master_port"), file, accept), seen
	case seen:
		return reason.Text("it would "+harm+"; it has neither --replicaof nor a configuration file").Advise("%s", accept), seen
	}
	return reason.Text("it may "+harm+"; it has no configuration file, and the agent cannot see its arguments").
		Advise("start it with --replicaof and --set-proc-title no; or, %s", accept), seen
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
	const recheckAfter = 30 * time.Second // before a stop, a new driver checks again
	var why *reason.Reason
	var seen bool
	switch d := r.demoted(own); {
	case d != nil:
		why, _ = r.secondPrimary(ctx, own, d.Saved)
	case r.handsOver(f) && own.Info.text("config_file") == "":
		why, _ = r.secondPrimary(ctx, own, false)
	case !own.isPrimary() && time.Since(r.returnChecked) > recheckAfter:
		why, seen = r.secondPrimary(ctx, own, false)
		if why == nil || !seen { // most replicas have started with replicaof
			why, r.returnChecked = nil, time.Now()
		}
	}
	if why != nil {
		f.Mark(record.ObstacleDataLoss, reason.New(record.ReasonLosesData, "%w", why).On("second primary"), record.StopActions...)
	}
}

// judgeRole judges the replicaof with which the server would start. Call it after the source has been judged.
func (r *redis) judgeRole(p *prediction, inPlace bool) {
	next := p.next["replicaof"]
	// Without an agent, the restart is a crash, after which Sentinel fails over. The status reports a replicaof in a file.
	if inPlace && next.Text != "" && next.File == "" && (r.sentinel == nil || r.config.DataDir != "") {
		p.harm(record.HarmLosesData, "replicaof", "It is a primary, and --replicaof in its arguments would make it a replica.",
			"Hand the role over first, or remove that argument.")
	}
	if r.sentinel != nil && !slices.ContainsFunc(p.report.Harms, func(h record.Harm) bool { return h.Setting == "replicaof" }) { // restoreRole corrects it
		p.report.Changes = slices.DeleteFunc(p.report.Changes, func(c record.SettingChange) bool { return c.Name == "replicaof" })
	}
}
