package controller_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// hooked is an installation with one node, and a receiver for its hooks.
type hooked struct {
	*installation
	url   string
	takes atomic.Bool
	taken chan string
}

func newHooked(t *testing.T) *hooked {
	h := &hooked{installation: newInstallation(t, 0, slow), taken: make(chan string, 100)}
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body map[string]any
		if json.NewDecoder(r.Body).Decode(&body) != nil || !h.takes.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		h.taken <- fmt.Sprintf("%v %v %v %v", r.URL.Path, body["event_action"], body["dedup_key"], body["type"])
	}))
	t.Cleanup(receiver.Close)
	h.url, h.fleet.down["http://db"] = receiver.URL, true // the node reports only through its etcd key
	return h
}

func (h *hooked) hook(name string, format notify.Format, cluster string, on record.EventType) notify.Hook {
	file := func(content string) string {
		path := filepath.Join(h.t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			h.t.Fatal(err)
		}
		return path
	}
	return notify.Hook{Name: name, Format: format, URLFile: file(h.url + "/" + name), SecretFile: file(strings.Repeat("R", 32)), Clusters: []string{cluster}, On: []record.EventType{on}}
}

func (h *hooked) leadWith(hooks ...notify.Hook) {
	var err error
	if h.hooks, err = notify.New(notify.Config{Log: hclog.NewNullLogger(), Hooks: hooks}); err != nil {
		h.t.Fatal(err)
	}
	h.lead()
}

// report returns once the store has the node. Its condition is stored first, and a next leader would end the outage of a shard without nodes.
func (h *hooked) report(writes record.WritesReport) {
	change := h.key("db")
	change.Node.Status, change.Node.Shards, change.Node.Upkeep = "HEALTHY", []membership.Shard{{ID: "data"}}, &record.Upkeep{Driver: "redis", Writes: &writes}
	h.join <- membership.Update{Changes: []membership.Change{change}}
	wait.For(h.t, "the node is stored", func() error {
		_, err := h.store.Node(h.t.Context(), record.NodeKey{Cluster: "c", Node: "db"})
		return err
	})
}

// unheard counts the messages that hooks have yet to take.
func unheard(c *record.ConditionRecord) (count int) {
	for i := range c.Announcements {
		count += len(c.Announcements[i].Unheard(c.Cluster))
	}
	return count
}

// The receiver rejects all events from the first leader.
func TestOnlyAHookThatAsksIsToldOfAnOutageAlsoByTheNextLeader(t *testing.T) {
	t.Parallel()
	h := newHooked(t)
	h.leadWith(h.hook("pager", notify.FormatPagerDuty, "*", record.EventClusterWritesDown), h.hook("cloud", notify.FormatCloudEvents, "c", record.EventClusterWritesDown),
		h.hook("runs", notify.FormatPagerDuty, "*", record.EventRunFinished), h.hook("other", notify.FormatPagerDuty, "other", record.EventClusterWritesDown))
	defer func() { h.kill() }()
	h.report(record.WritesReport{State: record.WritesDown, ForMS: time.Minute.Milliseconds()})
	wait.Until(t, "the events are stored", func() bool { return unheard(h.storedCondition()) == 2 })
	wait.Until(t, "the metrics show the wait", func() bool {
		stats, _ := h.current.Stats()
		return stats.Hooks["pager"].Lag > 0 && stats.Hooks["other"].Lag == 0
	})
	h.kill()
	h.lead()
	h.takes.Store(true)
	wait.Until(t, "the outage is told", func() bool { return len(h.taken) >= 2 })
	h.report(record.WritesReport{State: record.WritesUp})
	wait.Until(t, "all events are sent", func() bool { return len(h.taken) >= 4 && unheard(h.storedCondition()) == 0 })
	var got []string
	for len(h.taken) > 0 {
		got = append(got, strings.ReplaceAll(<-h.taken, " <nil>", ""))
	}
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:4], b[:4]) })
	if want := []string{"/cloud io.replicante.cluster.writes_down", "/cloud io.replicante.cluster.writes_up",
		"/pager trigger replicante/cluster/c/writes/data", "/pager resolve replicante/cluster/c/writes/data"}; !slices.Equal(slices.Compact(got), want) {
		t.Errorf("want %q; got %q", want, got)
	}
}

func TestTheNextLeaderResolvesTheIncidentOfAFinding(t *testing.T) {
	t.Parallel()
	h := newHooked(t)
	h.takes.Store(true)
	h.leadWith(h.hook("pager", notify.FormatPagerDuty, "*", record.EventClusterFinding))
	defer func() { h.kill() }()
	h.report(record.WritesReport{State: record.WritesDown, ForMS: time.Minute.Milliseconds()})
	wait.Until(t, "an incident opens", func() bool { return len(h.taken) > 0 })
	h.kill()
	opened := <-h.taken
	h.lead()
	retired := h.key("db")
	retired.Disabled, retired.Gone = "retired", true
	h.join <- membership.Update{Changes: []membership.Change{retired}}
	wait.Until(t, "it is resolved", func() bool { return len(h.taken) > 0 && <-h.taken == strings.Replace(opened, "trigger", "resolve", 1) })
	if !strings.HasPrefix(opened, "/pager trigger replicante/finding/c/writes_down") {
		t.Errorf("want an incident for the outage; got %s", opened)
	}
}
