package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// A prediction cannot see everything that affects a server's start. So the agent compares each start with its prediction, and remembers the
// differences on disk. It reports them until the server starts without them, because a second restart would change nothing, and so
// show nothing. The control plane passes them on to the agents of the other nodes, which judge their own servers with those values.

// unpredicted holds the settings that have come back with other values than predicted. Treat it as immutable.
type unpredicted struct {
	StartID  string              `json:"start_id"` // the last start that is known to have these values
	Settings map[string]mismatch `json:"settings"`
}

// mismatch is one such setting.
type mismatch struct {
	Predicted driver.Value `json:"predicted"`
	Seen      driver.Value `json:"seen"`
	Kept      bool         `json:"kept,omitempty"`
	At        time.Time    `json:"at"`
	RunID     string       `json:"run_id"`
}

// export returns the changes that a run has found, or all changes if runID is empty. The receiver may be nil.
func (u *unpredicted) export(runID string) (changes []record.UnpredictedChange) {
	if u == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(u.Settings)) {
		m := u.Settings[name]
		c := record.UnpredictedChange{Name: name, Hidden: m.Predicted.Hash != "" || m.Seen.Hash != "", Kept: m.Kept, SeenTS: m.At}
		if !c.Hidden {
			c.Predicted, c.Seen = m.Predicted.Text, m.Seen.Text
		}
		if runID == "" || m.RunID == runID {
			changes = append(changes, c)
		}
	}
	return record.StorableUnpredicted(changes)
}

// lasting returns the mismatches that these settings still have. The receiver may be nil.
func (u *unpredicted) lasting(now driver.Settings) map[string]mismatch {
	lasting := map[string]mismatch{}
	if u != nil {
		maps.Copy(lasting, u.Settings)
	}
	maps.DeleteFunc(lasting, func(name string, m mismatch) bool {
		value, exists := now[name]
		return !exists || !value.Equal(m.Seen)
	})
	return lasting
}

// withoutRepeats returns the predicted settings, except for those that only repeat a mismatch. A driver may assume that its server keeps
// its present command line. Such an assumption does not explain the mismatch, whereas a line of a file does. The receiver may be nil.
func (u *unpredicted) withoutRepeats(predicted driver.Settings) driver.Settings {
	predicted = maps.Clone(predicted)
	for name := range u.lasting(predicted) {
		if predicted[name].File == "" {
			delete(predicted, name)
		}
	}
	return predicted
}

// saveUnpredicted saves the result of a comparison.
func (d *Datastore) saveUnpredicted(startID string, settings map[string]mismatch) (saved *unpredicted, err error) {
	if len(settings) > 0 {
		saved = &unpredicted{StartID: startID, Settings: settings}
	}
	return saved, d.pending.change(func(p *pendingWork) {
		p.Unpredicted = saved
		if p.Baseline != nil {
			p.Baseline = p.Baseline.awaiting("")
		}
	})
}

// noteUnpredicted compares a restarted server with its prediction, and returns the differences that the baseline's run has found.
func (d *Datastore) noteUnpredicted(ctx context.Context, before *baseline, status *serverStatus, after *driver.Snapshot) ([]record.UnpredictedChange, error) {
	todo, err := d.pending.read()
	if err != nil {
		return nil, err
	}
	found := todo.Unpredicted.lasting(after.Settings)
	for name, predicted := range d.stillPredicted(ctx, before, status) {
		switch seen, exists := after.Settings[name]; {
		case !exists || seen.Equal(predicted):
			delete(found, name)
		case found[name].At.IsZero() || !found[name].Predicted.Equal(predicted):
			found[name] = mismatch{predicted, seen, seen.Equal(before.Snapshot.Settings[name]), record.Now(), before.RunID}
		}
	}
	if len(found) == 0 && todo.Unpredicted == nil && before.Uncompared == "" {
		return nil, nil
	}
	saved, err := d.saveUnpredicted(status.StartID, found)
	return saved.export(before.RunID), err
}

// stillPredicted returns the predicted values that count. A new version may have other defaults and spellings, and its package may
// have replaced files. So after an upgrade, a value counts only if it is public, and a file set it, and no file has another value now.
func (d *Datastore) stillPredicted(ctx context.Context, before *baseline, status *serverStatus) driver.Settings {
	if len(before.Predicted) == 0 || status.StoreVersion == before.Version {
		return before.Predicted
	}
	counting, now := maps.Clone(before.Predicted), d.predict(ctx, status, false, nil).Covered
	maps.DeleteFunc(counting, func(name string, was driver.Value) bool {
		is := now[name]
		return was.File == "" || was.Hash != "" || is.File != "" && !is.Equal(was)
	})
	return counting
}

// recheckUnpredicted compares a restarted server whose settings the action could not read. It also forgets the changes that are gone
// after a restart outside a run. After an error, the next status check tries again. The caller must hold d.acting.
func (d *Datastore) recheckUnpredicted(ctx context.Context, status *serverStatus) {
	todo, _ := d.pending.read() // completePending() reports a read error
	uncompared := todo.Baseline != nil && status.StartID != "" && todo.Baseline.Uncompared == status.StartID
	if !uncompared && (todo.Unpredicted == nil || todo.Unpredicted.StartID == status.StartID) {
		return
	}
	switch now, err := d.snapshot(ctx, status); {
	case err != nil:
	case uncompared:
		_, _ = d.noteUnpredicted(ctx, todo.Baseline, status, now)
	default:
		_, _ = d.saveUnpredicted(status.StartID, todo.Unpredicted.lasting(now.Settings))
	}
}

// predictBoth predicts a restart twice: by the server's files, and with the unpredicted values that other nodes had after their
// restarts. The result has the harms of both, because nobody knows which of the two will happen.
func (d *Datastore) predictBoth(ctx context.Context, status *serverStatus, handsOver bool, shown []record.UnpredictedChange) *prediction {
	// A replica may find out whether the cause of its own change is gone. A primary that restarts in place has too much to lose.
	if todo, _ := d.pending.read(); status.HandOverMode != driver.NoHandOverNeeded && !handsOver {
		shown = slices.Concat(shown, todo.Unpredicted.export(""))
	}
	seen := driver.Settings{}
	for _, c := range record.StorableUnpredicted(shown) {
		switch {
		case slices.Contains(d.kind.Individual, c.Name):
		case !c.Hidden:
			seen[c.Name] = driver.Public(c.Seen)
		case !c.Kept:
			seen[c.Name] = driver.Private("another value")
		}
	}
	byFiles := d.predict(ctx, status, handsOver, nil)
	if len(seen) == 0 || !byFiles.byDriver {
		return byFiles
	}
	withSeen := d.predict(ctx, status, handsOver, seen)
	if withSeen.err != nil && status.answers() {
		withSeen = d.predict(ctx, status, handsOver, seen)
	}
	if withSeen.err != nil && status.answers() { // a danger is known, so doubt does not allow the stop
		byFiles.Harms = append(byFiles.Harms, record.Harm{Kind: record.HarmLosesData,
			Cause: fmt.Sprintf("It may start with an unpredicted value of %s, and the agent could not check whether that loses data: %s.",
				machine.Some(slices.Sorted(maps.Keys(seen))), withSeen.err),
			Advice: "Try again when the agent can read the server's settings."})
		byFiles.err = errors.New("the unpredicted values were not judged") // so this doubt is not kept as a harm
		return byFiles
	}
	withSeen.Harms = slices.DeleteFunc(withSeen.Harms, func(h record.Harm) bool {
		return slices.ContainsFunc(byFiles.Harms, func(known record.Harm) bool { return known.Kind == h.Kind && known.Setting == h.Setting })
	})
	for i := range withSeen.Harms {
		withSeen.Harms[i].Advice = unpredictedAdvice(withSeen.Harms[i].Setting, shown)
	}
	withSeen.Harms, withSeen.Covered, withSeen.Needs = append(byFiles.Harms, withSeen.Harms...), byFiles.Covered, byFiles.Needs
	withSeen.err = cmp.Or(withSeen.err, byFiles.err)
	return withSeen
}

// unpredictedAdvice replaces a driver's advice to edit a file, which does not help if the value comes from elsewhere.
func unpredictedAdvice(setting string, shown []record.UnpredictedChange) string {
	if slices.ContainsFunc(shown, func(c record.UnpredictedChange) bool { return c.Name == setting }) {
		shown = slices.DeleteFunc(slices.Clone(shown), func(c record.UnpredictedChange) bool { return c.Name != setting })
	}
	var nodes []string
	for _, c := range shown {
		if c.Node != "" && !slices.Contains(nodes, c.Node) {
			nodes = append(nodes, c.Node)
		}
	}
	if len(nodes) == 0 {
		return "It has come back that way before, against the prediction. " + findCause + " Remove the cause, and then override bad_start."
	}
	const maxNamed = 8
	return fmt.Sprintf("That value was not predicted, but seen on %s. %s Remove the cause on every node, and above all on this one, where no check can see it. "+
		"Then start a restart with --node %s, to show that the cause is gone.", machine.Some(nodes), findCause, strings.Join(nodes[:min(len(nodes), maxNamed)], " --node "))
}

const findCause = "Look for the cause in the restart command, the unit and the included files."

// explainHarms corrects the advice for the harms of a start whose settings were not predicted. The driver blames the files for those.
func explainHarms(harms []record.Harm, changes []record.UnpredictedChange) {
	for i, h := range harms {
		if slices.ContainsFunc(changes, func(c record.UnpredictedChange) bool { return c.Name == h.Setting }) {
			harms[i].Advice = strings.TrimSpace(h.Advice + " Its files did not predict this value of " + h.Setting + ". " + findCause)
		}
	}
}

func unpredictedWarning(changes []record.UnpredictedChange) string {
	var settings []string
	for _, c := range changes {
		if c.Hidden {
			settings = append(settings, "another "+c.Name)
		} else {
			settings = append(settings, fmt.Sprintf("%s %q instead of %q", c.Name, c.Seen, c.Predicted))
		}
	}
	return "against the prediction, it has come back with " + machine.Some(settings)
}
