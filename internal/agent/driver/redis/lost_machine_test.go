//go:build integration && outside

package redis

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// pager stands for PagerDuty. It knows one integration key.
type pager struct {
	mu   sync.Mutex
	open map[string]string // the messages of the incidents, by key
}

func (p *pager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var e struct {
		Key     string `json:"routing_key"`
		Action  string `json:"event_action"`
		Dedup   string `json:"dedup_key"`
		Payload json.RawMessage
	}
	if json.NewDecoder(r.Body).Decode(&e) != nil || e.Key != "right-key" {
		http.Error(w, "Invalid routing key", http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[e.Dedup] = string(e.Payload); e.Action == "resolve" {
		delete(p.open, e.Dedup)
	}
	w.WriteHeader(http.StatusAccepted)
}

func (p *pager) incidents() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprint(len(p.open), " open: ", p.open)
}

func TestTheLossOfAPrimarysMachinePagesEvenIfTheHookIsMendedOnlyLater(t *testing.T) {
	t.Parallel()
	receiver := &pager{open: map[string]string{}}
	server := httptest.NewServer(receiver)
	defer server.Close()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "save 3600 1", "save 3600 1")
	f := l.AttachWith(fmt.Sprintf("notify: [{name: pager, format: pagerduty, url_file: %q, secret_file: %q, events: [cluster.finding, cluster.writes_down]}]",
		l.WriteFile("pager.url", server.URL), l.WriteFile("pager.key", "wrong-key")))
	defer f.ShowIfFailed()
	prints := func(command, text string) {
		t.Helper()
		wait.ForText(t, text, func() string {
			return strings.Join(strings.Fields(f.Try("", nil, strings.Fields(command)...).Stdout), " ")
		})
	}

	f.Agents["redis-1"].Kill()
	f.JudgeCauses(drivertest.Cause{Code: record.FindingNodeUnreachable}) // its replica follows it, so writes are not down
	thaw := l.servers[0].Freeze()
	prints("doctor", "so writes in shard data are probably down")
	prints("notify list -o wide", "cluster.writes_down data TRYING")
	prints("notify list -o wide", "400 Bad Request: Invalid routing key")
	prints("doctor", "hook_fails")
	if got := f.Try("", nil, "notify", "test", "pager"); got.Exit != 1 || !strings.Contains(got.Stdout, "Invalid routing key") {
		t.Errorf("want the test to fail with the receiver's answer; got %+v", got)
	}

	l.WriteFile("pager.key", "right-key")
	wait.ForText(t, "This is not proven", receiver.incidents)
	if got := f.Do("notify", "test", "pager"); !strings.Contains(got, "202 Accepted") ||
		!strings.HasPrefix(receiver.incidents(), "1 open: map[replicante/cluster/test/writes/data:") {
		t.Errorf("want one incident, for the outage; got %s after %s", receiver.incidents(), got)
	}
	thaw()
	wait.ForText(t, "0 open", receiver.incidents)
	wait.Until(t, "the history has the outage", func() bool {
		entries, _ := f.Client.ClusterHistory(t.Context(), drivertest.ClusterID, time.Time{}, time.Time{}, 0)
		return slices.ContainsFunc(entries, func(e record.HistoryEntry) bool { return e.Kind == record.HistoryWritesUp })
	})
	if got := f.Try("", nil, "doctor").Stdout; strings.Contains(got, "hook_fails") {
		t.Errorf("want the hook to count as mended; got\n%s", got)
	}
}
