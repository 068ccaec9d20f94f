//go:build integration

package api_test

import (
	"encoding/json"
	"net/http/httptest"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/store/sqlite"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func BenchmarkFleetHistoryOnSQLite(b *testing.B) {
	benchmarkFleetHistory(b, must(sqlite.Open(b.Context(), sqlite.Config{Config: store.Config{URL: "sqlite://" + filepath.Join(b.TempDir(), "core.db")}})))
}

func BenchmarkFleetHistoryOnMongoDB(b *testing.B) {
	benchmarkFleetHistory(b, must(mongo.Open(mongo.Config{Config: store.Config{URL: testenv.MongoSet(b, 1).URL, Database: "bench"}, Log: hclog.NewNullLogger()})))
}

// benchmarkFleetHistory asks about 1,000 clusters with a week of history. Each cluster has a failover a day, and one run. Every tenth has
// an error. Six hours ago, all clusters had a failover within a second.
func benchmarkFleetHistory(b *testing.B, db store.Store) {
	const day = 24 * time.Hour
	b.Cleanup(func() { _ = db.Close() })
	if err := db.Init(b.Context()); err != nil {
		b.Fatal(err)
	}
	must(db.BeginTerm(b.Context(), 0))
	clusters, now := clusterNames(1000), record.Now()
	f := newPastFleet(b, db, clusters...)
	for i, cluster := range clusters {
		share := time.Duration(i)
		for days := range time.Duration(7) {
			f.failover(cluster, now.Add(-15*time.Minute-days*day-share*day/1000))
		}
		f.failover(cluster, now.Add(-6*time.Hour-share*time.Millisecond))
		f.run(cluster, "restart", now.Add(-40*time.Minute-share*7*day/1000), record.RunDone)
		if i%10 == 0 {
			f.finds(cluster, record.ClusterFinding{Code: record.FindingBadStart, Severity: record.SeverityError, Nodes: []string{"db-3"}, Since: now})
		}
	}
	f.save()
	h := apitest.New(b).Replica("core-1", func(c *api.Config) { c.Store = db })
	for _, c := range [][2]string{
		{"findings", "/findings"},
		{"page", "/history/lines?since=24h&past=true"},
		{"replictl", "/history/lines?since=24h&limit=101"},
		{"week", "/history/lines?since=7d&limit=101"},
		{"after_a_zone_failure", "/history/lines?since=24h&until=5h45m&past=true"},
	} {
		b.Run(c[0], func(b *testing.B) {
			began, w := processorTime(), httptest.NewRecorder()
			for b.Loop() {
				w = httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequest("GET", "/api/v1"+c[1], nil))
			}
			b.ReportMetric(float64((processorTime()-began).Milliseconds())/float64(b.N), "cpu-ms/op")
			var page api.List[struct{}]
			if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || len(page.Items) == 0 {
				b.Fatal(w.Code, w.Body, err)
			}
			b.ReportMetric(float64(len(page.Items)), "items")
		})
	}
}

// processorTime returns the processor time of this process. It lacks that of MongoDB.
func processorTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // it fails only for bad arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
