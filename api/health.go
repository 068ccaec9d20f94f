package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/election"
)

func (s *server) registerHealth() {
	register(s, huma.Operation{OperationID: "leader", Method: http.MethodGet, Path: "/leader",
		Summary: "Get the replica that leads"}, somewhere[struct{}](access.Known), s.leader)
	register(s, huma.Operation{OperationID: "list-replicas", Method: http.MethodGet, Path: "/replicas",
		Summary: "List the running replicas, the leader first"}, somewhere[struct{}](access.Known), s.replicas)
	huma.Register(s.api, huma.Operation{OperationID: "healthz", Method: http.MethodGet, Path: "/healthz",
		Summary: "Check that this replica is alive"}, s.healthz)
	huma.Register(s.api, huma.Operation{OperationID: "readyz", Method: http.MethodGet, Path: "/readyz",
		Summary: "Check that this replica is ready, or why it is not"}, s.readyz)
}

func (s *server) leader(ctx context.Context, _ *struct{}) (*oneOutput[election.Leader], error) {
	leader, known := s.Leader()
	if !known || s.Instance != "" && leader.Instance == s.Instance && s.controller() == nil { // without etcd, it never sees its own key go
		return nil, s.noLeader(ctx)
	}
	return &oneOutput[election.Leader]{Body: leader}, nil
}

func (s *server) replicas(context.Context, *struct{}) (*listOutput[election.Leader], error) {
	all := []election.Leader{}
	if s.Replicas != nil {
		all = append(all, s.Replicas()...)
	}
	return list(all, "", nil)
}

// Health is the state of a replica that is alive.
type Health struct {
	Alive    bool   `json:"alive"`
	Ready    bool   `json:"ready,omitempty"`
	Name     string `json:"name"`
	Instance string `json:"instance,omitempty"`
	Version  string `json:"version,omitempty"`
	Leading  bool   `json:"leading"`
}

func (s *server) health() Health {
	return Health{Alive: true, Name: s.Name, Instance: s.Instance, Version: s.Version, Leading: s.controller() != nil}
}

func (s *server) healthz(context.Context, *struct{}) (*oneOutput[Health], error) {
	return &oneOutput[Health]{Body: s.health()}, nil
}

func (s *server) readyz(ctx context.Context, _ *struct{}) (*oneOutput[Health], error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if s.NotReady != nil {
		if reasons := s.NotReady(ctx); len(reasons) > 0 {
			return nil, fail(http.StatusServiceUnavailable, codeNotReady, "this replica is not ready: "+strings.Join(reasons, "; "))
		}
	}
	health := s.health()
	health.Ready = true
	return &oneOutput[Health]{Body: health}, nil
}
