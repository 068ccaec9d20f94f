package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/checkup"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxCheckups limits the number of concurrent checkups, because each checkup reads all nodes.
	maxCheckups = 2
	// checkupTimeout limits the duration of a checkup. A checkup that times out returns its findings so far.
	checkupTimeout = 25 * time.Second

	replicaStatePath = "/checkup/replica"
)

// checkupRoutes examine the installation.
type checkupRoutes struct {
	*Config
	leader   *leadership
	examiner checkup.Examiner
	slots    limit.Slots
}

func (s *server) registerCheckup(shared backend) {
	r := &checkupRoutes{Config: &s.Config, leader: s.leader, slots: make(limit.Slots, maxCheckups),
		examiner: checkup.Examiner{Store: s.Store, StoreKind: s.StoreKind, Rights: s.rights, Clusters: s.clusters, Etcd: s.Etcd,
			EtcdVoters: s.EtcdVoters, StoreVoters: s.StoreVoters, StoreFCV: s.StoreFCV}}
	register(s, huma.Operation{OperationID: "checkup", Method: http.MethodGet, Path: "/checkup", Metadata: map[string]any{ownTimeout: checkupTimeout},
		Summary: "Check the installation, as replictl doctor does"}, somewhere[struct{}](access.Read),
		func(ctx context.Context, _ *struct{}) (*oneOutput[record.Checkup], error) {
			return r.checkup(ctx, &r.examiner, "")
		})
	register(s, huma.Operation{OperationID: "checkup-cluster", Method: http.MethodGet, Path: "/clusters/{id}/checkup", Metadata: map[string]any{ownTimeout: checkupTimeout},
		Summary: "Check the control plane and one cluster"}, onKnown(access.Read, (*clusterInput).target),
		func(ctx context.Context, in *clusterInput) (*oneOutput[record.Checkup], error) {
			out, err := r.checkup(ctx, &r.examiner, in.Cluster)
			if err == nil && out.Body.Fleet != nil && out.Body.Fleet.Nodes == 0 {
				err = shared.checkHasNodes(ctx, in.Cluster)
			}
			return out, err
		})
	register(s, huma.Operation{OperationID: "checkup-replica", Method: http.MethodGet, Path: replicaStatePath, Metadata: map[string]any{ownTimeout: limit.ReadTimeout},
		Summary: "Get this replicore process's part of a checkup"}, somewhere[struct{}](access.Read),
		func(ctx context.Context, _ *struct{}) (*oneOutput[record.ReplicaState], error) {
			state := r.state(ctx)
			if auth.CallerOf(ctx).Kind != record.CallerAnonymous { // a digest would let a viewer test guesses of a hook's secrets
				state.Hooks = nil
			}
			return &oneOutput[record.ReplicaState]{Body: state}, nil
		})
	r.registerPlaneFindings(s)
	if s.OfferRedundancy != nil {
		s.OfferRedundancy(func(ctx context.Context) *record.Redundancy { return r.examiner.Redundancy(ctx, r.replicas()) })
	}
}

func (r *checkupRoutes) checkup(ctx context.Context, examiner *checkup.Examiner, cluster string) (*oneOutput[record.Checkup], error) {
	waiting, cancel := context.WithTimeout(ctx, limit.ReadTimeout)
	defer cancel()
	if !r.slots.Take(waiting) {
		return nil, problem.ErrBusy
	}
	defer r.slots.Leave()
	leader, _ := r.leader.known()
	return &oneOutput[record.Checkup]{Body: text.ForCheckup(examiner.Examine(ctx, r.replicas(), leader.Name, cluster))}, nil
}

// replicas returns all replicas, this one first.
func (r *checkupRoutes) replicas() []checkup.Replica {
	replicas := []checkup.Replica{{Name: r.Name, Ask: func(ctx context.Context) (record.ReplicaState, error) { return r.state(ctx), nil }}}
	if r.Replicas != nil {
		for _, other := range r.Replicas() {
			if other.Instance == r.Instance {
				replicas[0].URL = other.Advertise
			} else if other.Name != "" {
				replicas = append(replicas, checkup.Replica{Name: other.Name, Version: other.Version, URL: other.Advertise,
					Ask: func(ctx context.Context) (record.ReplicaState, error) { return r.ask(ctx, other) }})
			}
		}
	}
	return replicas
}

// state returns what this replica knows about itself.
func (r *checkupRoutes) state(ctx context.Context) record.ReplicaState {
	state := record.ReplicaState{Name: r.Name, Version: r.Version, Platform: runtime.GOOS + "/" + runtime.GOARCH}
	for _, reason := range slices.DeleteFunc(r.notReady(ctx), func(reason string) bool { return reason == NoLeaderKnown }) {
		state.NotReady = append(state.NotReady, record.WithoutLogins(reason))
	}
	if r.Certificates != nil {
		var err error
		if state.Certificates, err = r.Certificates(); err != nil {
			state.AuthorityError = err.Error()
		}
	}
	if r.Mongod != nil {
		var err error
		if state.MongodVersion, err = r.Mongod(ctx); err != nil {
			state.MongodError = err.Error()
		}
	}
	if r.Hooks != nil {
		state.Hooks = r.Hooks()
	}
	if r.Disks != nil {
		state.Disks = r.Disks()
	}
	if r.StoreRestarts != nil {
		state.StoreRestarts = r.StoreRestarts()
	}
	state.TS = record.Now()
	return state
}

// ask requests the state of another replica. A replica that is too old is not asked, and counts as not ready.
func (r *checkupRoutes) ask(ctx context.Context, other election.Leader) (state record.ReplicaState, err error) {
	if version.TooOld(other.Release, other.Version) {
		return record.ReplicaState{Name: other.Name, Version: other.Version, NotReady: []string{"it is too old to run beside this version: upgrade it"}}, nil
	}
	err = askReplica(ctx, r.leader.client, r.Name, other.Advertise, replicaStatePath, &state)
	if err == nil && state.Name != other.Name {
		err = fmt.Errorf("replicore process %s answers at its address, %s", state.Name, other.Advertise)
	}
	return state, err
}

// AskLeader asks the replica at a URL who leads. The client has the certificate of the replica called name.
func AskLeader(ctx context.Context, client *http.Client, name, server string) (leader election.Leader, err error) {
	err = askReplica(ctx, client, name, server, "/leader", &leader)
	return leader, err
}

// askReplica reads a route of another replica. It sends the request as the replica called name, because a replica may read everything.
func askReplica(ctx context.Context, client *http.Client, name, server, path string, into any) error {
	request, err := http.NewRequestWithContext(transport.ExpectController(ctx), http.MethodGet, strings.TrimSuffix(server, "/")+"/api/v1"+path, nil)
	if err != nil {
		return err
	}
	auth.PassOn(request.Header, record.Caller{Name: name, Kind: record.CallerAnonymous}, name)
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }()
	content, err := transport.ReadAll(answer.Body, 64<<10)
	switch {
	case err != nil:
		return err
	case answer.StatusCode != http.StatusOK:
		return fmt.Errorf("%s answers %s", server, answer.Status)
	}
	return json.Unmarshal(content, into)
}

// ShownCertificates returns the function for controller.Config.ShownCertificate, given the credentials of this replica's server.
func ShownCertificates(tls *transport.Credentials) func(*record.Node) *record.Certificate {
	return func(n *record.Node) *record.Certificate { return checkup.ShownCertificate(n, tls) }
}
