package datastore_test

import (
	"context"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// harmfulDriver predicts the harms in the file "predicted", and finds those in the file "found". Each is written as KIND/SETTING.
type harmfulDriver struct{ fileDriver }

func harmsIn(list string) (harms []record.Harm) {
	for word := range strings.FieldsSeq(list) {
		kind, setting, _ := strings.Cut(word, "/")
		harms = append(harms, record.Harm{Kind: record.HarmKind(kind), Setting: setting, Cause: word})
	}
	return harms
}

func (d harmfulDriver) Status(ctx context.Context) (driver.Facts, error) {
	f, err := d.fileDriver.Status(ctx)
	if d.n.read("cache") != "" {
		f.Mark(record.ObstacleDataLoss, reason.New(record.ReasonLosesData, "it is a cache"))
	}
	return f, err
}

func (d harmfulDriver) Predict(context.Context, driver.Restart) (p driver.Prediction, err error) {
	p.Harms = harmsIn(d.n.read("predicted"))
	return p, nil
}

func (d harmfulDriver) Review(_, _ driver.Snapshot) []record.Harm { return harmsIn(d.n.read("found")) }

const (
	overridesBadStart = `{"start_check": "warn"}`
	overridesDataLoss = `{"start_check": "refuse", "override_data_loss": true}`
)

func TestAfterItsStartANodeFailsForEachHarmThatNobodyHasAccepted(t *testing.T) {
	for name, c := range map[string]struct{ args, cache, predicted, found, wantFailure string }{
		"overridden":                       {overridesBadStart, "", "loses_data/dir", "loses_data/dir", ""},
		"overridden in other terms":        {overridesBadStart, "", "loses_data/dir", "loses_data/", ""},
		"overridden, but not predicted":    {overridesBadStart, "", "", "loses_data/", "loses_data/"},
		"another kind is overridden":       {overridesBadStart, "", "stops_writes/limit", "stops_writes/limit loses_data/", "loses_data/"},
		"another loss is overridden":       {overridesBadStart, "", "loses_data/limit", "loses_data/ loses_data/limit", "loses_data/"},
		"accepted by the playbook":         {`{"start_check": "refuse_data_loss"}`, "", "cannot_follow/login", "cannot_follow/login", ""},
		"not known to the playbook":        {`{"start_check": "refuse_data_loss"}`, "", "", "cannot_follow/login", "cannot_follow/login"},
		"a cache":                          {overridesDataLoss, "yes", "", "loses_data/", ""},
		"a cache with another harm":        {overridesDataLoss, "yes", "", "loses_data/ foreign_source/", "foreign_source/"},
		"a cache without the override":     {refuse, "yes", "", "loses_data/", "loses_data/"},
		"the override is for another node": {overridesDataLoss, "", "", "loses_data/", "loses_data/"},
	} {
		for _, kinds := range [][]string{{record.ActionRestart}, {record.ActionUpgrade}, {record.ActionReboot, record.ActionCheckStart}} {
			t.Run(name+"/"+kinds[0], func(t *testing.T) {
				t.Parallel()
				n := newNode(t)
				n.store.UseDriver(harmfulDriver{fileDriver{n: n}})
				for file, text := range map[string]string{"cache": c.cache, "predicted": c.predicted, "found": c.found} {
					n.write(file, text)
				}
				var end wire.State
				for _, kind := range kinds {
					end, _ = n.run(kind, c.args)
				}
				if c.wantFailure == "" && end.Phase != wire.PhaseDone ||
					c.wantFailure != "" && !(strings.Contains(string(end.Error), record.CodeStartedBadly) && strings.Contains(string(end.Error), c.wantFailure+`"`)) {
					t.Errorf("want the failure %q; got %s %s", c.wantFailure, end.Phase, end.Error)
				}
			})
		}
	}
}

func TestARetryWithAnOverrideAcceptsTheHarmThatHasFailedTheNode(t *testing.T) {
	for _, override := range []string{overridesBadStart, overridesDataLoss} {
		n := newNode(t)
		n.store.UseDriver(harmfulDriver{fileDriver{n: n}})
		n.write("found", "loses_data/")
		n.run(record.ActionReboot, refuse)
		for i, args := range []string{override, refuse, override} {
			if end, _ := n.run(record.ActionCheckStart, args); (end.Phase == wire.PhaseDone) != (i == 2) {
				t.Errorf("want only the third check DONE; check %d with %s is %s %s", i+1, args, end.Phase, end.Error)
			}
		}
	}
}

func TestAnOwnUpgradeFailsUnlessTheServerRunsTheRequestedVersion(t *testing.T) {
	for asked, done := range map[string]bool{"": true, "2.0": true, "2": true, "1:2.0-3": true, "2.1": false, "3.0": false} {
		end, _ := checkedNode(t).run(record.ActionUpgrade, `{"start_check": "warn", "version": "`+asked+`"}`)
		if (end.Phase == wire.PhaseDone) != done || !done && !strings.Contains(string(end.Error), record.CodeStartedBadly) {
			t.Errorf("version %q on a server that comes back with 2.0: want DONE %t; got %s %s", asked, done, end.Phase, end.Error)
		}
	}
}

func TestAnOwnUpgradeIsNotNeededByAServerThatRunsTheRequestedVersion(t *testing.T) {
	for asked, want := range map[string]string{"": "true", "1.0": "false", "1": "true", "1.0-2": "true", "1.1": "true"} {
		if end, _ := newNode(t).run(record.ActionPrepareUpgrade, `{"version": "`+asked+`"}`); !strings.Contains(string(end.Payload), `"needed":`+want) {
			t.Errorf("version %q on a server with 1.0: want needed %s; got %s %s", asked, want, end.Payload, end.Error)
		}
	}
}

func TestAnOwnUpgradeWithoutAVersionSaysIfItHasChangedNothing(t *testing.T) {
	n := newNode(t)
	for _, want := range []bool{false, true} {
		if end, _ := n.run(record.ActionUpgrade, ""); end.Phase != wire.PhaseDone || strings.Contains(end.Warning, "at version 2.0") != want {
			t.Errorf("want DONE, with a warning %t; got %s, %q", want, end.Phase, end.Warning)
		}
	}
}
