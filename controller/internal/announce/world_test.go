package announce_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/announce"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

type tb interface {
	Helper()
	Fatalf(format string, args ...any)
}

var (
	chat    = notify.FindingHook{Name: "chat", Format: notify.FormatSlack, MinRank: record.RankVisibility}
	pager   = notify.FindingHook{Name: "pager", Format: notify.FormatPagerDuty, MinRank: record.RankWrites}
	program = notify.FindingHook{Name: "program", Format: notify.FormatCloudEvents, MinRank: record.RankVisibility}
)

// world has clusters whose findings come from the real rules, a leader that works once per second, and the receivers of its hooks.
type world struct {
	t         tb
	now       time.Time
	clusters  map[string]*cluster
	receivers map[string]*receiver
}

// cluster has the primary n0, and two replicas.
type cluster struct {
	condition.Facts
	latest, saved *record.ConditionRecord
}

type receiver struct {
	notify.FindingHook
	outbox *announce.Outbox
	// fails says whether an attempt fails, and whether the message arrives nevertheless.
	fails     func(*notify.FindingMessage) (fails, arrives bool)
	refuses   bool // true if its failures are refusals
	heard     []string
	incidents map[string]bool
}

func newWorld(t tb, clusters int, hooks ...notify.FindingHook) *world {
	w := &world{t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), clusters: map[string]*cluster{}, receivers: map[string]*receiver{}}
	for i := range clusters {
		c := &cluster{Facts: condition.Facts{Cluster: fmt.Sprint("c", i)}, latest: &record.ConditionRecord{}, saved: &record.ConditionRecord{}}
		c.repair()
		w.clusters[c.Cluster] = c
	}
	for _, hook := range hooks {
		w.receivers[hook.Name] = &receiver{FindingHook: hook, incidents: map[string]bool{}}
	}
	w.newLeader()
	return w
}

// newLeader loses all that is not stored.
func (w *world) newLeader() {
	w.now = w.now.Add(time.Millisecond)
	for _, c := range w.clusters {
		c.latest = c.saved
	}
	for _, r := range w.receivers {
		r.outbox = announce.NewOutbox(r.FindingHook, w.now)
	}
}

func (w *world) pass(d time.Duration) {
	var hooks []notify.FindingHook
	for _, name := range slices.Sorted(maps.Keys(w.receivers)) {
		hooks = append(hooks, w.receivers[name].FindingHook)
	}
	for begin, end := w.now, w.now.Add(d); w.now.Before(end); {
		if w.now.Sub(begin) > time.Minute && end.Sub(w.now) > time.Minute { // the middle of a long wait needs no precision
			w.now = w.now.Add(44 * time.Second)
		}
		w.now = w.now.Add(time.Second)
		for _, c := range w.clusters {
			c.At = w.now
			next := condition.Judge(&c.Facts, c.latest)
			next.Announcements = announce.Track(&c.Facts, c.latest, &next, nil)
			announce.Enrol(next.Announcements, hooks, w.now)
			c.latest, c.saved = &next, &next
		}
		for _, hook := range hooks {
			w.send(w.receivers[hook.Name])
		}
	}
}

func (w *world) send(r *receiver) {
	var items []announce.Item
	for _, c := range w.clusters {
		items = append(items, announce.Items(r.Name, c.latest, c.saved)...)
	}
	for _, step := range r.outbox.Plan(items, w.now) {
		for i := range step.Messages {
			m := &step.Messages[i]
			fails, arrives := false, true
			if r.fails != nil {
				fails, arrives = r.fails(m)
			}
			if arrives {
				r.hear(m)
			}
			if fails {
				r.outbox.Failed(&step, notify.Attempt{Unsure: arrives || i > 0, Refused: r.refuses}, w.now)
				if r.refuses {
					w.send(r)
				}
				return
			}
		}
		r.outbox.Sent(&step, w.now)
		for _, receipt := range slices.Concat(step.Receipts, step.Superseded) {
			c := w.clusters[receipt.Cluster]
			c.latest = new(*c.latest)
			c.latest.Announcements = receipt.Apply(c.latest.Announcements)
		}
	}
}

func (r *receiver) hear(m *notify.FindingMessage) {
	if m.Event != nil {
		r.heard = append(r.heard, string(m.Event.Type))
		if r.incidents[m.Cluster+"/outage/writes"] = true; m.Event.Type == record.EventClusterWritesUp {
			delete(r.incidents, m.Cluster+"/outage/writes")
		}
		return
	}
	switch len(m.News) {
	case 0:
		r.heard = append(r.heard, "resolve")
		delete(r.incidents, m.Incident)
		return
	case 1:
		r.heard = append(r.heard, m.News[0].Explain().Headline)
	default:
		r.heard = append(r.heard, text.SummarizeNews(m.News).Headline)
	}
	r.incidents[m.Incident] = true
}

// hears lets time pass, and compares the beginnings of the headlines that a hook has got since the last call.
func (w *world) hears(hook string, after time.Duration, want ...string) {
	w.t.Helper()
	w.pass(after)
	r := w.receivers[hook]
	if !slices.EqualFunc(r.heard, want, strings.HasPrefix) {
		w.t.Fatalf("want %s to hear %q; got %q", hook, want, r.heard)
	}
	r.heard = nil
}

func (w *world) wantIncidents(want int) {
	w.t.Helper()
	if got := w.receivers["pager"].incidents; len(got) != want {
		w.t.Fatalf("want %d open incidents; got %v", want, got)
	}
}

func (c *cluster) repair() {
	c.Nodes, c.Work = nil, condition.Work{}
	for i := range 3 {
		c.Nodes = append(c.Nodes, &record.Node{NodeID: fmt.Sprint("n", i), Status: record.StatusHealthy, Role: "SECONDARY", Present: true,
			Upkeep: &record.Upkeep{Driver: "redis", NextStart: &record.NextStart{}}})
	}
	c.Nodes[0].Role = record.RolePrimary
	c.writesUp()
}

func (c *cluster) writesUp() {
	c.Shards = map[string]outage.Shard{"": {ShardWrites: record.ShardWrites{State: record.WritesUp}}}
}

func (c *cluster) writesDown() {
	since := cmp.Or(c.Shards[""].Since, new(c.At))
	c.Shards = map[string]outage.Shard{"": {ShardWrites: record.ShardWrites{State: record.WritesDown, Since: since, Node: "n0", Cause: "The primary is down."}}}
}

func (c *cluster) badLine(node int, setting string) {
	c.Nodes[node].Upkeep.NextStart = &record.NextStart{Harms: []record.Harm{{Kind: record.HarmFileError, Setting: setting, Cause: "Line 41 is wrong."}}}
}

func (c *cluster) set(node int, status record.Status) {
	c.Nodes[node].Status, c.Nodes[node].StatusReason = status, "why"
}

func (c *cluster) losePrimary() {
	c.set(0, record.StatusUnavailable)
	c.writesDown()
}
