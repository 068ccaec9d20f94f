package traffic

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

//go:embed hold.sh
var holdWork string

const (
	// holdersEach is the number of concurrent holders per cluster.
	holdersEach = 2
	// orphanAfter is how long operators wait before they release the hold of a dead holder. By then, none of the holder's requests
	// is still in flight.
	orphanAfter = 3 * time.Second
)

// heldRun matches the run ID in the output of "replictl node hold".
var heldRun = regexp.MustCompile(`is held \(run ([^)]+)\)`)

// holder is a process that requests a hold. It is either "repliagent hold" on the node, or an operator's replictl.
type holder struct {
	name, cluster string // the name is also the reason of its hold
	agent         int
	person        bool
	waitFlag      string        // the flag that limits the wait for the hold
	diesAfter     time.Duration // kill the holder after this time; 0 means never
	diesAtWork    bool
}

// holdNodes starts one holder after another. 20% of the holders give up early, 10% are killed early, and 20% are killed while they
// work. Half of the holders choose a node that is down, if there is one.
func (o *Operators) holdNodes(ctx context.Context, cluster string, track int, random *rand.Rand) {
	var agents []int
	for i := range o.installation.Agents {
		if o.installation.ClusterOf(i) == cluster {
			agents = append(agents, i)
		}
	}
	for n := 1; retry.Sleep(ctx, time.Duration(random.IntN(12_000))*time.Millisecond); n++ {
		h := holder{name: fmt.Sprintf("holder-%d.%d-of-%s", track, n, cluster), cluster: cluster, agent: agents[random.IntN(len(agents))],
			person: random.IntN(2) == 0, waitFlag: "--timeout=90s"}
		down := slices.IndexFunc(agents, func(i int) bool { return o.datastores.down(o.installation.Nodes[i]) })
		if repairs := random.IntN(2) == 0; repairs && down >= 0 {
			h.agent = agents[down]
		}
		switch soon := time.Duration(500+random.IntN(3000)) * time.Millisecond; random.IntN(10) {
		case 0:
			h.waitFlag = "--no-wait"
		case 1:
			h.waitFlag = "--timeout=" + soon.String()
		case 2:
			h.diesAfter = soon
		case 3, 4:
			h.diesAtWork = true
		}
		printed, err := o.hold(ctx, h)
		o.mu.Lock()
		o.gone[h.name] = time.Now()
		if err != nil && !turnedAway(err, printed) {
			o.unexpected = append(o.unexpected, fmt.Sprintf("%s: %v: %s", h.name, err, printed))
		}
		o.mu.Unlock()
	}
}

// turnedAway reports whether a holder has found no server, has given up, or has seen its hold cancelled or failed.
func turnedAway(err error, printed string) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && slices.Contains([]int{5, 69, 75, 124}, exit.ExitCode()) || strings.Contains(printed, "the hold was not granted")
}

// hold runs a holder until it exits, and returns its last output. A killed holder is not an error. Cancelling ctx kills the holder.
func (o *Operators) hold(ctx context.Context, h holder) (printed string, err error) {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	in := o.installation
	node, agent := in.Nodes[h.agent], in.Agents[h.agent]
	if h.diesAfter > 0 {
		defer time.AfterFunc(h.diesAfter, kill).Stop()
	}
	if h.diesAtWork {
		defer o.datastores.onTake(node, kill)()
	}
	run := func(cmd *exec.Cmd, env ...string) bool {
		cmd.Env, cmd.SysProcAttr = append(cmd.Environ(), env...), &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // also kill the holder's command
		var text []byte
		if text, err = cmd.CombinedOutput(); ctx.Err() != nil {
			err = nil
		}
		printed = string(text)
		o.logHolder(h, printed)
		return err == nil && ctx.Err() == nil
	}
	flags := []string{"--holder", h.name, "--reason", h.name, h.waitFlag}
	work := []string{"/bin/bash", "-c", holdWork, "hold.sh", o.datastores.port(), node}
	if !h.person {
		args := slices.Concat([]string{"hold", "--config", agent.Args[len(agent.Args)-1]}, flags, []string{"--"}, work)
		run(exec.CommandContext(ctx, agent.Program, args...), "REPLIAGENT_REPLICAS="+strings.Join(in.Servers(), ","))
		return printed, err
	}
	if !run(in.ReplictlCommand(ctx, h.cluster, append([]string{"node", "hold", node}, flags...)...)) {
		return printed, err
	}
	held := heldRun.FindStringSubmatch(printed)
	if held == nil {
		return "", fmt.Errorf("replictl has not named the run: %s", printed)
	}
	if run(exec.CommandContext(ctx, work[0], work[1:]...), "REPLICANTE_RUN_ID="+held[1]) {
		run(in.ReplictlCommand(ctx, h.cluster, "node", "release", node, "--holder", h.name, "--no-wait"))
	}
	return printed, err
}

// logHolder appends a holder's output to holders.log, for debugging.
func (o *Operators) logHolder(h holder, printed string) {
	log, err := os.OpenFile(filepath.Join(o.installation.Dir, "holders.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		_, _ = fmt.Fprintf(log, "%s %+v\n%s", time.Now().UTC().Format("15:04:05.000"), h, printed)
		_ = log.Close()
	}
}

// releaseOrphans releases the holds of dead holders. If the argument "waiting" is true, it also withdraws their pending requests,
// instead of letting the requests expire.
func (o *Operators) releaseOrphans(ctx context.Context, runs []record.Run, waiting bool) {
	for i := range runs {
		h := runs[i].Hold
		if !h.Is(record.HoldGranted) && (!waiting || !h.Is(record.HoldWaiting)) {
			continue
		}
		o.mu.Lock()
		since, gone := o.gone[h.Holder]
		o.mu.Unlock()
		if !gone || time.Since(since) < orphanAfter {
			continue
		}
		o.datastores.ApplyEvent(harm.Event{Verb: harm.Give, Node: h.Node, Run: h.RunID})
		_, err := o.clientFor(h.Cluster).Release(ctx, h.Cluster, h.Node, record.ReleaseRequest{RunID: h.RunID, Force: true, Reason: "its holder has gone"})
		if rejected := rejection(err); rejected != nil {
			o.mu.Lock()
			o.unexpected = append(o.unexpected, fmt.Sprintf("release run %s: %s: %s", h.RunID, rejected.Code, rejected.Message))
			o.mu.Unlock()
		}
	}
}

// withoutHolds returns the runs that are not holds.
func withoutHolds(runs []record.Run) []record.Run {
	return slices.DeleteFunc(slices.Clone(runs), func(r record.Run) bool { return r.Hold != nil })
}
