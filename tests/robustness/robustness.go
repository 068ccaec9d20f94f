// Package robustness is the chaos test. It injects faults into an installation while simulated operators use it, and then checks the
// result. It uses these subpackages:
//
//   - cluster runs the installation as local processes.
//   - lab runs the installation on whole machines.
//   - traffic simulates the operators.
//   - faults injects the faults.
//   - validate checks the result.
package robustness

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/robustness/faults"
	"github.com/replicante-io/playbooks/tests/robustness/traffic"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

const (
	database = "replicante"
	clusters = 4 // the last cluster gets only gentle faults
	foreign  = 2 // number of third-party agents in the last cluster
)

// Config sets the size of the installation, and the duration of the test.
type Config struct {
	Dir      string // directory for all files
	Mongod   string // path of mongod
	Seed     uint64 // determines the faults and the operators' choices
	Duration time.Duration
	// SettleTimeout bounds how long runs may take to end once the faults are over and everything runs again.
	SettleTimeout time.Duration
	LeaseTTL      time.Duration
	// Campaigns makes the operators start campaigns, and fewer single runs.
	Campaigns bool
	// Calm injects fewer faults and keeps the queues short, so that most runs and holds get to their end.
	Calm bool

	Replicas, Etcds, Mongods, Agents int

	Env []string  // added to the environment of the programs
	Log io.Writer // receives progress messages
}

// Summary is the result of a chaos test.
type Summary struct {
	Seed       uint64               `json:"seed"`
	Seconds    float64              `json:"seconds"`
	Faults     map[string]int       `json:"faults"`              // keyed by kind
	Missed     int                  `json:"missed"`              // faults that found nothing to break, or came too late
	Runs       map[string]int       `json:"runs"`                // keyed by final state
	Campaigns  int                  `json:"campaigns,omitempty"` // included in Runs
	Children   int                  `json:"children,omitempty"`  // included in Runs
	Holds      int                  `json:"holds,omitempty"`     // included in Runs
	Grants     int                  `json:"grants,omitempty"`    // how many holds were granted
	Starts     int                  `json:"starts"`              // how many commands were started
	Takeovers  int64                `json:"takeovers"`
	Violations []validate.Violation `json:"violations"`
	Dir        string               `json:"dir"`
}

// Run builds the programs, starts an installation, injects faults under load, and validates the result.
func Run(ctx context.Context, config Config) (Summary, error) {
	summary := Summary{Seed: config.Seed, Dir: config.Dir}
	if config.Replicas < 2 || config.Etcds < 1 || config.Mongods < 2 || config.Agents < clusters {
		return summary, fmt.Errorf("at least 2 replicas, 1 member of etcd, 2 of MongoDB and %d agents are needed", clusters)
	}
	begin := time.Now()
	log := config.logger()
	schedule := faults.Schedule(config.Seed, config.Duration, config.LeaseTTL)
	if config.Calm {
		schedule = faults.CalmSchedule(config.Seed, config.Duration, config.LeaseTTL)
	}
	config.show(schedule, log)
	layout := config.installation()
	datastores, err := traffic.AddWork(&layout)
	if err != nil {
		return summary, err
	}
	defer datastores.Close()
	if err := cluster.Build(ctx, layout.Programs, "failpoints"); err != nil {
		return summary, err
	}
	installation, err := cluster.Start(ctx, layout)
	if err != nil {
		return summary, err
	}
	defer installation.Stop()
	operators, err := config.operators(ctx, installation, datastores)
	if err != nil {
		return summary, err
	}
	before, err := validate.ReadStore(ctx, installation.ReplicaSet.URL, database)
	if err != nil {
		return summary, err
	}
	since, err := validate.Position(ctx, installation.ReplicaSet.URL)
	if err != nil {
		return summary, err
	}
	var strangers []*cluster.ForeignAgent
	for i := range foreign {
		node := fmt.Sprintf("foreign-%d", i+1)
		stranger, err := installation.StartForeignAgent(ctx, clusterOf(clusters-1), node, traffic.ExecutionsOf(config.Dir, node))
		if err != nil {
			return summary, err
		}
		defer stranger.Close()
		strangers = append(strangers, stranger)
	}
	log("everything runs after %.0fs; the faults begin", time.Since(begin).Seconds())

	processes := faults.NewProcesses(faults.Config{
		Installation: installation, LeaseTTL: config.LeaseTTL, Duration: config.Duration, Log: log, StartExtraRun: operators.StartExtraRun,
		Busy:   func(node string) bool { return traffic.Working(config.Dir, node) },
		Gentle: func(node string) bool { return slices.Contains(gentle(installation), node) },
		SetProbe: func(node string, takes time.Duration, status string) error {
			return traffic.SetProbe(config.Dir, node, takes, status)
		},
		ResetProbe: func(node string) error { return traffic.ResetProbe(config.Dir, node) },
		Foreign:    strangers,
		ApplyEvent: datastores.ApplyEvent,
	})
	working, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { operators.Run(working) })
	config.inject(ctx, processes.Injector, schedule, config.Dir, log)
	stop()
	work.Wait()
	if err := processes.Repair(ctx); err != nil {
		return summary, err
	}
	evidence, err := config.settle(ctx, installation, operators, log)
	if err != nil {
		return summary, err
	}
	if evidence.Executions, err = traffic.Executions(config.Dir); err != nil {
		return summary, err
	}
	if evidence.ProbeResults, err = traffic.ProbeResults(config.Dir); err != nil {
		return summary, err
	}
	datastores.AddEvidence(&evidence)
	requests, commands, unexpected := operators.Recorded()
	evidence.Requests, evidence.Commands, evidence.Gentle = requests, commands, gentle(installation)
	if evidence.Commits, err = validate.ReadCommits(ctx, installation.ReplicaSet.URL, database, since); err != nil {
		return summary, err
	}
	if evidence.StoredStatuses, err = validate.ReadStoredStatuses(ctx, installation.ReplicaSet.URL, database, since); err != nil {
		return summary, err
	}
	for _, f := range processes.Agents() {
		evidence.Faults = append(evidence.Faults, validate.AgentFault{Node: f.Node, From: f.From, To: f.To})
	}
	if err := config.keep(evidence); err != nil {
		return summary, err
	}
	summary.judge(begin, before, evidence, processes.Result(), unexpected)
	return summary, nil
}

// judge fills in the statistics and the violations. The argument "begin" is the start of the test, and "before" is the store's
// content at that time. The argument "rejected" lists the requests that were rejected unexpectedly.
func (s *Summary) judge(begin time.Time, before, evidence validate.Evidence, injected faults.Result, rejected []string) {
	s.Violations = validate.Validate(evidence)
	for _, text := range injected.Wrong {
		s.Violations = append(s.Violations, validate.Violation{Rule: "programs", Evidence: text})
	}
	for _, text := range rejected {
		s.Violations = append(s.Violations, validate.Violation{Rule: "rejections", Evidence: text})
	}
	s.Faults, s.Missed = injected.Injected, injected.Missed
	s.Starts, s.Takeovers = len(evidence.Executions), evidence.Term-before.Term
	s.Seconds = time.Since(begin).Round(100 * time.Millisecond).Seconds()
	s.Runs = map[string]int{}
	for i := range evidence.Runs {
		r := &evidence.Runs[i]
		s.Runs[r.State]++
		if r.Campaign != nil {
			s.Campaigns++
		}
		if r.Parent != nil {
			s.Children++
		}
		if r.Hold != nil {
			s.Holds++
		}
	}
	for i := range evidence.Events {
		if evidence.Events[i].Type == "hold.granted" {
			s.Grants++
		}
	}
}

// logger returns a log function that is safe for concurrent use.
func (c Config) logger() func(string, ...any) {
	var mu sync.Mutex
	return func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = fmt.Fprintf(c.Log, format+"\n", args...)
	}
}

func (c Config) show(schedule []faults.Fault, log func(string, ...any)) {
	log("seed %d: %d faults", c.Seed, len(schedule))
	for _, f := range schedule {
		log("%s", f)
	}
}

func clusterOf(i int) string { return fmt.Sprintf("cluster-%d", i%clusters+1) }

// noPort selects the agents without a port: all agents of the third cluster, and one agent each in the first and the last cluster.
func noPort(in, node string) bool {
	return in == clusterOf(2) || node == cluster.NodeID(0) || node == cluster.NodeID(clusters-1)
}

// gentle returns the nodes of the last cluster, which get only mild faults.
func gentle(installation *cluster.Installation) []string {
	var nodes []string
	for i, node := range installation.Nodes {
		if clusterOf(i) == clusterOf(clusters-1) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (c Config) installation() cluster.Config {
	return cluster.Config{
		Dir: c.Dir, Programs: filepath.Join(c.Dir, "bin"), Mongod: c.Mongod, LeaseTTL: c.LeaseTTL, Env: c.Env,
		Etcds: c.Etcds, Replicas: c.Replicas, Mongods: c.Mongods, Agents: c.Agents, ClusterOf: clusterOf,
		TLS: true, Relayed: []string{clusterOf(1)}, NoPort: noPort,
	}
}

func (c Config) operators(ctx context.Context, installation *cluster.Installation, datastores *traffic.Datastores) (*traffic.Operators, error) {
	var names []string
	for i := range clusters {
		names = append(names, clusterOf(i))
	}
	operators, err := traffic.NewOperators(installation, datastores, names, c.Seed)
	if err != nil {
		return nil, err
	}
	operators.Campaigns, operators.ShortQueues = c.Campaigns, c.Calm || c.Campaigns
	return operators, operators.Apply(ctx)
}

// inject injects the faults, and logs the progress. Executions are recorded below dir.
func (c Config) inject(ctx context.Context, injector *faults.Injector, schedule []faults.Fault, dir string, log func(string, ...any)) {
	begin := time.Now()
	injecting, stop := context.WithCancel(ctx)
	var progress sync.WaitGroup
	progress.Go(func() {
		for retry.Sleep(injecting, 10*time.Second) {
			executions, err := traffic.Executions(dir)
			if err != nil {
				log("%v", err)
			}
			injected := 0
			for _, n := range injector.Result().Injected {
				injected += n
			}
			log("%7.1fs  so far: %d faults, %d starts", time.Since(begin).Seconds(), injected, len(executions))
		}
	})
	injector.Run(ctx, schedule)
	log("%7.1fs  the faults are over", time.Since(begin).Seconds())
	stop()
	progress.Wait()
}

// settle waits until all runs are finished. A timeout is not an error, because the rules report unfinished runs.
func (c Config) settle(ctx context.Context, installation *cluster.Installation, operators *traffic.Operators, log func(string, ...any)) (validate.Evidence, error) {
	begin := time.Now()
	for {
		suspended := operators.SuspendSchedules(ctx) == nil
		operators.ContinueAll(ctx)
		evidence, err := validate.ReadStore(ctx, installation.ReplicaSet.URL, database)
		settled := err == nil && evidence.Settled() && suspended
		if settled || time.Since(begin) > c.SettleTimeout {
			log("all runs have ended: %t, after %.0fs", settled, time.Since(begin).Seconds())
			return evidence, err
		}
		if !retry.Sleep(ctx, time.Second) {
			return evidence, ctx.Err()
		}
	}
}

// keep saves the evidence to evidence.json.
func (c Config) keep(evidence validate.Evidence) error {
	text, err := json.MarshalIndent(evidence, "", " ")
	if err == nil {
		err = os.WriteFile(filepath.Join(c.Dir, "evidence.json"), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("keep the evidence: %w", err)
	}
	return nil
}
