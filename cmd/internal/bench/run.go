package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Config says what to measure.
type Config struct {
	Fleet   Fleet
	Store   string // URL of the primary store; "" takes SQLite in a temporary directory
	Version string
	Log     hclog.Logger
	// FanOuts is how many bare fan-outs of each kind are measured, half of them after the run; at least 1.
	FanOuts int
	// Ansible makes Ansible run the same command on as many hosts.
	Ansible bool
	// Limits adds a second run, under every kind of limit.
	Limits bool
	// Measuring, which may be nil, is called before the measured run. The function that it returns is called after the run. With Limits, that
	// run is the second one.
	Measuring func() (measured func())

	agents *agentclient.Client // shared by the control plane and the bare fan-out, so that both use the same connections
	plane  processes           // of the control plane, the leader first
}

// Result is what was measured.
type Result struct {
	Nodes int `json:"nodes"`
	// Clusters is how many clusters they are in, each with a run of its own at the same time.
	Clusters int `json:"clusters"`
	// FloorS is how long the bare fan-out of one POST and one GET per node takes: the median of several, before and after the run.
	FloorS float64 `json:"floor_s"`
	// FloorPostS is the same with one POST per node, whose answer the agent holds until the action has ended.
	FloorPostS float64 `json:"floor_post_s"`
	// RunS is how long the runs take, from the first request to the answer that the last one is DONE, both by HTTP.
	RunS float64 `json:"run_s"`
	// Ratio is RunS divided by FloorS.
	Ratio float64 `json:"ratio"`
	// ProcessorS is the processor time that the process of the control plane used meanwhile.
	ProcessorS float64 `json:"processor_s"`
	// Starts is how many actions the agents started for the run.
	Starts int `json:"starts"`
	// RSSMB is the peak memory of the control plane's process until the run was DONE, in MiB.
	RSSMB int `json:"rss_mb"`
	// NodeKiB is how much that memory has grown since the process started, per node, in KiB.
	NodeKiB float64 `json:"node_kib"`
	// Ansible has the times of Ansible, if they were asked for.
	Ansible *Ansible `json:"ansible,omitempty"`
	// Limits has the figures of the second run, if it was asked for.
	Limits *Limits `json:"limits,omitempty"`
	// Replicas is set if the control plane had processes of its own.
	Replicas *Replicas `json:"replicas,omitempty"`
}

const (
	// awaitTimeout bounds waiting for the control plane.
	awaitTimeout = 20 * time.Minute
	// actionTimeout bounds one action of the bare fan-out.
	actionTimeout = time.Minute
	// pollInterval is the least time between two checks for the end of a run. A long run is checked less often, by pollShare, because each
	// check costs processor time.
	pollInterval = 10 * time.Millisecond
	pollShare    = 100
	// postWait is how long an agent may hold its answer to a POST in the second kind of fan-out: as long as the controller lets it.
	postWait = 20 * time.Millisecond
	// startsAtOnce is how many runs are requested at a time.
	startsAtOnce = 16
	// warmUpNodes is how many nodes a first run acts on, so that connections exist and files have grown.
	warmUpNodes = 512
)

// playbookText is the format of a playbook with one stage. It takes the name, the action and further keys of the stage.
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
	c.plane = processes{os.Getpid()}
	initial, err := c.plane.memory("VmHWM")
	if err != nil {
		return Result{}, err
	}
	dir, err := os.MkdirTemp("", "replibench-")
	if err != nil {
		return Result{}, fmt.Errorf("make a directory for the store: %w", err)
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
		Runs:       config.Runs{FinishedTTL: time.Hour},
		Membership: config.Membership{Grace: 30 * time.Second, ForgetAfter: 72 * time.Hour},
	}
	if files := c.Fleet.Certificates; files != nil {
		core.TLS = config.TLS{CertFile: files.CertFile, KeyFile: files.KeyFile, CAFile: files.CAFile, Mode: config.TLSOptional} // we have no token
	}
	credentials, err := replica.NewCredentials(core, c.Log)
	if err != nil {
		return Result{}, err
	}
	c.agents = agentclient.New(agentclient.Config{TLS: credentials.Peers, DialTimeout: actionTimeout}) // agents and control plane share the processors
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
			return Result{}, err
		}
		return c.measure(ctx, api, initial)
	case err := <-ended:
		ended = nil
		return Result{}, err
	}
}

// measure measures a control plane. Initial is its memory at its start, in KiB.
func (c Config) measure(ctx context.Context, api *client.Client, initial int) (Result, error) {
	if err := c.Fleet.awaitKnown(ctx, api); err != nil {
		return Result{}, err
	}
	warmUp := plainBatch
	if c.Fleet.Clusters == 1 {
		warmUp += fmt.Sprintf("      targets: 'node.id <= %q'\n", nodeID(warmUpNodes-1))
	}
	if _, err := c.run(ctx, api, "warm-up", warmUp); err != nil {
		return Result{}, err
	}
	if err := new(floors).measure(ctx, c, 1); err != nil { // its warm-up
		return Result{}, err
	}
	var floors floors
	if err := floors.measure(ctx, c, c.FanOuts-c.FanOuts/2); err != nil {
		return Result{}, err
	}
	if err := c.awaitIdle(ctx); err != nil {
		return Result{}, err
	}
	before, err := c.Fleet.count(ctx)
	if err != nil {
		return Result{}, err
	}
	plain, err := c.profiled(!c.Limits, func() (spent, error) { return c.run(ctx, api, "measured", plainBatch) })
	if err != nil {
		return Result{}, err
	}
	rss, err := c.plane.memory("VmHWM")
	if err != nil {
		return Result{}, err
	}
	after, err := c.Fleet.count(ctx)
	if err != nil {
		return Result{}, err
	}
	if err := c.awaitIdle(ctx); err != nil { // the records of the run are still being stamped
		return Result{}, err
	}
	if err := floors.measure(ctx, c, c.FanOuts/2); err != nil {
		return Result{}, err
	}
	starts := after.Starts - before.Starts
	if distinct := after.Distinct - before.Distinct; starts != c.Fleet.Nodes || distinct != starts {
		return Result{}, fmt.Errorf("the agents started %d actions, %d of them different, for a run over %d nodes", starts, distinct, c.Fleet.Nodes)
	}
	var limits *Limits
	if c.Limits {
		if limits, err = c.measureLimits(ctx, api, plain); err != nil {
			return Result{}, err
		}
	}
	var ansible *Ansible
	if c.Ansible {
		if ansible, err = measureAnsible(ctx, c.Fleet); err != nil {
			return Result{}, err
		}
	}
	floor := median(floors.postAndGet)
	return Result{
		Ansible: ansible,
		Limits:  limits,
		Nodes:   c.Fleet.Nodes, Clusters: c.Fleet.Clusters, FloorS: floor.Seconds(), FloorPostS: median(floors.post).Seconds(),
		RunS: plain.time.Seconds(), Ratio: plain.time.Seconds() / floor.Seconds(),
		ProcessorS: plain.processor.Seconds(), Starts: starts, RSSMB: rss >> 10, NodeKiB: float64(rss-initial) / float64(c.Fleet.Nodes),
	}, nil
}

// awaitKnown waits until the control plane has a leader that knows all nodes of the fleet.
func (f Fleet) awaitKnown(ctx context.Context, api *client.Client) error {
	every := 50*time.Millisecond + time.Duration(f.Nodes)*40*time.Microsecond // the store counts all nodes each time
	return await(ctx, every, "the control plane to know all nodes", func(ctx context.Context) (bool, error) {
		clusters, err := api.Clusters(ctx)
		present := 0
		for _, cluster := range clusters {
			present += cluster.Present
		}
		if present < f.Nodes {
			return false, err
		}
		_, leaderErr := api.Leader(ctx)
		return leaderErr == nil, nil
	})
}

// spent is what something took.
type spent struct{ time, processor time.Duration }

// profiled calls do. If measured is true, it calls Measuring around it.
func (c Config) profiled(measured bool, do func() (spent, error)) (spent, error) {
	if measured && c.Measuring != nil {
		defer c.Measuring()()
	}
	return do()
}

// run runs a playbook in all clusters at the same time, and returns what that took. Keys are added to its stage.
func (c Config) run(ctx context.Context, api *client.Client, name, keys string) (spent, error) {
	text := fmt.Sprintf(playbookText, name, c.Fleet.action(), keys)
	if _, err := api.Apply(ctx, []client.File{{Name: name, Data: []byte(text)}}); err != nil {
		return spent{}, fmt.Errorf("apply playbook %s: %w", name, err)
	}
	begin, used := time.Now(), c.plane.processorTime()
	runs := make([]record.Run, c.Fleet.Clusters)
	starting, startCtx := errgroup.WithContext(ctx)
	starting.SetLimit(startsAtOnce)
	for i := range runs {
		starting.Go(func() (err error) {
			runs[i], err = api.Start(startCtx, record.RunRequest{Playbook: name, Cluster: c.Fleet.agent(i).Cluster})
			return err
		})
	}
	if err := starting.Wait(); err != nil {
		return spent{}, fmt.Errorf("start a run: %w", err)
	}
	polled, ended := begin, 0
	err := await(ctx, pollInterval, "the runs to end", func(ctx context.Context) (_ bool, err error) {
		if time.Since(polled) < time.Since(begin)/pollShare {
			return false, nil
		}
		polled = time.Now()
		for ; ended < len(runs); ended++ {
			runs[ended], err = api.Run(ctx, runs[ended].ID)
			if err != nil || !runs[ended].State.Final() {
				return false, err
			}
			if run := runs[ended]; run.State != record.RunDone {
				return false, fmt.Errorf("run %s ended %s: %+v", run.ID, run.State, run.Error)
			}
		}
		return true, nil
	})
	took := spent{time.Since(begin), c.plane.processorTime() - used}
	c.Log.Info("run", "playbook", name, "runs", len(runs), "took", took.time, "processor", took.processor)
	return took, err
}

// floors are how long bare fan-outs took.
type floors struct{ postAndGet, post []time.Duration }

// measure adds n fan-outs of each kind, in turn.
func (f *floors) measure(ctx context.Context, c Config, n int) error {
	for range n {
		for _, kind := range []struct {
			wait time.Duration
			took *[]time.Duration
		}{{0, &f.postAndGet}, {postWait, &f.post}} {
			used := c.plane.processorTime()
			took, err := fanOut(ctx, c.Fleet, controller.Concurrency, func(ctx context.Context, agent wire.Agent) error {
				return act(ctx, c.agents, c.Fleet.action(), agent, kind.wait)
			})
			if err != nil {
				return err
			}
			*kind.took = append(*kind.took, took)
			c.Log.Info("bare fan-out", "wait", kind.wait, "took", took, "processor", c.plane.processorTime()-used)
		}
	}
	return nil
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
		ctx = transport.ExpectNode(ctx, f.agent(0).Cluster, nodeID(0)) // one server has them all
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/starts", nil)
	if err != nil {
		return starts, err
	}
	response, err := transport.NewClient(client).Do(request)
	if err != nil {
		return starts, fmt.Errorf("ask the fleet for its starts: %w", err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&starts); err != nil {
		return starts, fmt.Errorf("ask the fleet for its starts: %w", err)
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

// awaitIdle waits until the control plane uses hardly any processor time: no more than it takes to answer the pings of its agents.
func (c Config) awaitIdle(ctx context.Context) error {
	used, first := c.plane.processorTime(), true
	idle := 20*time.Millisecond + time.Duration(c.Fleet.Nodes*len(c.Fleet.parts))*time.Microsecond/2
	return await(ctx, 200*time.Millisecond, "the control plane to be idle", func(context.Context) (bool, error) {
		before := used
		used = c.plane.processorTime()
		calm := !first && used-before < idle
		first = false
		return calm, nil
	})
}

func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}
