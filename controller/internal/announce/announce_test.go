package announce_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

const (
	badStart   = "node n1 would not start again"
	serverDown = "the server of node n0 is down"
	anOutage   = serverDown + ", so writes are down"
	moment     = 12 * time.Second
	down, up   = string(record.EventClusterWritesDown), string(record.EventClusterWritesUp)
)

func TestAFindingHasOneBeginningAndOneEndWhateverHappensMeanwhile(t *testing.T) {
	for name, happen := range map[string]func(*world, *cluster){
		"nothing":           func(*world, *cluster) {},
		"a new leader":      func(w *world, _ *cluster) { w.newLeader() },
		"the cause changes": func(_ *world, c *cluster) { c.badLine(1, "another") },
		"a run has the node": func(_ *world, c *cluster) {
			c.Out = map[string]bool{"n1": true}
			c.set(1, record.StatusUnavailable)
		},
		"it comes and goes quickly": func(w *world, c *cluster) {
			for range 20 {
				c.repair()
				w.pass(5 * time.Second)
				c.badLine(1, "port")
				w.pass(5 * time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, chat, pager)
			c := w.clusters["c0"]
			c.badLine(1, "port")
			w.hears("chat", moment, badStart)
			happen(w, c)
			w.hears("chat", time.Hour)
			c.repair()
			w.hears("chat", moment, "ended: "+badStart)
			w.hears("pager", time.Hour)
			if left := c.latest.Announcements; len(left) > 0 {
				t.Errorf("want nothing left; got %+v", left)
			}
		})
	}
}

func TestOnlyEvidenceOrAPersonEndsAFinding(t *testing.T) {
	w := newWorld(t, 1, chat)
	c := w.clusters["c0"]
	c.set(1, record.StatusNotInCluster)
	w.hears("chat", moment, "node n1 is not")
	c.Out = map[string]bool{"n1": true} // the finding leaves the condition
	w.hears("chat", time.Hour)
	c.Out = nil
	c.set(1, record.StatusUnavailable) // another finding explains it
	w.hears("chat", time.Hour, "the server of node n1 is down")
	c.set(1, record.StatusUnreachable)
	w.hears("chat", time.Hour, "node n1 is unreachable")
	c.Nodes[1].Disabled = true
	w.hears("chat", 5*time.Second, "ended: node n1 is not", "ended: the server", "ended: node n1 is unreachable")
	c.badLine(2, "port")
	w.hears("chat", moment, "node n2 would not start")
	c.Nodes = nil
	w.hears("chat", 5*time.Second, "ended: node n2")
}

func TestAFindingThatReturnsIsAnnouncedOnceMoreUntilItStaysAway(t *testing.T) {
	w := newWorld(t, 1, chat)
	c := w.clusters["c0"]
	for range 20 {
		c.badLine(1, "port")
		w.pass(time.Minute)
		c.repair()
		w.pass(time.Minute)
	}
	w.hears("chat", 0, badStart, "ended: ", "again: "+badStart)
	w.hears("chat", 15*time.Minute, "ended: ")
}

func TestThePagerHasAnIncidentWhileWritesAreDown(t *testing.T) {
	w := newWorld(t, 1, chat, pager)
	c := w.clusters["c0"]
	w.pass(time.Second)
	c.losePrimary()
	w.hears("chat", moment, serverDown)
	w.hears("pager", 0)
	w.hears("pager", 3*time.Second, anOutage)
	w.hears("chat", time.Minute, anOutage)
	c.writesUp() // a replica has taken over
	w.hears("chat", moment, "better: "+serverDown)
	w.hears("pager", 0, "resolve")
	w.wantIncidents(0)
	c.repair()
	w.hears("chat", moment, "ended: "+serverDown)
	w.hears("pager", 0)
}

func TestAnOutageWhoseCauseIsFoundLaterPagesOnce(t *testing.T) {
	w := newWorld(t, 1, chat, pager)
	c := w.clusters["c0"]
	w.pass(time.Second)
	c.writesDown()
	w.hears("pager", time.Minute, "writes are down")
	c.losePrimary()
	w.hears("pager", time.Minute)
	w.hears("chat", 0, "writes are down", anOutage)
	c.repair()
	w.hears("pager", moment, "resolve")
}

func TestAHookThatAsksForBothHearsOfAnOutageOnce(t *testing.T) {
	both := program
	both.Outages = true
	w := newWorld(t, 1, both)
	c := w.clusters["c0"]
	w.pass(time.Second)
	c.writesDown()
	w.hears("program", time.Minute, down)
	c.repair()
	w.hears("program", time.Minute, up)
	c.losePrimary()
	w.hears("program", time.Minute, serverDown, down)
	c.repair()
	w.hears("program", time.Minute, up, "ended: ")
}

func TestWhatIsRefusedIsSentOnceTheHookIsMendedEvenAfterDays(t *testing.T) {
	outages := notify.FindingHook{Name: "outages", Format: notify.FormatCloudEvents, Outages: true, OnlyOutages: true}
	w := newWorld(t, 1, chat, pager, outages)
	for _, r := range w.receivers {
		r.refuses, r.fails = true, func(*notify.FindingMessage) (bool, bool) { return true, false }
	}
	c := w.clusters["c0"]
	w.pass(time.Second)
	c.writesDown()
	w.pass(time.Minute)
	c.repair()
	w.pass(25 * time.Hour) // the end of this outage is given up
	for _, change := range []func(){c.writesDown, c.repair, c.writesDown} {
		change()
		w.pass(16*time.Minute + 7*time.Second)
	}
	for _, r := range w.receivers {
		r.fails = nil
	}
	w.hears("outages", time.Minute, down, up, down)
	w.hears("pager", 0, "writes are down")
	if heard := w.receivers["chat"].heard; !slices.Contains(heard, "writes are down") {
		t.Errorf("want the open outage in the chat; got %q", heard)
	}
}

func TestARefusedMessageDelaysNoOtherAndIsNeverSentAfterALaterOutage(t *testing.T) {
	both := program
	both.Outages = true
	w := newWorld(t, 2, both)
	r, c := w.receivers["program"], w.clusters["c0"]
	w.pass(time.Second)
	first := w.now
	r.refuses, r.fails = true, func(m *notify.FindingMessage) (bool, bool) {
		refused := m.Event != nil && m.Event.TS.Sub(first) < time.Hour || m.Event == nil && m.News[0].Cluster == "c0"
		return refused, !refused
	}
	c.writesDown()
	w.pass(time.Minute)
	c.repair()
	c.badLine(2, "port")
	w.pass(time.Hour)
	w.clusters["c1"].badLine(1, "port")
	w.hears("program", 5*time.Second, badStart)
	c.writesDown()
	w.hears("program", 17*time.Second, down)
	r.fails = nil
	w.hears("program", time.Hour, "node n2 would not start")
}

func TestAStoreThatHasLostAnAnnouncementStillResolvesItsIncident(t *testing.T) {
	all := pager
	all.MinRank = record.RankVisibility
	w := newWorld(t, 1, all)
	c := w.clusters["c0"]
	c.badLine(1, "port")
	w.pass(time.Minute)
	c.saved = &record.ConditionRecord{}
	w.newLeader()
	w.pass(time.Minute)
	w.wantIncidents(1)
	c.repair()
	w.pass(time.Minute)
	w.wantIncidents(0)
}

func TestAFindingThatEndsBeforeItsDeliveryWakesNobody(t *testing.T) {
	w := newWorld(t, 1, chat, pager, program)
	for _, r := range w.receivers {
		r.fails = func(*notify.FindingMessage) (bool, bool) { return true, false }
	}
	w.pass(time.Second)
	w.clusters["c0"].writesDown()
	w.pass(time.Minute)
	w.clusters["c0"].repair()
	w.pass(time.Minute)
	for _, r := range w.receivers {
		r.fails = nil
	}
	w.hears("chat", 2*time.Minute, "came and went: writes are down")
	w.hears("program", 0, "writes are down", "ended: writes are down")
	w.hears("pager", 0)
}

func TestAMessageThatAlwaysFailsHoldsUpNoOther(t *testing.T) {
	w := newWorld(t, 2, program)
	w.receivers["program"].fails = func(m *notify.FindingMessage) (bool, bool) {
		return m.News[0].Cluster == "c0", m.News[0].Cluster != "c0"
	}
	w.clusters["c0"].badLine(2, "port")
	w.pass(time.Hour)
	w.clusters["c1"].badLine(1, "port")
	w.hears("program", time.Minute+moment, badStart)
	w.clusters["c1"].writesDown()
	w.hears("program", 15*time.Second, "writes are down")
}

func TestAZoneFailureIsAFewMessagesAndAnIncidentForEachOutage(t *testing.T) {
	all := pager
	all.MinRank = record.RankVisibility
	w := newWorld(t, 100, chat, all)
	w.pass(time.Second)
	for i := range 100 {
		if c := w.clusters[fmt.Sprint("c", i)]; i%2 == 0 {
			c.losePrimary()
		} else {
			c.set(1, record.StatusUnavailable)
		}
		if i%20 == 0 {
			w.pass(time.Second)
		}
	}
	w.pass(15 * time.Second)
	w.wantIncidents(50 + 1)
	w.hears("chat", time.Hour, "there are findings in 100 clusters", anOutage, "writes are down in 30 clusters", "writes are down in 19 clusters")
	for _, c := range w.clusters {
		c.repair()
	}
	w.hears("chat", time.Minute, "findings have ended in 100 clusters")
	w.wantIncidents(0)
}

func TestASlowUpgradeOfAgentsIsAFewSummaries(t *testing.T) {
	w := newWorld(t, 60, chat)
	for i := range 60 {
		w.clusters[fmt.Sprint("c", i)].badLine(1, "port")
		w.pass(10 * time.Second)
	}
	w.pass(5 * time.Minute)
	if heard := w.receivers["chat"].heard; len(heard) > 10 {
		t.Errorf("want at most 10 messages; got %q", heard)
	}
	w.pass(5 * time.Minute)
	w.receivers["chat"].heard = nil
	w.clusters["c0"].repair()
	w.hears("chat", moment, "ended: ")
}

func TestAfterAnyFaultsEachOutageHasAnIncidentAndNoneIsLeftOver(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		hook := pager
		hook.MinRank = rapid.SampledFrom(record.Ranks).Draw(t, "rank")
		hook.Outages = rapid.Bool().Draw(t, "outages")
		w := newWorld(t, 5, hook)
		r := w.receivers["pager"]
		w.pass(time.Second)
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			change := rapid.SampledFrom([]func(*cluster){(*cluster).repair, (*cluster).losePrimary, (*cluster).writesDown, (*cluster).writesUp,
				func(c *cluster) { c.badLine(1, "port") }, func(c *cluster) { c.set(2, record.StatusUnreachable) }}).Draw(t, "change")
			for i := range rapid.IntRange(1, 5).Draw(t, "clusters") {
				change(w.clusters[fmt.Sprint("c", i)])
			}
			mode := rapid.IntRange(0, 3).Draw(t, "receiver")
			r.fails = func(*notify.FindingMessage) (bool, bool) { return mode >= 2, mode <= 2 }
			r.refuses = mode == 3 && rapid.Bool().Draw(t, "refuses")
			w.pass(time.Duration(rapid.IntRange(1, 20).Draw(t, "seconds")) * time.Second)
			if rapid.IntRange(0, 3).Draw(t, "leader") == 0 {
				w.newLeader()
			}
		}
		r.fails = nil
		w.pass(3 * time.Minute)
		for _, c := range w.clusters {
			paged := false
			for key := range r.incidents {
				paged = paged || strings.HasPrefix(key, c.Cluster+"/") && strings.HasSuffix(key, "/writes")
			}
			if len(c.latest.Outages) > 0 && !paged {
				t.Fatalf("want an incident for the outage of %s; got %v", c.Cluster, r.incidents)
			}
			c.repair()
		}
		w.pass(17 * time.Minute)
		w.wantIncidents(0)
	})
}
