package datastore_test

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

func TestTheControlPlaneReadsADriversObstaclesBack(t *testing.T) {
	type list = []record.Obstacle
	obstacle := func(kind record.ObstacleKind, cause string, actions ...string) record.Obstacle {
		return record.Obstacle{Kind: kind, Cause: cause, Actions: actions}
	}
	stops := record.StopActions
	backup := record.Obstacle{Kind: record.ObstacleWork, Work: record.WorkBackup, Cause: "a backup runs", Advice: "Wait.", Since: time.Unix(1e9, 0).UTC()}
	unsafe, loss := obstacle(driver.Unsafe, "a replica lags"), obstacle(driver.Loss, "it saves nothing")
	unchanged := list{unsafe, backup, obstacle(record.ObstacleUnsupported, "a", stops...), obstacle(record.ObstacleDataLoss, "b", stops...),
		obstacle(record.ObstacleLostSlot, "c", stops...), obstacle(driver.Offline, "d", stops...), obstacle(driver.Downtime, "e", stops...)}
	for name, row := range map[string]struct {
		handOverMode driver.HandOverMode
		added, want  list
	}{
		"none":                    {},
		"several kinds":           {driver.NoHandOverNeeded, unchanged, unchanged},
		"only work":               {driver.NoHandOverNeeded, list{backup}, list{backup}},
		"loss before a hand-over": {driver.CanHandOver, list{loss, unsafe}, list{obstacle(record.ObstacleUnsafe, "a replica lags; it saves nothing")}},
		"the only copy": {driver.Alone, list{obstacle(driver.Downtime, "a"), obstacle(driver.Offline, "b"), loss},
			list{obstacle(record.ObstacleDataLoss, loss.Cause), obstacle(record.ObstacleOffline, "b; a", stops...)}},
		"a risk": {driver.NoHandOverNeeded, list{obstacle(record.ObstacleRisk, "a")},
			list{obstacle(record.ObstacleRisk, "a", append([]string{record.ActionHandOver}, stops...)...)}},
		"an unsupported topology": {driver.NoHandOverNeeded, list{unsafe, backup, obstacle(driver.Unsupported, "a")},
			list{obstacle(record.ObstacleUnsupported, "a", append([]string{record.ActionHandOver, record.ActionPatch}, stops...)...)}},
	} {
		t.Run(name, func(t *testing.T) {
			facts := (&primary{adjust: func(f *driver.Facts) {
				f.HandOverMode = row.handOverMode
				for _, o := range row.added {
					f.Add(record.NodeReason{Kind: record.ReasonMustNotStop, Key: "any", Obstacle: o.Kind, Cause: o.Cause, Advice: o.Advice, Actions: o.Actions, Work: o.Work, Since: o.Since})
				}
			}}).start(t).facts()
			node := record.Node{UnsafeToStop: facts.UnsafeToStop, Upkeep: facts.Upkeep.Storable()}
			var got list
			for _, r := range node.StopReasons() {
				got = append(got, record.Obstacle{Kind: r.Obstacle, Cause: r.Cause, Advice: r.Advice, Since: r.Since, Work: r.Work, Actions: r.Actions})
			}
			if !reflect.DeepEqual(got, row.want) {
				t.Errorf("want %+v from the sentences; got %+v", row.want, got)
			}
			var causes, want []string
			for _, r := range (&record.Node{Reasons: facts.Reasons}).StopReasons() {
				causes = append(causes, r.Cause)
			}
			for _, o := range row.want {
				want = append(want, o.Cause)
			}
			if strings.Join(causes, "; ") != strings.Join(want, "; ") {
				t.Errorf("want %q from the values alone; got %q", want, causes)
			}
		})
	}
}

func TestALastingObstacleTravelsWithItsAdviceAndDecidesNothing(t *testing.T) {
	facts := (&primary{adjust: func(f *driver.Facts) {
		f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonFailoverPaused, "it is paused").Advise("Resume it."))
	}}).start(t).facts()
	want := []record.Obstacle{{Kind: record.ObstacleUnsafe, Cause: "it is paused", Advice: "Resume it."}}
	if got := facts.Upkeep.Storable().Lasting; !reflect.DeepEqual(got, want) || facts.UnsafeToStop != "" {
		t.Errorf("want only %+v; got %+v and %q", want, got, facts.UnsafeToStop)
	}
}

func TestAProbesObjectionIsReportedUnchanged(t *testing.T) {
	const why = "the disk is 99% full"
	store, err := datastore.New(datastore.Config{DataDir: t.TempDir(), Secret: func(*config.Secret) func() (string, error) { return nil }, Log: hclog.NewNullLogger(),
		Probe: func(context.Context) (agent.Info, error) {
			return agent.Info{Status: wire.StatusHealthy, UnsafeToStop: why}, nil
		},
		File: config.Datastore{Driver: "service", Timeout: time.Minute}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if facts, err := store.Probe(t.Context()); err != nil || facts.UnsafeToStop != why {
		t.Errorf("want %q; got %q, %v", why, facts.UnsafeToStop, err)
	}
}
