package api

import (
	"context"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerAudit() {
	register(s, huma.Operation{OperationID: "list-audit", Method: http.MethodGet, Path: "/audit",
		Summary: "List the audit log, newest first: who requested what, and the result"},
		onKnown(access.Audit, func(in *auditInput) access.Target { return access.Target{Cluster: in.Cluster} }), s.audit)
}

type auditInput struct {
	Caller    string             `query:"caller" doc:"The name of the caller, or of the user on whose behalf the request was made. A name as lists show it, such as ci (token), selects only that caller."`
	Operation string             `query:"operation" doc:"The operationId, such as start-run. Any other text selects the operations that contain it."`
	Cluster   string             `query:"cluster"`
	Run       string             `query:"run" doc:"The id of a run."`
	Result    record.AuditResult `query:"result" enum:"done,rejected,denied"`
	Since     time.Time          `query:"since" doc:"Only entries at this time and later."`
	Until     time.Time          `query:"until" doc:"Only entries before this time."`
	PageInput
}

// callerLabel matches a record.Caller.Label that is more than a name.
var callerLabel = regexp.MustCompile(`^(.+) \((token|node|controller|campaign|by .+)\)$`)

func (s *server) audit(ctx context.Context, in *auditInput) (*listOutput[record.AuditEntry], error) {
	if err := checkTexts("query.operation", in.Operation); err != nil {
		return nil, err
	}
	filter := store.AuditFilter{Caller: in.Caller, Cluster: in.Cluster, RunID: in.Run, Result: in.Result, Since: in.Since, Until: in.Until}
	if s.operations[in.Operation] || in.Operation == auth.OperationLogin {
		filter.Operation = in.Operation
	} else {
		filter.OperationPart = strings.ToLower(in.Operation)
	}
	var keep func(*record.AuditEntry) bool
	if label := callerLabel.FindStringSubmatch(in.Caller); label != nil {
		filter.Caller = label[1]
		if label[2] == string(record.CallerCampaign) { // the stored name also has the campaign's run
			filter.Caller = ""
		}
		keep = func(e *record.AuditEntry) bool { return e.Caller.Label() == in.Caller }
	}
	return list(view.ReadPage(in.page(), keep, func(page store.Page) ([]record.AuditEntry, string, error) {
		return s.Store.AuditEntries(ctx, filter, page)
	}))
}
