//go:build integration && outside

package failover

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// monitoring is a Prometheus with an Alertmanager. Prometheus fires an alert for each target that it cannot scrape.
type monitoring struct {
	dir, alertmanager string
}

func newMonitoring(t *testing.T) *monitoring {
	t.Helper()
	prometheus, alertmanager := testenv.Program(t, "prometheus", "prometheus"), testenv.Program(t, "alertmanager", "prometheus-alertmanager")
	m := &monitoring{dir: t.TempDir()}
	address := func() string { return fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t)) }
	alerts := address()
	m.alertmanager = "http://" + alerts
	m.write(t, "alertmanager.yml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
	m.write(t, "alertmanager.url", m.alertmanager)
	m.write(t, "rules.yml", "groups: [{name: nodes, rules: [{alert: Down, expr: up == 0}]}]\n")
	m.write(t, "prometheus.yml", fmt.Sprintf(`global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}
scrape_configs: [{job_name: datastore, file_sd_configs: [{files: [nodes.json]}]}]
`, alerts))
	testenv.NewProgram(t, m.dir+"/alertmanager.log", alertmanager, "--config.file="+m.dir+"/alertmanager.yml", "--storage.path="+m.dir+"/silences",
		"--cluster.listen-address=", "--web.listen-address="+alerts)
	testenv.NewProgram(t, m.dir+"/prometheus.log", prometheus, "--config.file="+m.dir+"/prometheus.yml", "--storage.tsdb.path="+m.dir+"/data",
		"--web.listen-address="+address())
	return m
}

// write replaces a file atomically, because Prometheus may read it at any time.
func (m *monitoring) write(t *testing.T, name, text string) {
	t.Helper()
	next := filepath.Join(m.dir, "next")
	if err := os.WriteFile(next, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, filepath.Join(m.dir, name)); err != nil {
		t.Fatal(err)
	}
}

func (m *monitoring) read(path string, into any) bool {
	response, err := http.Get(m.alertmanager + path)
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	return response.StatusCode == http.StatusOK && json.NewDecoder(response.Body).Decode(into) == nil
}

// alerts counts the alerts in a state. The state is "active" for alerts that page someone, or "suppressed".
func (m *monitoring) alerts(state string) int {
	var all []struct{ Status struct{ State string } }
	found := 0
	if m.read("/api/v2/alerts", &all) {
		for _, alert := range all {
			if alert.Status.State == state {
				found++
			}
		}
	}
	return found
}

// lasting counts the silences that expire more than two minutes from now. It returns -1 if the request fails.
func (m *monitoring) lasting() int {
	var all []struct{ EndsAt time.Time }
	if !m.read("/api/v2/silences", &all) {
		return -1
	}
	found := 0
	for _, silence := range all {
		if time.Until(silence.EndsAt) > 2*time.Minute {
			found++
		}
	}
	return found
}

// This test uses the labels from replictl inventory, and the default matchers. The silences must survive a change of leader, and
// must end when the run is cancelled.
func TestAlertsOfNodesAreSilencedWhileARunWorksOnThem(t *testing.T) {
	t.Parallel()
	m := newMonitoring(t)
	in := start(t, cluster.Config{Replicas: 2, Agents: 2,
		ReplicaYAML: fmt.Sprintf("notify: [{name: alerts, format: alertmanager, url_file: %q}]", m.dir+"/alertmanager.url")})
	targets, exit, err := in.Replictl(t.Context(), in.Cluster, "", "inventory", "--for", "prometheus", "--port", fmt.Sprint(testenv.FreePort(t)))
	if err != nil || exit != 0 {
		t.Fatalf("%v, exit %d: %s", err, exit, targets)
	}
	m.write(t, "nodes.json", targets)
	wait.Within(time.Minute).Until(in.T, "both nodes alert", func() bool { return m.alerts("active") == 2 })
	run := in.startRun("wide", 50*time.Second)
	wait.Within(time.Minute).Until(in.T, "both are silenced", func() bool { return m.alerts("suppressed") == 2 })
	in.killLeader()
	_, err = in.Client.Command(t.Context(), run.ID, record.Command{Verb: record.VerbCancel, Kill: true})
	in.Must(err)
	wait.Within(time.Minute).Until(in.T, "the run has ended", func() bool { return in.Run(run.ID).State == record.RunCancelled })
	wait.Within(time.Minute).Until(in.T, "its silences end soon", func() bool { return m.lasting() == 0 })
}
