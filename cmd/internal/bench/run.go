package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
)

// Config says what to measure.
type Config struct {
	Fleet   Fleet
	Store   string // URL of the primary store; defaults to SQLite in a temporary directory
	Version string
	Log     hclog.Logger
	// FanOuts is the number of measurements for each kind of bare fan-out, and must be at least 1. Half of the measurements are
	// taken after the run.
	FanOuts int
	// Pairs is the number of runs to measure, each preceded by a fan-out of one POST per node. If it is set, FanOuts is ignored.
	Pairs int
	// Ansible adds a comparison with Ansible, with the same command and one host per node.
	Ansible bool
	// Limits adds a second run, under every kind of limit.
	Limits bool
	// Measuring is an optional hook that is called before the measured run. The function that it returns is called after the run.
	// If Limits is set, the hook applies to the run that uses limits.
	Measuring func() (measured func())

	hooks  []config.Hook
	agents *agentclient.Client // shared by the control plane and the bare fan-out, so that both use the same connections
	plane  processes           // the control plane's processes, the leader first
}

// Result is what was measured.
type Result struct {
	Nodes int `json:"nodes"`
	// Clusters is the number of clusters. Each cluster has its own run, and the runs are concurrent.
	Clusters int `json:"clusters"`
	// FloorS is the median duration of a bare fan-out with one POST and one GET per node, measured before and after the run.
	// If Config.Pairs is set, FloorS equals FloorPostS, and all durations are medians over the pairs.
	FloorS float64 `json:"floor_s"`
	// FloorPostS is the median duration of a bare fan-out with only one POST per node. The agent responds when the action ends.
	FloorPostS float64 `json:"floor_post_s"`
	// RunS is the time from the first start request until the HTTP API reports that all runs are DONE.
	RunS float64 `json:"run_s"`
	// Ratio is RunS divided by FloorS. If Config.Pairs is set, it is the median of the ratios of the pairs.
	Ratio float64 `json:"ratio"`
	// ProcessorS is the CPU time that the control plane used during the run.
	ProcessorS float64 `json:"processor_s"`
	// Starts is how many actions the agents started for the run.
	Starts int `json:"starts"`
	// RSSMB is the control plane's peak memory usage up to the end of the run, in MiB.
	RSSMB int `json:"rss_mb"`
	// NodeKiB is the growth of the control plane's memory since startup, in KiB per node.
	NodeKiB float64 `json:"node_kib"`
	// Pairs holds the times of each run and its fan-out, if Config.Pairs is set.
	Pairs []Pair `json:"pairs,omitempty"`
	// Ansible holds Ansible's times, if Config.Ansible is set.
	Ansible *Ansible `json:"ansible,omitempty"`
	// Limits holds the results of the second run, if Config.Limits is set.
	Limits *Limits `json:"limits,omitempty"`
	// Replicas is set if the replicas ran as separate processes.
	Replicas *Replicas `json:"replicas,omitempty"`
}

// Pair holds the times of one run and of the bare fan-out that preceded it.
type Pair struct {
	RunS       float64 `json:"run_s"`
	FloorS     float64 `json:"floor_s"`
	ProcessorS float64 `json:"processor_s"`
}

const (
	// awaitTimeout is the longest time to wait for the control plane.
	awaitTimeout = 20 * time.Minute
	// actionTimeout bounds one action of the bare fan-out.
	actionTimeout = time.Minute
	// pollInterval is the shortest interval between checks for the end of a run. Each check costs CPU time, so the interval
	// grows to 1/pollShare of the elapsed time.
	pollInterval = 10 * time.Millisecond
	pollShare    = 100
	// progressEvery is how often a long wait is logged.
	progressEvery = 15 * time.Second
	// postWait is how long an agent may delay its response in the POST-only fan-out. The controller uses the same value.
	postWait = 20 * time.Millisecond
	// startsAtOnce is how many runs are requested at a time.
	startsAtOnce = 16
	// warmUpNodes is the size of the warm-up run, which opens connections and grows files before the measurement.
	warmUpNodes = 512
)

// playbookText is the format string for a one-stage playbook. Its arguments are the name, the action and extra stage keys.
const playbookText = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: %s}
spec:
  stages:
    - name: all
      steps:
        - {name: act, action: %s}
%s`

const plainBatch = `      batch: "100%"
      health: none
`

// Run starts a control plane in this process on the fleet's etcd, and measures one run over all nodes.
func Run(ctx context.Context, c Config) (result Result, err error) {
	initial, err := memoryOf(os.Getpid(), "VmHWM")
	if err != nil {
		return Result{}, err
	}
	err = c.withControlPlane(ctx, func(api *client.Client) (err error) {
		result, err = c.measure(ctx, api, initial)
		return err
	})
	return result, err
}

// withControlPlane runs a control plane in this process, on the fleet's etcd, until measure() returns.
func (c *Config) withControlPlane(ctx context.Context, measure func(*client.Client) error) (err error) {
	c.plane = processes{os.Getpid()}
	dir, err := os.MkdirTemp("", "replibench-")
	if err != nil {
		return fmt.Errorf("make a directory for the store: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if c.Store == "" {
		c.Store = "sqlite://" + filepath.Join(dir, "core.db")
	}
	core := config.Core{
		Name:       "bench",
		API:        config.API{Listen: "127.0.0.1:0"},
		Etcd:       config.Etcd{Endpoints: c.Fleet.Endpoints, Prefix: c.Fleet.Prefix, LeaseTTL: 10 * time.Second},
		Store:      config.Store{URL: c.Store, Database: "replibench_" + uuid.NewString()[:8]},
		Notify:     c.hooks,
		Runs:       config.Runs{FinishedTTL: time.Hour},
		Membership: config.Membership{Grace: 30 * time.Second, ForgetAfter: 72 * time.Hour},
	}
	if files := c.Fleet.Certificates; files != nil {
		// TLS is optional here, because the benchmark has no token to log in with.
		core.TLS = config.TLS{CertFile: files.CertFile, KeyFile: files.KeyFile, CAFile: files.CAFile, Mode: config.TLSOptional}
	}
	credentials, err := replica.NewCredentials(core, c.Log)
	if err != nil {
		return err
	}
	// The dial timeout is long, because the agents and the control plane compete for the same processors.
	c.agents = agentclient.New(agentclient.Config{TLS: credentials.Peers, DialTimeout: actionTimeout})
	defer c.agents.Close()
	serving, ended := make(chan string, 1), make(chan error, 1)
	replicaCtx, stop := context.WithCancel(ctx)
	go func() {
		ended <- replica.New(replica.Config{Core: core, Credentials: credentials, Agents: c.agents, Version: c.Version, Log: c.Log,
			Serving: func(url string) { serving <- url }}).Run(replicaCtx)
	}()
	defer func() {
		stop()
		if ended != nil {
			err = errors.Join(err, <-ended)
		}
	}()
	select {
	case url := <-serving:
		api, err := client.New(client.Config{Servers: []string{url}, Version: c.Version})
		if err != nil {
			return err
		}
		return measure(api)
	case err := <-ended:
		ended = nil
		return err
	}
}

// awaitKnown waits until the control plane has a leader that knows all nodes of the fleet.
func (f Fleet) awaitKnown(ctx context.Context, api *client.Client, log hclog.Logger) error {
	shown := time.Now()
	every := 50*time.Millisecond + time.Duration(f.Nodes)*40*time.Microsecond // poll less often in a large fleet, because each poll counts all nodes
	return await(ctx, every, "the control plane to know all nodes", func(ctx context.Context) (bool, error) {
		clusters, err := api.Clusters(ctx)
		present := 0
		for _, cluster := range clusters {
			present += cluster.Present
		}
		if present < f.Nodes {
			if time.Since(shown) > progressEvery {
				shown = time.Now()
				log.Info("nodes register", "known", present, "of", f.Nodes)
			}
			return false, err
		}
		_, leaderErr := api.Leader(ctx)
		return leaderErr == nil, nil
	})
}

// count asks the fleet how many actions it has started.
func (f Fleet) count(ctx context.Context) (starts Starts, err error) {
	if f.parts == nil {
		return f.countAt(ctx, f.URL)
	}
	for _, url := range f.parts {
		part, err := f.countAt(ctx, url)
		if err != nil {
			return starts, err
		}
		starts.Starts, starts.Distinct, starts.Asked = starts.Starts+part.Starts, starts.Distinct+part.Distinct, starts.Asked+part.Asked
	}
	return starts, nil
}

func (f Fleet) countAt(ctx context.Context, url string) (starts Starts, err error) {
	client := transport.ClientConfig{NewConnections: true}
	if files := f.Certificates; files != nil {
		client.TLS, err = transport.NewCredentials(transport.TLSFiles{CertFile: files.CertFile, KeyFile: files.KeyFile, CAFile: files.CAFile,
			Self: func(transport.Peer) error { return nil }}, nil)
		if err != nil {
			return starts, err
		}
		ctx = transport.ExpectNode(ctx, f.agent(0).Cluster, nodeID(0)) // one server serves all nodes, so any node will do
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/starts", nil)
	if err != nil {
		return starts, err
	}
	response, err := transport.NewClient(client).Do(request)
	if err != nil {
		return starts, fmt.Errorf("ask the fleet how many actions it started: %w", err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&starts); err != nil {
		return starts, fmt.Errorf("ask the fleet how many actions it started: %w", err)
	}
	return starts, nil
}

// await calls check until it returns true or an error.
func await(ctx context.Context, every time.Duration, what string, check func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	for {
		if done, err := check(ctx); done || err != nil {
			return err
		}
		if !retry.Sleep(ctx, every) {
			return fmt.Errorf("wait for %s: %w", what, context.Cause(ctx))
		}
	}
}
