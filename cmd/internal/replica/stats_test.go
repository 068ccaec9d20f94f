package replica

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

func TestOnlyUnexplainedFindingsReachTheAlertsAndShareASeries(t *testing.T) {
	findings := []record.ClusterFinding{
		{ID: "a", Code: record.FindingServerDown, Rank: record.RankWrites, Severity: record.SeverityError},
		{ID: "b", Code: record.FindingWritesDown, Rank: record.RankWrites, Severity: record.SeverityError, ExplainedBy: "a"},
		{ID: "c", Code: record.FindingServerDown, Rank: record.RankRedundancy, Severity: record.SeverityError, Shard: "1"},
		{ID: "d", Code: record.FindingServerDown, Rank: record.RankRedundancy, Severity: record.SeverityError, Shard: "2"},
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(statsCollector{func() (controller.Stats, bool) {
		return controller.Stats{Conditions: map[string]*record.Condition{"c": {Cluster: "c", Findings: findings}, "sound": {Cluster: "sound"}}}, true
	}})
	answer, got := httptest.NewRecorder(), ""
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(answer.Body.String()) {
		if series, found := strings.CutPrefix(line, "replicante_cluster_unexplained_findings"); found {
			got += series
		}
	}
	const want = `{cluster="c",code="server_down",rank="redundancy",severity="error"} 2
{cluster="c",code="server_down",rank="writes",severity="error"} 1
`
	if got != want {
		t.Errorf("want\n%sgot\n%s", want, got)
	}
}

func TestTheMetricsOfAnOperatorsOwnEtcdAreNotPassedOn(t *testing.T) {
	var core config.Core
	core.API.Advertise, core.Etcd.Endpoints = "https://127.0.0.1:16016", []string{"https://127.0.0.1:1"}
	core.Etcd.TLS.CertFile, core.Etcd.TLS.KeyFile = "/etc/etcd/client.crt", "/etc/etcd/client.key"
	answer := httptest.NewRecorder()
	withEtcdMetrics(nil, &core, nil).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics?of=etcd", nil))
	if answer.Code != http.StatusNotFound {
		t.Errorf("want 404; got %d: %s", answer.Code, answer.Body)
	}
}
