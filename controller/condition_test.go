package controller_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func reportsWrites(state record.WriteState, cause string) func(*membership.Node) {
	return func(n *membership.Node) { n.Upkeep.Writes = &record.WritesReport{State: state, Cause: cause} }
}

func (h *installation) storedCondition() *record.ConditionRecord {
	stored, err := store.Conditions(h.t.Context(), h.store, "c")
	if err != nil {
		h.t.Fatal(err)
	}
	return cmp.Or(stored["c"], &record.ConditionRecord{})
}

// wantFindings lets time pass, and then compares the codes of the stored errors and warnings.
func (s *shard) wantFindings(after time.Duration, want string) {
	s.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var codes []string
	for _, f := range s.storedCondition().Problems() {
		codes = append(codes, string(f.Code))
	}
	if got := strings.Join(slices.Compact(codes), " "); got != want {
		s.t.Fatalf("want the findings %q; got %+v", want, s.storedCondition())
	}
}

// wantHistory compares the beginnings of the entries about outages and findings, the oldest first.
func (s *shard) wantHistory(want ...string) {
	s.t.Helper()
	entries, _ := s.store.History(s.t.Context(), store.HistoryQuery{Cluster: "c", Before: store.HistoryEnd, Limit: 1000})
	var got []string
	for _, e := range slices.Backward(entries) {
		if strings.HasPrefix(string(e.Kind), "writes") || strings.HasPrefix(string(e.Kind), "finding") && e.To != "node_warns" { // the fake agents warn until their first report
			got = append(got, text.ForHistory(e).Explanation.Headline)
		}
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.t.Errorf("want the history %q; got %q", want, got)
	}
}

// restartPlane begins a new term in which the agents have to register again, the primary's last.
func (s *shard) restartPlane() {
	s.kill()
	nodes := s.nodes
	s.nodes = nil
	s.lead()
	s.nodes = nodes
	for _, node := range slices.Backward(nodes) {
		time.Sleep(time.Second)
		s.publish(node)
	}
}

func TestAnOutageHasOneBeginningAndOneEndWhateverHappensMeanwhile(t *testing.T) {
	for name, happen := range map[string]func(*shard){
		"the control plane restarts": (*shard).restartPlane,
		"the cause changes":          func(s *shard) { s.publish("node-1", reportsWrites(record.WritesDown, "The disk is full.")) },
		"the reporting node falls silent for a while": func(s *shard) {
			s.switchOff("node-1")
			s.wantFindings(20*time.Second, "writes_down node_unreachable")
			s.startAgent("node-1")
		},
		"a new agent has not seen the stall yet": func(s *shard) {
			s.publish("node-1", reportsWrites(record.WritesUp, ""), func(n *membership.Node) { n.StartTS = time.Now() })
			time.Sleep(5 * time.Second)
			s.publish("node-1", reportsWrites(record.WritesDown, "Commits hang."))
		},
		"a replica's old key comes back": func(s *shard) {
			s.switchOff("node-2")
			old := *s.facts["node-2"]
			s.deliver(membership.Change{Node: old})
			time.Sleep(5 * time.Second)
			s.heal("node-2")
		},
	} {
		for _, inRun := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " in a run: ", inRun), func(t *testing.T) {
				withShard(t, slow, func(s *shard) {
					if inRun {
						s.restart(record.Document{"pause": "1h"})
					}
					s.wantFindings(time.Minute, "")
					if strings.Contains(name, "old key") { // the agent freezes with this report
						s.publish("node-2", reportsWrites(record.WritesUp, ""))
						s.fleet.mu.Lock()
						s.fleet.down["http://node-2"] = true
						s.fleet.mu.Unlock()
					}
					began := time.Now()
					s.publish("node-1", reportsWrites(record.WritesDown, "Commits hang."))
					time.Sleep(20 * time.Second)
					happen(s)
					s.wantFindings(time.Minute-time.Since(began), "writes_down")
					s.heal("node-1")
					s.wantFindings(2*time.Second, "")
					s.wantHistory("writes went down", "writes were up again after about 1m0s")
					if inRun {
						s.wantOneAlarm(time.Minute)
					}
				})
			})
		}
	}
}

func (s *shard) wantOneAlarm(length time.Duration) {
	events, _ := s.store.Events(s.t.Context(), s.run, 0, 0)
	events = slices.DeleteFunc(events, func(e record.Event) bool { return e.Type != record.EventWritesDown && e.Type != record.EventWritesUp })
	if pause := s.read(s.run).Writes.LongestPause; len(events) != 2 || (time.Duration(pause.MS)*time.Millisecond).Round(time.Second) != length {
		s.t.Errorf("want one alarm, its end, and a pause of %s; got %+v and %+v", length, events, pause)
	}
}

func TestAnOutageEndsAsUnknownOnlyIfNoNodeCouldStillKnow(t *testing.T) {
	for name, end := range map[string]func(*shard){
		"healthy without knowing": func(s *shard) { s.publish("node-1", func(n *membership.Node) { n.Upkeep.Writes = nil }) },
		"disabled": func(s *shard) {
			s.deliver(membership.Change{Node: *s.facts["node-1"], Disabled: "retired", Gone: true})
		},
		"all forgotten": func(s *shard) {
			for _, node := range slices.Backward(s.nodes) {
				s.switchOff(node)
				if err := s.current.Forget(s.t.Context(), record.Request{}, record.NodeKey{Cluster: "c", Node: node}); err != nil {
					s.t.Fatal(err)
				}
			}
			if c := s.storedCondition(); c.Cluster != "" {
				s.t.Errorf("want no condition left; got %+v", c)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withShard(t, slow, func(s *shard) {
				s.wantFindings(time.Second, "")
				s.publish("node-1", reportsWrites(record.WritesDown, "Commits hang."))
				s.switchOff("node-1")
				s.wantFindings(time.Hour, "writes_down node_unreachable")
				end(s)
				time.Sleep(2 * time.Second)
				s.wantHistory("writes went down", "writes were down for about 1h0m")
			})
		})
	}
}

func TestTheHistoryTellsThePauseOfAFailoverButNotThatOfARun(t *testing.T) {
	withShard(t, slow, func(s *shard) {
		s.publish("node-3", reportsWrites(record.WritesDown, "A replica that is cut off is wrong."))
		s.wantFindings(time.Minute, "")
		s.heal("node-3")
		s.publish("node-1", reportsWrites(record.WritesDown, "The primary is down."), func(n *membership.Node) { n.Status, n.Role, n.Upkeep.Side = "UNAVAILABLE", "", nil })
		time.Sleep(6 * time.Second)
		s.publish("node-2", leads(2, true), reportsWrites(record.WritesUp, ""))
		s.wantFindings(time.Minute, "server_down node_unhealthy")
		s.restartPlane()
		s.switchOff("node-2") // the dead primary's agent still says that writes are down
		time.Sleep(time.Minute)
		s.publish("node-1")
		s.wantFindings(time.Minute, "server_down node_unhealthy node_unreachable")
		s.wantHistory("writes went down", "found: the server of node node-1 is down", "writes were up again after about 6s")
	})
	withShard(t, slow, func(s *shard) {
		s.restart(record.Document{"first_settle": "1m"})
		time.Sleep(20 * time.Second)
		s.publish("node-1", reportsWrites(record.WritesDown, "There is an election."))
		time.Sleep(6 * time.Second)
		s.heal("node-1")
		s.wantFindings(2*time.Second, "")
		s.wantHistory()
	})
}

func TestAShortOutageFromBeforeARunIsInTheHistoryAndNoPauseOfTheRun(t *testing.T) {
	withShard(t, slow, func(s *shard) {
		s.publish("node-1", reportsWrites(record.WritesDown, "Commits hang."))
		time.Sleep(3 * time.Second)
		s.restart(record.Document{"first_settle": "1m"})
		time.Sleep(8 * time.Second)
		s.heal("node-1")
		s.wantFindings(2*time.Second, "")
		s.wantHistory("writes went down", "writes were up again after about 11s")
		if pause := s.read(s.run).Writes.LongestPause; s.touched() == "" || pause != nil {
			t.Errorf("want a run that has acted, and has no pause; got the nodes %q and %+v", s.touched(), pause)
		}
	})
}

func TestAgentsHaveAMomentToRegisterWithANewLeader(t *testing.T) {
	withShard(t, slow, func(s *shard) {
		s.wantFindings(time.Second, "")
		s.nodes = nil
		s.restartPlane()
		s.wantFindings(10*time.Second, "")
		s.wantFindings(15*time.Second, "node_unreachable")
	})
}

func TestAFindingOutlastsSilenceAndItsLeader(t *testing.T) {
	withShard(t, slow, func(s *shard) {
		next := func(start record.NextStart) func(*membership.Node) {
			return func(n *membership.Node) { n.Upkeep.NextStart = &start }
		}
		s.publish("node-2", next(record.NextStart{Harms: []record.Harm{{Kind: record.HarmFileError, Cause: "Line 41 is wrong."}}}))
		s.wantFindings(time.Minute, "bad_start")
		s.switchOff("node-2")
		s.wantFindings(time.Minute, "bad_start node_unreachable")
		next(record.NextStart{Pending: true})(s.facts["node-2"])
		s.startAgent("node-2")
		s.restartPlane()
		s.wantFindings(time.Minute, "bad_start")
		s.publish("node-2", next(record.NextStart{}))
		s.wantFindings(time.Second, "")
		s.wantHistory("found: node node-2 would not come back", "no longer found: node node-2")
	})
}

func TestNodesAreSavedWhileTheStoreRefusesConditions(t *testing.T) {
	withShard(t, slow, func(s *shard) {
		var refuses atomic.Bool
		s.wrap = func(inner store.Store) store.Store {
			return &store.Interceptor{Store: inner, Call: func(_ context.Context, method string, do func() error) error {
				if method == "SaveConditions" && refuses.Load() {
					return errors.New("not authorized")
				}
				return do()
			}}
		}
		s.restartPlane()
		s.wantFindings(time.Minute, "")
		refuses.Store(true)
		s.switchOff("node-2")
		s.wantFindings(time.Minute, "")
		if n, err := s.store.Node(t.Context(), record.NodeKey{Cluster: "c", Node: "node-2"}); err != nil || n.Status != record.StatusUnreachable {
			s.t.Errorf("want the node saved as unreachable; got %+v, %v", n, err)
		}
		refuses.Store(false)
		s.wantFindings(2*time.Second, "node_unreachable")
	})
}

func TestALeaderWithoutAHookKeepsTheEndOfAnOutageForADay(t *testing.T) {
	withShard(t, slow, func(s *shard) {
		s.wantFindings(time.Second, "")
		s.kill()
		c := s.storedCondition()
		ended := time.Now().Add(2*time.Minute - 24*time.Hour)
		c.Unsent = []record.UnsentEvent{{Hook: "pager", Event: record.Event{Type: record.EventClusterWritesUp, TS: ended, // as release df978fb5 has stored it
			Data: record.Document{"shard": "data", "since": ended.Add(-time.Hour).Format(time.RFC3339Nano), "writes": "up"}}}}
		term, err := s.store.Term(t.Context())
		if err := cmp.Or(err, store.SaveConditions(t.Context(), s.store, term.Term, map[string]*record.ConditionRecord{"c": c})); err != nil {
			s.t.Fatal(err)
		}
		s.lead()
		time.Sleep(time.Minute)
		if got := s.storedCondition(); got.Unsent != nil || unheard(got) != 1 || got.Announcements[0].Unheard("c")[0].About != "cluster.writes_up data" {
			s.t.Errorf("want only the end kept; got %+v", got)
		}
		time.Sleep(3 * time.Minute)
		if got := s.storedCondition().Announcements; len(got) > 0 {
			s.t.Errorf("want nothing after a day; got %+v", got)
		}
	})
}
