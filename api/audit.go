package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerAudit() {
	register(s, huma.Operation{OperationID: "list-audit", Method: http.MethodGet, Path: "/audit",
		Summary: "List the audit, newest first: who requested what, and the result"}, onKnown(access.Audit, func(in *auditInput) access.Target { return access.Target{Cluster: in.Cluster} }), s.audit)
}

type auditInput struct {
	Caller    string             `query:"caller" doc:"The name of the caller, or of the user on whose behalf it asked."`
	Operation string             `query:"operation" doc:"The operationId, such as start-run."`
	Cluster   string             `query:"cluster"`
	Run       string             `query:"run" doc:"The id of a run."`
	Result    record.AuditResult `query:"result" enum:"done,rejected,denied"`
	Since     time.Time          `query:"since" doc:"Only entries at this time and later."`
	Until     time.Time          `query:"until" doc:"Only entries before this time."`
	PageInput
}

func (s *server) audit(ctx context.Context, in *auditInput) (*listOutput[record.AuditEntry], error) {
	filter := store.AuditFilter{Caller: in.Caller, Operation: in.Operation, Cluster: in.Cluster, RunID: in.Run, Result: in.Result,
		Since: in.Since, Until: in.Until}
	return list(readPage(in.page(), nil, func(page store.Page) ([]record.AuditEntry, string, error) {
		return s.Store.AuditEntries(ctx, filter, page)
	}))
}
