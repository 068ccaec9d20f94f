package datastore

import (
	"cmp"
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// idleNode is a driver whose server has a harm while the file "bad.conf" exists. It runs in a synctest bubble.
type idleNode struct {
	probed
	t     *testing.T
	store *Datastore
	dir   string

	facts              driver.Facts
	answer             driver.Prediction
	err                error
	during             func(context.Context)
	ports              []driver.Presented
	predictions, reads int
}

func (n *idleNode) Status(context.Context) (driver.Facts, error) { return n.facts, nil }

func (n *idleNode) Certificates(context.Context) []driver.Presented {
	n.reads++
	return n.ports
}

func (n *idleNode) Predict(ctx context.Context, _ driver.Restart) (driver.Prediction, error) {
	n.predictions++
	p := n.answer
	p.Files = []string{n.dir + "/*.conf"}
	if _, err := os.Stat(n.dir + "/bad.conf"); err == nil {
		p.Harms = broken
	}
	if n.during != nil {
		n.during(ctx)
	}
	return p, cmp.Or(ctx.Err(), n.err)
}

var broken = []record.Harm{{Kind: record.HarmFileError, Cause: "It is broken."}}

func withIdleNode(t *testing.T, test func(*idleNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &idleNode{t: t, dir: t.TempDir()}
		n.facts.Status, n.facts.StartID = wire.StatusHealthy, "first"
		var err error
		n.store, err = New(Config{DataDir: n.dir, Secret: func(*config.Secret) func() (string, error) { return nil }, Log: hclog.NewNullLogger(),
			File: config.Datastore{Driver: "service", Unit: "db", Timeout: 12 * time.Second}})
		n.must(err)
		n.store.UseDriver(n)
		go n.store.KeepFresh(t.Context()) // synctest waits for it
		test(n)
	})
}

func (n *idleNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// after checks the status every five seconds for a while, and returns the last report.
func (n *idleNode) after(d time.Duration) *record.Upkeep {
	for end := time.Now().Add(d); ; time.Sleep(5 * time.Second) {
		began := time.Now()
		info, err := n.store.Probe(n.t.Context())
		if err != nil || time.Since(began) > 0 {
			n.t.Fatalf("want a status check without a delay; got %v after %s", err, time.Since(began))
		}
		synctest.Wait()
		if !began.Before(end) {
			return info.Upkeep
		}
	}
}

func (n *idleNode) wantHarms(after time.Duration, count int) {
	n.t.Helper()
	if got := n.after(after).NextStart; got.Pending || len(got.Harms) != count {
		n.t.Fatalf("want %d harms after %s; got %+v", count, after, got)
	}
}

const settled = 2 * time.Minute

func TestAnIdleAgentAsksOnceAnHour(t *testing.T) {
	withIdleNode(t, func(n *idleNode) {
		n.wantHarms(settled, 0)
		n.predictions, n.reads = 0, 0
		n.after(time.Hour)
		if n.predictions != 1 || n.reads != 1 {
			t.Errorf("want one prediction and one reading; got %d and %d", n.predictions, n.reads)
		}
	})
}

func TestAFileIsJudgedOnceItHasStoppedChanging(t *testing.T) {
	withIdleNode(t, func(n *idleNode) {
		n.wantHarms(settled, 0)
		for size := range 5 {
			n.must(os.WriteFile(n.dir+"/bad.conf", make([]byte, size), 0o600))
			time.Sleep(5 * time.Second)
			n.wantHarms(0, 0)
		}
		n.wantHarms(10*time.Second, 1)
		n.must(os.Remove(n.dir + "/bad.conf"))
		n.wantHarms(10*time.Second, 0)
	})
}

func TestTheseEventsRenewThePrediction(t *testing.T) {
	for name, event := range map[string]func(*idleNode){
		"a start":           func(n *idleNode) { n.facts.StartID = "second" },
		"another role":      func(n *idleNode) { n.facts.Role = record.RolePrimary },
		"a pending restart": func(n *idleNode) { n.facts.NeedsRestart = "yes" },
		"a revision":        func(n *idleNode) { n.facts.Revision = "2" },
		"a plan":            func(n *idleNode) { n.store.Predict(n.t.Context()) },
		"a stop": func(n *idleNode) {
			w := attempt{Datastore: n.store}
			w.args.StartCheck = record.WarnOnly
			n.must(w.refuseBadStart(n.t.Context(), n.store.server.latest.Load()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleNode(t, func(n *idleNode) {
				n.wantHarms(settled, 0)
				n.answer.Harms = broken
				n.store.PredictAfter(n.t.Context(), []record.UnpredictedChange{{Name: "size", Seen: "1"}}, false)
				n.wantHarms(settled, 0)
				event(n)
				n.wantHarms(10*time.Second, 1)
				n.wantHarms(settled, 1)
				n.answer.Harms = nil // a remedy at run time
				n.wantHarms(35*time.Second, 0)
			})
		})
	}
}

func TestAFailedPredictionProvesNothing(t *testing.T) {
	for name, fail := range map[string]func(*idleNode){
		"an error":      func(n *idleNode) { n.err = errors.New("no answer") },
		"a timeout":     func(n *idleNode) { n.during = func(ctx context.Context) { <-ctx.Done() } },
		"a silent peer": func(n *idleNode) { n.answer.Undecided = []record.HarmKind{record.HarmFileError} },
	} {
		t.Run(name, func(t *testing.T) {
			withIdleNode(t, func(n *idleNode) {
				fail(n)
				if got := n.after(10 * time.Minute).NextStart; !got.Pending || n.predictions < 4 || n.predictions > 10 {
					t.Errorf("want it pending after a few retries; got %+v after %d", got, n.predictions)
				}
			})
			withIdleNode(t, func(n *idleNode) {
				n.answer.Harms = broken
				n.wantHarms(settled, 1)
				n.answer.Harms = nil
				fail(n)
				n.store.Predict(n.t.Context())
				n.wantHarms(settled, 1)
			})
		})
	}
}

func TestADriverThatCannotPredictIsNotPendingButNotChecked(t *testing.T) {
	for _, change := range []func(*idleNode){
		func(n *idleNode) { n.err = driver.UnableError("no right") },
		func(n *idleNode) { n.store.UseDriver(probed{}) },
		func(n *idleNode) { n.store.UseDriver(probed{}); n.store.file.WatchFiles = []string{"any"} },
	} {
		withIdleNode(t, func(n *idleNode) {
			change(n)
			if got := n.after(5 * time.Second).NextStart; got.Pending || !got.NotChecked {
				t.Errorf("want it not checked; got %+v", got)
			}
		})
	}
}

func TestWhatAnActionOrAHoldCausesIsNoHarm(t *testing.T) {
	for name, begin := range map[string]func(*idleNode){
		"an action":                     func(n *idleNode) { n.store.actions.Add(1) },
		"an action during a prediction": func(n *idleNode) { n.during = func(context.Context) { n.store.actions.Add(2) } },
		"a hold": func(n *idleNode) {
			n.must(n.store.pending.change(func(p *pendingWork) { p.Stop = &stop{Held: true, Until: time.Now().Add(time.Hour)} }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleNode(t, func(n *idleNode) {
				n.wantHarms(settled, 0)
				begin(n)
				n.must(os.WriteFile(n.dir+"/bad.conf", nil, 0o600))
				n.store.Predict(n.t.Context())
				n.wantHarms(settled, 0)
				n.during = nil
				n.store.actions.Store(1000)
				n.must(n.store.pending.change(func(p *pendingWork) { p.Stop = nil }))
				n.wantHarms(10*time.Second, 1)
			})
		})
	}
}

func TestAPrimaryThatRaisesALimitIsLeftToThePlan(t *testing.T) {
	for after, harms := range map[int64]int{200: 0, 50: 1} {
		withIdleNode(t, func(n *idleNode) {
			n.facts.Role, n.answer.Limits = record.RolePrimary, []record.ReplicaLimit{{Name: "max", Before: 100, After: after}}
			n.answer.Harms = []record.Harm{{Kind: record.HarmReplicaLimit, Setting: "max"}}
			n.wantHarms(settled, harms)
		})
	}
}

// issued returns a certificate that ends after the given time.
func issued(name, issuer string, left time.Duration) *x509.Certificate {
	return &x509.Certificate{Raw: fmt.Append(nil, name, left), Subject: pkix.Name{CommonName: name}, RawSubject: []byte(name), RawIssuer: []byte(issuer),
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().Add(left)}
}

func TestACertificateIsAHarmFromItsExpiryUntilItsRenewal(t *testing.T) {
	withIdleNode(t, func(n *idleNode) {
		n.ports = []driver.Presented{{Port: "peer port", PeersVerify: true}}
		if got := n.after(5 * time.Second).NextStart; !got.Pending {
			t.Errorf("want it pending until the port has been read; got %+v", got)
		}
		n.ports[0].Chain = chain{issued("db", "root", 13*time.Minute)}
		n.wantHarms(13*time.Minute, 0)
		n.wantHarms(10*time.Second, 1)
		n.ports[0].Chain = nil
		n.wantHarms(settled, 1)
		n.ports[0].Chain = chain{issued("db", "root", time.Hour)}
		n.wantHarms(35*time.Second, 0)
	})
}

func TestACertificateIsJudgedByItsChainAndItsSuccessor(t *testing.T) {
	expired, valid, oldIssuer := issued("db", "middle", -time.Hour), issued("db", "middle", time.Hour), issued("middle", "root", -time.Hour)
	ofClientPort, early := issued("db", "middle", 2*time.Hour), issued("db", "middle", 3*time.Hour)
	early.NotBefore = time.Now().Add(time.Hour)
	for name, c := range map[string]struct {
		presented, file   chain
		rejected, renewed bool
	}{
		"unchanged":                  {chain{expired}, chain{expired}, true, false},
		"a successor":                {chain{expired}, chain{valid}, false, true},
		"an expired successor":       {chain{expired}, chain{issued("db", "middle", -time.Minute)}, true, false},
		"not valid yet":              {chain{expired}, chain{early}, true, false},
		"another name":               {chain{expired}, chain{issued("web", "middle", time.Hour)}, true, false},
		"the file of the other port": {chain{expired}, chain{ofClientPort}, true, false},
		"an expired intermediate":    {chain{valid, oldIssuer}, chain{valid}, true, false},
		"a renewed intermediate":     {chain{valid, oldIssuer}, chain{valid, issued("middle", "root", time.Hour)}, false, true},
		"an expired copy of a root":  {chain{valid, issued("middle", "middle", -time.Hour)}, chain{valid}, false, false},
		"an unrelated certificate":   {chain{valid, issued("other", "root", -time.Hour)}, chain{valid}, false, false},
	} {
		got := judgePorts([]driver.Presented{{Chain: c.presented, PeersVerify: true}, {Chain: chain{ofClientPort}}}, []chain{c.file}, time.Now())[0]
		if got.rejected != c.rejected || got.Renewed != c.renewed {
			t.Errorf("%s: want rejected %t and renewed %t; got %+v", name, c.rejected, c.renewed, got)
		}
	}
}

func TestAnUnreadablePortHidesNeitherAHarmNorItsCure(t *testing.T) {
	withIdleNode(t, func(n *idleNode) {
		n.ports, n.answer.Harms = []driver.Presented{{Port: "peer port"}}, broken
		n.wantHarms(settled, 1)
		n.answer.Harms = nil
		n.wantHarms(35*time.Second, 0)
	})
}

func TestOnlyAFinishedCheckEndsAnUnmetNeed(t *testing.T) {
	var cache predictionCache
	status := &serverStatus{}
	status.Status = wire.StatusHealthy
	unfinished := &prediction{}
	unfinished.machine.Unfinished = true
	unmet := &prediction{machine: machineAnswer{harms: broken}}
	unmet.Harms = broken
	for i, step := range []struct {
		*prediction
		want int
	}{{unmet, 1}, {unfinished, 1}, {&prediction{err: errors.New("no answer")}, 1}, {&prediction{}, 0}} {
		cache.keepPrediction(time.Now(), status, step.prediction)
		if got, _ := cache.report(status); len(got.Harms) != step.want {
			t.Errorf("step %d: want %d harms; got %+v", i, step.want, got)
		}
	}
}
