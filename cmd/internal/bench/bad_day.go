package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// The targets of a bad day.
const (
	TargetLate        = 5 * time.Second // how long after it is due a finding may show
	TargetDoctorRatio = 2.0
	TargetRunRatio    = 1.5
	TargetMessages    = 10 // in a chat that asks for all findings
)

// BadDayConfig describes a failure of many nodes at once. Of Config, it uses Fleet, Store, Version, Log and Measuring. Both fleets
// need a driver and the same etcd, and have no TLS.
type BadDayConfig struct {
	Config
	Failing int   // how many nodes of Fleet fail
	Healthy Fleet // one cluster that stays healthy
	Samples int   // how many checkups are timed on each day
}

// BadDayResult compares a bad day with a good one. Times are in seconds.
type BadDayResult struct {
	Nodes    int `json:"nodes"`
	Clusters int `json:"clusters"`
	Failing  int `json:"failing"`
	// Waves lists the findings in the order in which they are due. LateS is the largest delay among them.
	Waves []Wave  `json:"waves"`
	LateS float64 `json:"late_s"`
	// Doctor times the checkup, and Run a run in the healthy cluster.
	Doctor Days `json:"doctor"`
	Run    Days `json:"run"`
	// ChatMessages counts what a chat has got since the failure. Paged counts the clusters whose outage has reached the pager.
	ChatMessages int `json:"chat_messages"`
	Paged        int `json:"paged"`
}

// Wave is a set of findings that are due at the same time.
type Wave struct {
	What string `json:"what"`
	// DueS counts from the failure. LateS is how much later the API showed the last of the findings.
	DueS  float64 `json:"due_s"`
	LateS float64 `json:"late_s"`
}

// Days has the times of the same work on the good and on the bad day.
type Days struct {
	GoodS []float64 `json:"good_s"`
	BadS  []float64 `json:"bad_s"`
}

// Medians returns the median time of each day.
func (d Days) Medians() (good, bad float64) {
	return median(slices.Clone(d.GoodS)), median(slices.Clone(d.BadS))
}

// waves says when the findings about a lost shard are due, as docs/operations/condition.md promises, and on how many of its two nodes.
var waves = []struct {
	what  string
	due   time.Duration
	code  record.FindingCode
	nodes int
}{
	{"dead servers", 0, record.FindingNodeUnhealthy, 1},
	{"writes are down", record.WritesAlarmAfter, record.FindingWritesDown, 2},
	{"unhealthy replicas", 30 * time.Second, record.FindingNodeUnhealthy, 2},
}

const (
	// The healthy cluster has a run after each pause, which is out of step with the leader's work of each second.
	runPause = 700 * time.Millisecond
	// goodRuns is the number of runs on the good day for each checkup.
	goodRuns = 3
	// findingsEvery is the interval between checks for findings, and findingsTimeout how long a finding may be overdue.
	findingsEvery, findingsTimeout = 100 * time.Millisecond, 2 * time.Minute

	healthyPlaybook = "healthy"
	healthyBatches  = `      batch: "10%"
      max_unavailable: "100%"
      health: {settle: 0s}
`
)

// CanFail reports whether that many nodes of a fleet can fail. They fail in pairs of a primary and its replica.
func CanFail(nodes, clusters, failing int) bool {
	return failing > 0 && 2*len(datastore{nodes: nodes, clusters: clusters}.failing(failing)) == failing
}

// BadDay starts a control plane in this process, and measures it before and during the failure. It returns an error if a failed node
// gets no finding, a reason does not name the node of its member, or an outage does not reach the pager. A missed target is no error.
func BadDay(ctx context.Context, c BadDayConfig) (result BadDayResult, err error) {
	result = BadDayResult{Nodes: c.Fleet.Nodes, Clusters: c.Fleet.Clusters, Failing: c.Failing}
	told, hooks, err := startReceivers()
	if err != nil {
		return result, fmt.Errorf("start a chat and a pager: %w", err)
	}
	defer func() { err = errors.Join(err, told.close()) }()
	c.hooks = hooks
	err = c.withControlPlane(ctx, func(api *client.Client) error {
		if err := c.goodDay(ctx, api, &result); err != nil {
			return err
		}
		before, _ := told.counts()
		if err := c.badDay(ctx, api, &result); err != nil {
			return err
		}
		paging, cancel := context.WithTimeout(ctx, findingsTimeout)
		defer cancel()
		if err := await(paging, findingsEvery, "each outage to reach the pager", func(context.Context) (bool, error) {
			messages, paged := told.counts()
			result.ChatMessages, result.Paged = messages-before, paged
			return paged >= len(c.lostShards()), nil
		}); err != nil {
			return err
		}
		return c.verify(ctx, api)
	})
	return result, err
}

func (c *BadDayConfig) goodDay(ctx context.Context, api *client.Client, result *BadDayResult) (err error) {
	if err := (Fleet{Nodes: c.Fleet.Nodes + c.Healthy.Nodes}).awaitKnown(ctx, api, c.Log); err != nil {
		return err
	}
	text := fmt.Sprintf(playbookText, healthyPlaybook, c.Healthy.action(), healthyBatches)
	if _, err := api.Apply(ctx, []client.File{{Name: healthyPlaybook, Data: []byte(text)}}); err != nil {
		return fmt.Errorf("apply playbook %s: %w", healthyPlaybook, err)
	}
	// While nodes register, a cluster has members without an agent.
	settling, cancel := context.WithTimeout(ctx, findingsTimeout)
	defer cancel()
	if err := await(settling, time.Second, "the good day to have no findings", func(ctx context.Context) (bool, error) {
		checkup, err := api.Checkup(ctx)
		return len(checkup.Conditions) == 0, err
	}); err != nil {
		return err
	}
	if err := c.awaitIdle(ctx); err != nil {
		return err
	}
	if result.Run.GoodS, err = c.timeRuns(ctx, api, func(runs int) bool { return runs > goodRuns*c.Samples }); err != nil {
		return err
	}
	result.Run.GoodS = result.Run.GoodS[1:] // the first run has opened the connections
	result.Doctor.GoodS, err = c.timeCheckups(ctx, api, 0)
	return err
}

// badDay times runs from the failure until all findings show, and then checkups.
func (c *BadDayConfig) badDay(ctx context.Context, api *client.Client, result *BadDayResult) (err error) {
	if c.Measuring != nil {
		defer c.Measuring()()
	}
	work, working := errgroup.WithContext(ctx)
	awaiting, shown := context.WithCancel(working)
	defer shown()
	failedAt, used := time.Now(), c.plane.processorTime()
	work.Go(func() error { return c.Fleet.fail(working, c.Failing) })
	work.Go(func() (err error) {
		result.Run.BadS, err = c.timeRuns(working, api, func(int) bool { return awaiting.Err() != nil })
		return err
	})
	work.Go(func() error {
		defer shown()
		for _, w := range waves {
			due := failedAt.Add(w.due)
			if err := c.awaitFindings(working, api, due, w.code, w.nodes); err != nil {
				return err
			}
			late := time.Since(due)
			c.Log.Info("findings show", "what", w.what, "late", late, "processor", c.plane.processorTime()-used)
			result.Waves = append(result.Waves, Wave{What: w.what, DueS: w.due.Seconds(), LateS: late.Seconds()})
			result.LateS = max(result.LateS, late.Seconds())
		}
		return nil
	})
	if err := work.Wait(); err != nil {
		return err
	}
	result.Doctor.BadS, err = c.timeCheckups(ctx, api, c.Failing)
	return err
}

// lostShards returns the shards that fail, by cluster.
func (c *BadDayConfig) lostShards() map[string][]shard {
	d, lost := datastore{c.Fleet.Cluster, c.Fleet.Nodes, c.Fleet.Clusters}, map[string][]shard{}
	for _, s := range d.failing(c.Failing) {
		lost[d.clusterOf(s.primary)] = append(lost[d.clusterOf(s.primary)], s)
	}
	return lost
}

// awaitFindings waits until they are due, and then until each cluster's findings with a code have that many nodes for each lost shard.
func (c *BadDayConfig) awaitFindings(ctx context.Context, api *client.Client, due time.Time, code record.FindingCode, nodes int) error {
	ctx, cancel := context.WithDeadline(ctx, due.Add(findingsTimeout))
	defer cancel()
	retry.Sleep(ctx, time.Until(due))
	lost := c.lostShards()
	clusters := slices.Sorted(maps.Keys(lost))
	return await(ctx, findingsEvery, "the findings "+string(code), func(ctx context.Context) (bool, error) {
		for ; len(clusters) > 0; clusters = clusters[1:] {
			condition, err := api.Condition(ctx, clusters[0])
			found := 0
			for _, f := range condition.Findings {
				if f.Code == code {
					found += len(f.Nodes) + f.MoreNodes
				}
			}
			if err != nil || found < nodes*len(lost[clusters[0]]) {
				return false, err
			}
		}
		return true, nil
	})
}

// timeRuns times runs in the healthy cluster, one after the other, until enough() returns true for their number.
func (c *BadDayConfig) timeRuns(ctx context.Context, api *client.Client, enough func(runs int) bool) (times []float64, err error) {
	for len(times) == 0 || !enough(len(times)) {
		begin := time.Now()
		ids, err := c.Healthy.start(ctx, api, healthyPlaybook)
		if err == nil {
			err = awaitRuns(ctx, api, ids, begin, func(run *record.Run) bool { return run.State.Final() })
		}
		if err != nil {
			return nil, err
		}
		times = append(times, time.Since(begin).Seconds())
		retry.Sleep(ctx, runPause)
	}
	return times, nil
}

// timeCheckups times the request of replictl doctor, and verifies that each answer counts the unhealthy nodes.
func (c *BadDayConfig) timeCheckups(ctx context.Context, api *client.Client, unhealthy int) (times []float64, err error) {
	for range c.Samples {
		begin := time.Now()
		checkup, err := api.Checkup(ctx)
		if err != nil {
			return nil, fmt.Errorf("ask for a checkup: %w", err)
		}
		times = append(times, time.Since(begin).Seconds())
		found := 0
		for _, f := range checkup.Findings {
			if f.Code == record.FindingNodeUnhealthy {
				found += f.Count
			}
		}
		if found != unhealthy || checkup.Findings.Has(record.FindingIncomplete) {
			return nil, fmt.Errorf("the checkup counts %d unhealthy nodes instead of %d, or is incomplete", found, unhealthy)
		}
	}
	return times, nil
}

// verify reads the nodes of each cluster that has lost a shard.
func (c *BadDayConfig) verify(ctx context.Context, api *client.Client) error {
	for cluster, lost := range c.lostShards() {
		nodes, err := api.Nodes(ctx, cluster)
		if err == nil {
			err = verifyNodes(nodes, lost)
		}
		if err != nil {
			return fmt.Errorf("verify cluster %s: %w", cluster, err)
		}
	}
	return nil
}

// verifyNodes checks that exactly the nodes of the lost shards have findings, and that each of their replicas names its primary's node.
func verifyNodes(nodes []record.Node, lost []shard) error {
	byID := map[string]*record.Node{}
	for i := range nodes {
		byID[nodes[i].NodeID] = &nodes[i]
	}
	for _, s := range lost {
		primary, replica := nodeID(s.primary), nodeID(s.replica)
		if err := errors.Join(verifyFindings(primary, byID[primary]), verifyFindings(replica, byID[replica])); err != nil {
			return err
		}
		reasons := byID[replica].StatusReasons()
		if len(reasons) != 1 || len(reasons[0].Members) != 1 || reasons[0].Members[0].Node != primary {
			return fmt.Errorf("the reasons of node %s do not name node %s: %s", replica, primary, byID[replica].StatusReason)
		}
		delete(byID, primary)
		delete(byID, replica)
	}
	for id, n := range byID {
		if len(n.Findings) > 0 {
			return fmt.Errorf("node %s has not failed, but has the finding %s", id, n.Findings[0].Code)
		}
	}
	return nil
}

func verifyFindings(id string, n *record.Node) error {
	for _, w := range waves {
		if n == nil || !slices.ContainsFunc(n.Findings, func(f record.ClusterFinding) bool { return f.Code == w.code }) {
			return fmt.Errorf("node %s has failed, but lacks the finding %s", id, w.code)
		}
	}
	return nil
}
