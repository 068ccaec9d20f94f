// Package traffic simulates operators. They start runs by hand and by schedule, send every kind of command, and hold nodes. The
// package records their requests for validation.
package traffic

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

//go:embed playbooks/*.yaml playbooks/gentle/*.yaml
var playbookFiles embed.FS

//go:embed schedules.yaml
var schedules []byte

const (
	// maxOpenRuns bounds the unfinished runs of a cluster.
	maxOpenRuns = 4
)

// Operators sends random requests through all replicas. A seed determines the requests.
type Operators struct {
	// Campaigns makes the operators run campaigns too. Set it before calling Apply.
	Campaigns bool
	// ShortQueues makes the operators leave gaps between the runs of a cluster. A campaign's child starts only when its cluster's queue
	// is empty, and holders give up behind a long queue.
	ShortQueues bool

	installation *cluster.Installation
	datastores   *Datastores
	clusters     []string
	clients      map[string]*client.Client // keyed by cluster
	approver     *client.Client            // a second user, because users cannot approve their own runs
	playbooks    map[string][]string       // keyed by cluster
	seed         uint64
	extra        chan struct{}

	mu         sync.Mutex
	requests   []validate.Request
	commands   []validate.Command
	unexpected []string
	gone       map[string]time.Time // when each holder exited, by name
}

// NewOperators returns idle operators for the given clusters. In the last cluster they use only the gentle playbooks, and hold no
// nodes.
func NewOperators(in *cluster.Installation, datastores *Datastores, clusters []string, seed uint64) (*Operators, error) {
	config := client.Config{Token: in.Token, Patience: 30 * time.Second}
	if in.TLS {
		roots, err := transport.NewCredentials(transport.TLSFiles{CAFile: in.Peers.Roots()}, nil)
		if err != nil {
			return nil, err
		}
		config.TLS = roots
	}
	servers := in.Servers()
	o := &Operators{clusters: clusters, clients: map[string]*client.Client{}, playbooks: map[string][]string{}, seed: seed, extra: make(chan struct{}, 1),
		installation: in, datastores: datastores, gone: map[string]time.Time{}}
	for i, cluster := range clusters {
		// A client sticks to one server until that server fails. Rotate the list, so that some clients always use a follower.
		first := i % len(servers)
		config.Servers = slices.Concat(servers[first:], servers[:first])
		c, err := client.New(config)
		if err != nil {
			return nil, err
		}
		o.clients[cluster] = c
		dir := "playbooks"
		if i == len(clusters)-1 {
			dir = "playbooks/gentle"
		}
		for _, f := range playbooksIn(dir) {
			o.playbooks[cluster] = append(o.playbooks[cluster], strings.TrimSuffix(f.Name, ".yaml"))
		}
	}
	return o, nil
}

// Apply applies the operators' Documents. If the installation requires a login, Apply also creates the approver.
func (o *Operators) Apply(ctx context.Context) error {
	if err := o.makeApprover(ctx); err != nil {
		return fmt.Errorf("make the approver: %w", err)
	}
	if _, err := o.clients[o.clusters[0]].Apply(ctx, Documents(o.clusters, o.Campaigns)); err != nil {
		return fmt.Errorf("apply the documents of the operators: %w", err)
	}
	return nil
}

// Documents returns the documents that the operators apply in one request. The documents allow every node to request its own hold.
// The last cluster gets no labels, so that no campaign selects it, because nothing may fail there.
func Documents(clusters []string, withCampaigns bool) []client.File {
	files := append(Playbooks(), client.File{Name: "schedules.yaml", Data: schedules})
	for i, name := range clusters {
		labels := "{env: production}"
		switch i {
		case len(clusters) - 1:
			labels = "{}"
		case 0:
			labels = "{env: staging}"
		}
		files = append(files, client.File{Name: name + ".yaml", Data: fmt.Appendf(nil,
			"{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: %s, labels: %s}, spec: {nodes_may_hold: true}}", name, labels)})
	}
	if withCampaigns {
		files = append(files, revised(0), client.File{Name: "campaigns.yaml", Data: campaigns})
	}
	return files
}

func (o *Operators) makeApprover(ctx context.Context) (err error) {
	administrator := o.clients[o.clusters[0]]
	config := administrator.Config
	if config.Token != "" {
		config.Token = access.NewTokenText()
		if _, err := administrator.CreateToken(ctx, config.Token, "approver", "", time.Now().Add(24*time.Hour)); err != nil {
			return err
		}
		if _, err := administrator.Bind(ctx, record.Binding{Token: "approver", Role: record.RoleApprover}); err != nil {
			return err
		}
	}
	o.approver, err = client.New(config)
	return err
}

// Playbooks returns the operators' playbooks. Each playbook is named after its file.
func Playbooks() []client.File {
	return slices.Concat(playbooksIn("playbooks"), playbooksIn("playbooks/gentle"))
}

func playbooksIn(dir string) []client.File {
	entries, err := playbookFiles.ReadDir(dir)
	if err != nil {
		panic(err) // cannot happen, because the files are embedded
	}
	var files []client.File
	for _, e := range entries {
		if e.IsDir() {
			continue
		}
		text, err := playbookFiles.ReadFile(dir + "/" + e.Name())
		if err != nil {
			panic(err)
		}
		files = append(files, client.File{Name: e.Name(), Data: text})
	}
	return files
}

// SuspendSchedules suspends all schedules, so that they start no more runs.
func (o *Operators) SuspendSchedules(ctx context.Context) error {
	c := o.clients[o.clusters[0]]
	all, err := c.Schedules(ctx)
	for _, schedule := range all {
		if !schedule.Spec.Suspended && err == nil {
			_, err = c.Suspend(ctx, schedule.Name, true)
		}
	}
	return err
}

// Run sends requests until ctx is cancelled, and then waits for the requests in flight.
func (o *Operators) Run(ctx context.Context) {
	var all sync.WaitGroup
	if o.Campaigns {
		all.Go(func() { o.runCampaigns(ctx, rand.New(rand.NewPCG(o.seed, 300))) })
	}
	for i, cluster := range o.clusters {
		all.Go(func() { o.startRuns(ctx, cluster, rand.New(rand.NewPCG(o.seed, uint64(100+i)))) })
		all.Go(func() { o.commandRuns(ctx, cluster, rand.New(rand.NewPCG(o.seed, uint64(200+i)))) })
		for track := 0; track < holdersEach && i < len(o.clusters)-1; track++ {
			all.Go(func() {
				o.holdNodes(ctx, cluster, track, rand.New(rand.NewPCG(o.seed, uint64(400+holdersEach*i+track))))
			})
		}
	}
	all.Go(func() {
		for n := 1; ; n++ {
			select {
			case <-o.extra:
			case <-ctx.Done():
				return
			}
			cluster := o.clusters[n%len(o.clusters)]
			playbooks := o.playbooks[cluster]
			o.start(context.WithoutCancel(ctx), record.RunRequest{
				Playbook: playbooks[n%len(playbooks)], Cluster: cluster, Reason: fmt.Sprintf("extra %d", n),
			})
		}
	})
	all.Wait()
}

// StartExtraRun makes the operators start one more run soon, regardless of how many runs are open.
func (o *Operators) StartExtraRun() {
	select {
	case o.extra <- struct{}{}:
	default: // an extra run is already pending
	}
}

// startRuns keeps a cluster busy.
func (o *Operators) startRuns(ctx context.Context, cluster string, random *rand.Rand) {
	playbooks := o.playbooks[cluster]
	most := maxOpenRuns
	if o.ShortQueues {
		most = 1
	}
	for n := 1; ctx.Err() == nil; {
		if o.ShortQueues && !retry.Sleep(ctx, time.Duration(5+random.IntN(20))*time.Second) {
			return
		}
		open, err := o.openRuns(ctx, cluster)
		if err == nil && len(withoutHolds(open)) < most {
			request := record.RunRequest{Playbook: playbooks[random.IntN(len(playbooks))], Cluster: cluster, Reason: fmt.Sprintf("%s %d", cluster, n)}
			if request.Playbook == "strict" {
				request.Params = record.Document{"batch": int64(1 + n%3)}
			}
			o.start(context.WithoutCancel(ctx), request)
			n++
			continue
		}
		retry.Sleep(ctx, 100*time.Millisecond)
	}
}

// clientFor returns the client for a cluster. A campaign has a pattern instead of a cluster name, and gets the first cluster's
// client.
func (o *Operators) clientFor(cluster string) *client.Client {
	return cmp.Or(o.clients[cluster], o.clients[o.clusters[0]])
}

func (o *Operators) start(ctx context.Context, request record.RunRequest) {
	run, err := o.clientFor(request.Cluster).Start(ctx, request)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requests = append(o.requests, validate.Request{Reason: request.Reason, RunID: run.ID})
	if rejected := rejection(err); rejected != nil {
		o.unexpected = append(o.unexpected, fmt.Sprintf("start %s: %s: %s", request.Reason, rejected.Code, rejected.Message))
	}
}

// rejection returns the API error if a server rejected the request, and nil otherwise.
func rejection(err error) *client.Error {
	var e *client.Error
	if errors.As(err, &e) && !errors.Is(err, client.ErrNoServer) {
		return e
	}
	return nil
}

func (o *Operators) openRuns(ctx context.Context, cluster string) ([]record.Run, error) {
	return o.runs(ctx, client.RunFilter{Cluster: cluster, States: openStates()})
}

func openStates() []string {
	var open []string
	for _, state := range record.RunStates {
		if !state.Final() {
			open = append(open, string(state))
		}
	}
	return open
}

func (o *Operators) runs(ctx context.Context, filter client.RunFilter) ([]record.Run, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return o.clientFor(filter.Cluster).Runs(ctx, filter)
}

// commandRuns gives commands to runs of a cluster.
func (o *Operators) commandRuns(ctx context.Context, cluster string, random *rand.Rand) {
	for ctx.Err() == nil {
		retry.Sleep(ctx, time.Duration(300+random.IntN(1500))*time.Millisecond)
		open, err := o.openRuns(ctx, cluster)
		if err != nil || len(open) == 0 {
			continue
		}
		o.retry(context.WithoutCancel(ctx), cluster, open, random)
		o.answer(context.WithoutCancel(ctx), open, random.IntN(100) < 85)
		o.resume(context.WithoutCancel(ctx), open)
		o.releaseOrphans(context.WithoutCancel(ctx), open, false)
		run, dice := &open[random.IntN(len(open))], random.IntN(100)
		switch {
		case dice < 10:
			o.command(context.WithoutCancel(ctx), run, record.Command{Verb: record.VerbCancel, Kill: dice < 5})
		case dice < 45 && run.State == record.RunRunning:
			o.command(context.WithoutCancel(ctx), run, record.Command{Verb: record.VerbPause})
		}
	}
}

// retry randomly retries paused runs, and recent runs that did not succeed.
func (o *Operators) retry(ctx context.Context, cluster string, open []record.Run, random *rand.Rand) {
	for i := range open {
		if open[i].State == record.RunPaused && random.IntN(2) == 0 {
			o.command(ctx, &open[i], record.Command{Verb: record.VerbRetry})
		}
	}
	if random.IntN(4) > 0 {
		return
	}
	ended, err := o.runs(ctx, client.RunFilter{Cluster: cluster, States: []string{string(record.RunFailed), string(record.RunCancelled)}, Limit: 10})
	ended = withoutHolds(ended)
	if err == nil && len(ended) > 0 {
		o.command(ctx, &ended[random.IntN(len(ended))], record.Command{Verb: record.VerbRetry})
	}
}

// answer approves or rejects the runs that are waiting for an approval.
func (o *Operators) answer(ctx context.Context, runs []record.Run, approve bool) {
	verb := record.VerbApprove
	if !approve {
		verb = record.VerbReject
	}
	for i := range runs {
		if w := runs[i].Waiting; w != nil && w.For == record.WaitApproval {
			o.command(ctx, &runs[i], record.Command{Verb: verb, Stage: w.Stage})
		}
	}
}

// ContinueAll resumes all paused runs, grants all pending approvals, and releases abandoned holds.
func (o *Operators) ContinueAll(ctx context.Context) {
	if o.Campaigns {
		o.continueCampaigns(ctx)
	}
	for _, cluster := range o.clusters {
		if open, err := o.openRuns(ctx, cluster); err == nil {
			o.answer(ctx, open, true)
			o.resume(ctx, open)
			o.releaseOrphans(ctx, open, true)
		}
	}
}

func (o *Operators) resume(ctx context.Context, runs []record.Run) {
	for i := range runs {
		if runs[i].State == record.RunPaused {
			o.command(ctx, &runs[i], record.Command{Verb: record.VerbResume})
		}
	}
}

func (o *Operators) command(ctx context.Context, run *record.Run, command record.Command) {
	caller := o.clientFor(run.Cluster)
	if command.Verb == record.VerbApprove {
		caller = o.approver
	}
	_, err := caller.Command(ctx, run.ID, command)
	rejected := rejection(err)
	if rejected != nil && rejected.Status == http.StatusConflict { // the run's state has changed, so the command had no effect
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.commands = append(o.commands, validate.Command{RunID: run.ID, Verb: string(command.Verb), Acknowledged: err == nil})
	if rejected != nil {
		o.unexpected = append(o.unexpected, fmt.Sprintf("%s run %s: %s: %s", command.Verb, run.ID, rejected.Code, rejected.Message))
	}
}

// Recorded returns the requests and commands so far, and the unexpected rejections.
func (o *Operators) Recorded() (requests []validate.Request, commands []validate.Command, unexpected []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.requests), slices.Clone(o.commands), slices.Clone(o.unexpected)
}
