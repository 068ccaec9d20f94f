//go:build outside

package notify_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// realAlertmanager starts a real Alertmanager process.
func realAlertmanager(t *testing.T) (url string) {
	t.Helper()
	program := testenv.Program(t, "alertmanager", "prometheus-alertmanager")
	w := &world{t: t, dir: t.TempDir()}
	file := w.file("alertmanager.yml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
	address := fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))
	testenv.NewProgram(t, w.dir+"/log", program, "--config.file="+file, "--storage.path="+w.dir+"/data", "--cluster.listen-address=", "--web.listen-address="+address)
	return "http://" + address
}

// read fetches a URL of Alertmanager, and reports whether it got a response.
func (w *world) read(url string, into any) bool {
	response, err := http.Get(url)
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	return response.StatusCode == http.StatusOK && json.NewDecoder(response.Body).Decode(into) == nil
}

// This test asks a real Alertmanager which alerts are suppressed.
func TestAlertmanagerSilencesTheNodesOfOpenBatches(t *testing.T) {
	url := realAlertmanager(t)
	w := &world{t: t, dir: t.TempDir(), store: storetest.NewMemory(), heads: map[string]record.Run{}}
	hook := notify.Hook{Name: "alerts", Format: notify.FormatAlertmanager, // the default matchers
		Addresses: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	w.complete(&hook)
	w.file("alerts.url", url)
	var err error
	w.hooks, err = notify.New(notify.Config{Hooks: []notify.Hook{hook}, Log: hclog.New(&hclog.LoggerOptions{Output: w})})
	w.must(err)

	var alerts []map[string]any
	for _, node := range []string{"db.1", "db-2", "db-3"} {
		alerts = append(alerts, map[string]any{"labels": map[string]string{"alertname": "Down", "node": node, "cluster": "orders"}, "endsAt": time.Now().Add(time.Hour)})
	}
	body, err := json.Marshal(alerts)
	w.must(err)
	wait.Until(w.t, "Alertmanager takes alerts", func() bool {
		response, err := http.Post(url+"/api/v2/alerts", "application/json", bytes.NewReader(body))
		if err != nil {
			return false
		}
		return response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	suppressed := func(want ...string) func() bool {
		return func() bool {
			var found []struct {
				Labels map[string]string
				Status struct{ State string }
			}
			if !w.read(url+"/api/v2/alerts", &found) || len(found) != len(alerts) {
				return false
			}
			var nodes []string
			for _, alert := range found {
				if alert.Status.State == "suppressed" {
					nodes = append(nodes, alert.Labels["node"])
				}
			}
			slices.Sort(nodes)
			return slices.Equal(nodes, want)
		}
	}
	// lasting checks the number of silences that last longer than the two minutes after a batch.
	lasting := func(want int) func() bool {
		return func() bool {
			var found []struct{ EndsAt time.Time }
			if !w.read(url+"/api/v2/silences", &found) {
				return false
			}
			n := 0
			for _, silence := range found {
				if time.Until(silence.EndsAt) > 2*time.Minute {
					n++
				}
			}
			return n == want
		}
	}

	w.lead()
	w.start("r")
	w.openBatch("db.1", "db-2")
	wait.Until(w.t, "the nodes of the batch are silenced", suppressed("db-2", "db.1"))
	w.kill()
	w.openBatch() // the batch closes while there is no leader
	w.lead()
	t.Cleanup(w.kill)
	w.claim()
	wait.Until(w.t, "the next leader ends the silence", lasting(0))
	w.openBatch("db-3")
	wait.Until(w.t, "the node of the next batch is silenced", lasting(1))
	w.must(w.commit("r", func(c *record.Commit) {
		c.Run.Hold, c.Run.Waiting = &record.Hold{Overdue: record.OverdueExpired}, &record.Wait{For: record.WaitHold}
	}, record.Event{Type: record.EventRunWaiting, Data: record.Document{"for": string(record.WaitHold)}}))
	wait.Within(time.Minute).Until(w.t, "an overdue hold ends all silences at once", suppressed())
	w.openBatch()
	wait.Until(w.t, "its silence ends soon", lasting(0))
	wait.Until(w.t, "nothing is left to be done", func() bool { return w.delivery("r", "alerts") == nil })
}
