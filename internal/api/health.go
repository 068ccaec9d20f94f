package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func (s *server) registerHealth() {
	register(s, huma.Operation{OperationID: "leader", Method: http.MethodGet, Path: "/leader",
		Summary: "Get the current leader"}, somewhere[struct{}](access.Known), s.getLeader)
	register(s, huma.Operation{OperationID: "list-replicas", Method: http.MethodGet, Path: "/replicas",
		Summary: "List the running replicore processes, the leader first"}, somewhere[struct{}](access.Known), s.replicas)
	register(s, huma.Operation{OperationID: "status", Method: http.MethodGet, Path: "/status",
		Summary: "Get the current leader, and whether this replicore process can reach the primary store"}, somewhere[struct{}](access.Known), s.status)
	huma.Register(s.api, huma.Operation{OperationID: "healthz", Method: http.MethodGet, Path: "/healthz",
		Summary: "Check that this replicore process is alive"}, s.healthz)
	huma.Register(s.api, huma.Operation{OperationID: "readyz", Method: http.MethodGet, Path: "/readyz",
		Summary: "Check that this replicore process is ready. A failure lists the reasons"}, s.readyz)
}

func (s *server) getLeader(ctx context.Context, _ *struct{}) (*oneOutput[election.Leader], error) {
	leader, known := s.leader.known()
	if !known {
		return nil, s.leader.noLeader(ctx)
	}
	return &oneOutput[election.Leader]{Body: leader}, nil
}

// known returns the current leader, if there is one.
func (l *leadership) known() (election.Leader, bool) {
	leader, known := l.Leader()
	// A leader that is cut off from etcd never sees its own key expire, so also check that this replica still has a controller.
	if !known || l.Instance != "" && leader.Instance == l.Instance && l.controller() == nil {
		return election.Leader{}, false
	}
	return leader, true
}

func (s *server) replicas(context.Context, *struct{}) (*listOutput[election.Leader], error) {
	all := []election.Leader{}
	if s.Replicas != nil {
		all = append(all, s.Replicas()...)
	}
	return list(all, "", nil)
}

// Health is the response of /healthz and /readyz.
type Health struct {
	Alive    bool   `json:"alive"`
	Ready    bool   `json:"ready,omitempty"`
	Name     string `json:"name"`
	Instance string `json:"instance,omitempty"`
	Version  string `json:"version,omitempty"`
	Leading  bool   `json:"leading"`
}

func (s *server) health() Health {
	return Health{Alive: true, Name: s.Name, Instance: s.Instance, Version: s.Version, Leading: s.leader.controller() != nil}
}

func (s *server) healthz(context.Context, *struct{}) (*oneOutput[Health], error) {
	return &oneOutput[Health]{Body: s.health()}, nil
}

func (s *server) readyz(ctx context.Context, _ *struct{}) (*oneOutput[Health], error) {
	if reasons := s.notReady(ctx); len(reasons) > 0 {
		return nil, problem.New(http.StatusServiceUnavailable, problem.CodeNotReady, "this replicore process is not ready: "+strings.Join(reasons, "; "))
	}
	health := s.health()
	health.Ready = true
	return &oneOutput[Health]{Body: health}, nil
}

// NoLeaderKnown is the reason that Config.NotReady returns if no leader is known. The error no_leader omits this reason as
// redundant.
const NoLeaderKnown = "the leader: none is known"

type status struct {
	Replica string           `json:"replica"`
	Version string           `json:"version"`
	Leader  *election.Leader `json:"leader,omitempty" doc:"Absent while there is no leader."`
	// StoreUnavailable is nil while the primary store is available.
	StoreUnavailable *storeUnavailable `json:"store_unavailable,omitempty" doc:"Present only while this replicore process cannot reach the primary store."`
	TS               time.Time         `json:"ts"`
}

type storeUnavailable struct {
	Since  time.Time `json:"since"`
	Reason string    `json:"reason,omitempty"`
}

func (s *server) status(context.Context, *struct{}) (*oneOutput[status], error) {
	now := status{Replica: s.Name, Version: s.Version, TS: record.Now()}
	if leader, known := s.Leader(); known {
		now.Leader = &leader
	}
	if wait := s.runs.StoreWait(); wait != nil {
		reason, _ := wait.Data["error"].(string)
		now.StoreUnavailable = &storeUnavailable{Since: wait.Since, Reason: text.Shorten(reason)}
	}
	return &oneOutput[status]{Body: now}, nil
}

// notReady returns the reasons why this replica is not ready.
func (c *Config) notReady(ctx context.Context) []string {
	if c.NotReady == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit.ReadTimeout)
	defer cancel()
	return c.NotReady(ctx)
}
