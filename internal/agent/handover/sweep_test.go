package handover

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The old primary, its successor and a follower.
var nodes = []string{"p", "s", "f"}

type fault struct {
	name  string
	begin func(w *world, cancel func())
}

func faults() []fault {
	all := []fault{
		{"the control plane dies", func(w *world, _ func()) { w.noPlane = true }},
		{"the run is cancelled or lost", func(_ *world, cancel func()) { cancel() }},
	}
	for i, name := range nodes {
		all = append(all,
			fault{"the agent of " + name + " dies", func(w *world, _ func()) { w.killAgent(w.named(name)) }},
			fault{"the server of " + name + " dies", func(w *world, _ func()) { w.killServer(w.named(name)) }},
			fault{"the machine " + name + " dies", func(w *world, _ func()) { w.killMachine(name) }},
			fault{name + " is cut off", func(w *world, _ func()) {
				for _, other := range append(slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return n == name }), plane) {
					w.cut[[2]string{name, other}] = true
				}
			}})
		for _, other := range append(slices.Clone(nodes[i+1:]), plane) {
			all = append(all, fault{"the link from " + name + " to " + other + " is cut", func(w *world, _ func()) { w.cut[[2]string{name, other}] = true }})
		}
	}
	return all
}

func (w *world) killMachine(name string) {
	w.killAgent(w.named(name))
	w.killServer(w.named(name))
	delete(w.clients, name) // it gets the virtual address back at its boot if it takes writes
}

func (w *world) repair() {
	w.locked(func() {
		w.noPlane = false
		clear(w.cut)
		for _, m := range w.machines {
			if r, _ := readRecord(m); !m.up && m.writable && (!r.Phase.Open() || r.Phase == Prepared) {
				w.clients[m.name] = true
			}
			m.up = true
			w.startAgent(m)
		}
	})
}

func readRecord(m *simulated) (r Record, err error) {
	if m.agent != nil {
		return Read(m.agent.Dir)
	}
	err = json.Unmarshal(m.disk, &r)
	return r, err
}

// simulate orders a hand-over from p to s, stages a fault at an event, and calls then() unless the event never happens.
func simulate(t *testing.T, event string, begin func(w *world, cancel func()), then func(*world)) {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "hand-over-") // each record is synced
	if err != nil {
		dir = t.TempDir()
	}
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, dir, nodes...)
		defer w.end()
		primary, staged := w.machines[0].agent, event == ""
		ctx, cancel := context.WithCancel(primary.ctx)
		defer cancel()
		w.locked(func() {
			w.trigger, w.at = event, func() {
				staged = true
				begin(w, cancel)
			}
		})
		w.working.Go(func() { _ = primary.HandOver(ctx, "s", false) })
		w.pass(time.Minute, func() bool { return staged })
		then(w)
		w.locked(func() {
			for _, wrong := range w.wrong {
				t.Errorf("want one writer; got: %s, after %q", wrong, w.events)
			}
		})
	})
}

// settles repairs everything, and demands a whole cluster without a person.
func (w *world) settles() {
	w.t.Helper()
	w.repair()
	w.pass(time.Second, nil)
	checked := time.Time{}
	w.pass(time.Minute, func() bool {
		due := time.Since(checked) > time.Second
		if due {
			checked = time.Now()
		}
		return due && w.unsettled() == ""
	})
	w.pass(time.Second, func() bool { return w.lost() == "" })
	w.locked(func() {
		if why := cmp.Or(w.unsettled(), w.lost()); why != "" {
			w.t.Errorf("want a whole cluster; got: %s, after %q", why, w.events)
		}
	})
}

// eventsOf returns the events of a hand-over that succeeds, and of one that is undone.
func eventsOf(t *testing.T) (succeeding, undone []string) {
	note := func(into *[]string) func(*world) {
		return func(w *world) {
			w.settles()
			w.locked(func() { *into = slices.Sorted(slices.Values(w.events)) })
		}
	}
	simulate(t, "", nil, note(&succeeding))
	simulate(t, "p after record released", func(w *world, _ func()) { w.killServer(w.named("s")) }, func(w *world) {
		w.pass(5*time.Second, nil)
		note(&undone)(w)
	})
	return succeeding, undone
}

const usualSeeds = 20

// seeds is how many cases a sweep draws. SWEEP_SEEDS sets more, and the single faults are then all tried.
func seeds() int {
	count, _ := strconv.Atoi(os.Getenv("SWEEP_SEEDS"))
	return max(count, usualSeeds)
}

var outages = []time.Duration{3 * time.Second, 20 * time.Second, oldAfter + 30*time.Second}

func TestNoFaultInAnyPhaseMakesTwoWritersOrLosesAWrite(t *testing.T) {
	events, _ := eventsOf(t)
	for i, event := range events {
		for j, f := range faults() {
			for k, outage := range outages {
				if seeds() == usualSeeds && (k > 0 && (i+j)%40 != k || k == 0 && (i+j)%6 != 0) {
					continue
				}
				t.Run(fmt.Sprintf("%s, %s for %s", event, f.name, outage), func(t *testing.T) {
					simulate(t, event, f.begin, func(w *world) {
						w.pass(outage, nil)
						w.settles()
					})
				})
			}
		}
	}
}

func TestFaultsThatOverlapMakeNoSecondWriterEither(t *testing.T) {
	succeeding, undone := eventsOf(t)
	all := faults()
	for seed := range seeds() {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		first, second := all[random.IntN(len(all))], all[random.IntN(len(all))]
		event, later := succeeding[random.IntN(len(succeeding))], slices.Concat(succeeding, undone)[random.IntN(len(succeeding)+len(undone))]
		t.Run(fmt.Sprintf("%s, %s, and %s, %s", event, first.name, later, second.name), func(t *testing.T) {
			simulate(t, event, func(w *world, cancel func()) {
				first.begin(w, cancel)
				w.trigger, w.at = later, func() { second.begin(w, cancel) }
				if slices.Contains(w.events, later) {
					w.at()
				}
			}, func(w *world) {
				w.pass(outages[random.IntN(len(outages))], nil)
				w.repair()
				w.pass(outages[random.IntN(len(outages))], nil)
				w.locked(func() { w.trigger = "" })
				w.settles()
			})
		})
	}
}

// writesOn checks that exactly one server takes writes after a while.
func (w *world) writesOn(name string, after time.Duration) {
	w.t.Helper()
	w.pass(after, nil)
	w.locked(func() {
		if got := strings.Join(w.writers(), " "); got != name {
			w.t.Errorf("want writes on %q; got %q, after %q", name, got, w.events)
		}
	})
}

func TestWritesReturnWhileAMemberOrTheControlPlaneStaysAway(t *testing.T) {
	for _, c := range []struct{ event, fault, writer string }{
		{"p after end", "the control plane dies", "p"},
		{"p after end", "the machine s dies", "p"},
		{"p after end", "the machine f dies", "s"},
		{"p after record released", "the server of s dies", "p"},
		{"s after record taking", "the machine p dies", "s"},
		{"s after record taking", "the control plane dies", "s"},
		{"p after record released", "the machine s dies", ""}, // it may have taken over
	} {
		t.Run(c.event+", "+c.fault, func(t *testing.T) {
			simulate(t, c.event, faults()[slices.IndexFunc(faults(), func(f fault) bool { return f.name == c.fault })].begin, func(w *world) {
				w.writesOn(c.writer, 20*time.Second)
				if state := w.named("p").agent; c.writer == "" && (!state.State().Stuck || !strings.Contains(state.State().Why.Error(), "repliagent hand-over status")) {
					t.Errorf("want the outage reported with the way on; got %+v", state.State())
				}
				w.settles()
			})
		})
	}
}

func TestAPrimaryThatHasNotEndedCleanlyIsNeverReplaced(t *testing.T) {
	simulate(t, "p before end", func(w *world, _ func()) { w.killServer(w.named("p")) }, func(w *world) {
		w.writesOn("", 2*oldAfter)
		w.settles()
		w.writesOn("p", 0)
	})
}

// promoteByHand is a person's failover.
func (w *world) promoteByHand(name string) {
	w.locked(func() {
		m := w.named(name)
		m.writable, m.source = true, nil
	})
}

func TestAMemberThatReturnsAfterAPersonsFailoverStaysReadOnly(t *testing.T) {
	for event, away := range map[string][]string{"p after fence": {"p"}, "p after record released": {"p"}, "s after record taking": {"p", "s"}} {
		for _, seen := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, new primary seen: %t", event, seen), func(t *testing.T) {
				simulate(t, event, func(w *world, _ func()) {
					for _, name := range away {
						w.killMachine(name)
					}
				}, func(w *world) {
					w.pass(2*oldAfter, nil)
					w.promoteByHand("f")
					w.pass(5*time.Second, nil)
					w.locked(func() {
						for _, name := range away {
							w.named(name).up, w.cut[[2]string{name, "f"}] = true, !seen
							w.startAgent(w.named(name))
						}
					})
					w.writesOn("f", 2*oldAfter)
				})
			})
		}
	}
}

// order gives a person's order to the agent of a node, while time passes.
func (w *world) order(name string, complete func(*Order, Record)) (err error) {
	r, _ := Read(w.named("p").agent.Dir)
	order, done := Order{ID: r.Move.ID}, false
	complete(&order, r)
	w.working.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, refused := order.Give(ctx, w.named(name).agent.Dir)
		w.locked(func() { err, done = refused, true })
	})
	w.pass(2*time.Minute, func() bool { return done })
	return err
}

func TestAPersonCanEndAHandOverThatIsStuck(t *testing.T) {
	const released = "p after record released"
	reclaim := func(o *Order, _ Record) { o.OthersAreOff = true }
	t.Run("the successor takes the printed release", func(t *testing.T) {
		simulate(t, released, func(w *world, _ func()) { w.noPlane = true }, func(w *world) {
			w.writesOn("", 2*oldAfter)
			if err := w.order("s", func(o *Order, r Record) { o.Position = r.Position }); err != nil {
				t.Error(err)
			}
			w.writesOn("s", 0)
			w.settles()
		})
	})
	t.Run("the primary reclaims from a successor that is off, and that returns all the same", func(t *testing.T) {
		simulate(t, "s after record taking", func(w *world, _ func()) { w.killMachine("s") }, func(w *world) {
			w.writesOn("", 2*oldAfter)
			if err := w.order("p", reclaim); err != nil {
				t.Error(err)
			}
			w.writesOn("p", 0)
			w.repair()
			w.writesOn("p", 2*oldAfter)
		})
	})
	t.Run("the primary does not reclaim from a successor that runs", func(t *testing.T) {
		simulate(t, "s after record taking", func(w *world, _ func()) { w.killAgent(w.named("s")) }, func(w *world) {
			if err := w.order("p", reclaim); err == nil || !strings.Contains(err.Error(), "is not off") {
				t.Errorf("want the order refused; got %v", err)
			}
			w.settles()
		})
	})
}

func TestAnAgentThatHasLostItsRecordLiftsNothing(t *testing.T) {
	for _, name := range []string{"p", "s"} {
		simulate(t, "s after record taking", func(w *world, _ func()) {
			w.killAgent(w.named("s"))
			w.killAgent(w.named(name))
			w.named(name).disk = nil
		}, func(w *world) {
			w.locked(func() { w.startAgent(w.named(name)) })
			w.writesOn("", abandonAfter+time.Minute)
		})
	}
}

func TestASuccessorThatDiesWhileTheClientsLeaveCausesNoFence(t *testing.T) {
	simulate(t, "p after record fencing", func(w *world, _ func()) { w.killServer(w.named("s")) }, func(w *world) {
		w.writesOn("p", successorTimeout/2)
		w.locked(func() {
			if slices.Contains(w.events, "p before fence") {
				t.Errorf("want no fence; got %q", w.events)
			}
		})
		w.settles()
	})
}

func TestASilentAddressIsALastingProblemOnlyIfItIsNoMembers(t *testing.T) {
	for id, wantPassing := range map[string]bool{"seen": false, "unseen": true, "": true} {
		all := []Profile{{Node: "p", Sees: []string{"seen"}, Problems: []Problem{{Passing: true, Silent: true}, {Passing: true}}}, {Node: "s", ID: id}}
		if markStrangers(all); all[0].Problems[0].Passing != wantPassing || !all[0].Problems[1].Passing {
			t.Errorf("beside a server with the ID %q: want passing to be %t; got %+v", id, wantPassing, all[0].Problems)
		}
	}
}
