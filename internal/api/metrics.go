package api

import (
	"net/http"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
)

// metrics serves the metrics. They name all clusters and playbooks, so the caller must be allowed to read all of them.
func (s *server) metrics(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	if err := s.rights.Allow(ctx, access.Read, access.Target{Cluster: record.AllClusters, Playbook: "*"}); err != nil {
		failure := problem.Of(ctx, err, s.Log)
		s.gate.RecordRefusal(ctx, "metrics", record.AuditTarget{}, record.AuditDenied, failure)
		failure.Write(w)
		return
	}
	s.Metrics.ServeHTTP(w, r)
}
