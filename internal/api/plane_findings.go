package api

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Every open web page polls the findings of the control plane. So their checkup reads no nodes, and all callers share two checkups: one
// for those who may read everything, and one for all others.

// planeFindingsLife is how long a replica reuses such a checkup.
const planeFindingsLife = 30 * time.Second

// planeFindings are the findings of a checkup that are not about a cluster.
type planeFindings struct {
	TS       time.Time       `json:"ts" doc:"When the checkup began."`
	Findings record.Findings `json:"findings" doc:"The most severe first."`

	ended time.Time
}

func (r *checkupRoutes) registerPlaneFindings(s *server) {
	examiner := r.examiner
	examiner.Store = withoutNodes{examiner.Store}
	examineAs := func(caller record.CallerKind) *sharedCheckup {
		return &sharedCheckup{examining: make(limit.Slots, 1), examine: func(ctx context.Context) (*oneOutput[record.Checkup], error) {
			return r.checkup(auth.WithCaller(ctx, record.Caller{Kind: caller}), &examiner, "")
		}}
	}
	// An anonymous caller has all rights, and a user without a name has none.
	whole, limited := examineAs(record.CallerAnonymous), examineAs(record.CallerUser)
	register(s, huma.Operation{OperationID: "checkup-control-plane", Method: http.MethodGet, Path: "/checkup/control-plane",
		Metadata: map[string]any{ownTimeout: checkupTimeout}, Summary: "Get the findings of a checkup that are not about a cluster",
		Description: "The answer can be 30 seconds old. Only a caller who may read all clusters and playbooks gets the findings about schedules."},
		somewhere[struct{}](access.Read), func(ctx context.Context, _ *struct{}) (*oneOutput[*planeFindings], error) {
			shared := limited
			if s.rights.SeesAll(ctx) {
				shared = whole
			}
			found, err := shared.findings(ctx)
			return &oneOutput[*planeFindings]{Body: found}, err
		})
}

// withoutNodes is a store in which a checkup finds no clusters.
type withoutNodes struct{ store.Store }

func (withoutNodes) Nodes(context.Context, string, store.Page) ([]record.Node, string, error) {
	return nil, "", nil
}

// sharedCheckup caches the findings for callers with equal rights.
type sharedCheckup struct {
	examine   func(context.Context) (*oneOutput[record.Checkup], error)
	examining limit.Slots
	last      atomic.Pointer[planeFindings]
}

// findings returns the cached findings, which callers must not change. When they expire, one caller makes a new checkup. That can take
// seconds, so the others get the expired findings meanwhile, unless those are much older.
func (c *sharedCheckup) findings(ctx context.Context) (*planeFindings, error) {
	if last := c.younger(planeFindingsLife); last != nil {
		return last, nil
	}
	if !c.examining.TryTake() {
		if last := c.younger(2 * planeFindingsLife); last != nil {
			return last, nil
		}
		if !c.examining.Take(ctx) {
			return nil, ctx.Err()
		}
	}
	defer c.examining.Leave()
	if last := c.younger(planeFindingsLife); last != nil {
		return last, nil
	}
	// A checkup that ends with its caller would report an unreachable store to everybody.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkupTimeout)
	defer cancel()
	made, err := c.examine(ctx)
	if err != nil {
		return nil, err
	}
	found := &planeFindings{TS: made.Body.TS, Findings: made.Body.Findings, ended: time.Now()}
	c.last.Store(found)
	return found, nil
}

// younger returns the cached findings, or nil if they have reached the given age.
func (c *sharedCheckup) younger(age time.Duration) *planeFindings {
	if last := c.last.Load(); last != nil && time.Since(last.ended) < age {
		return last
	}
	return nil
}
