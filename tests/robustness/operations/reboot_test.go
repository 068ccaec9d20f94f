//go:build integration

package operations

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/cmd/cmdtest"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// rebootsLate is the delay between the end of the reboot command and the shutdown. bootTime is how long the machine then stays down.
const (
	rebootsLate = 1500 * time.Millisecond
	bootTime    = 500 * time.Millisecond
)

// lateReboot tests delayed reboots. Each agent stops and starts with its machine.
func lateReboot(d *datastore) {
	var down []span
	var mu sync.Mutex
	ctx, stop := context.WithCancel(context.Background())
	var machines sync.WaitGroup
	d.T.Cleanup(func() {
		stop()
		machines.Wait()
	})
	for _, id := range nodeIDs(3) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		d.Must(err)
		machines.Go(func() {
			for boot := 1; ctx.Err() == nil; boot++ {
				if err := d.boot(ctx, id, boot, listener); err != nil {
					d.T.Errorf("boot %d of %s: %v", boot, id, err)
					return
				}
				from := time.Now()
				retry.Sleep(ctx, bootTime)
				if listener, err = net.Listen("tcp", listener.Addr().String()); err != nil {
					d.T.Errorf("boot %s again: %v", id, err)
					return
				}
				mu.Lock()
				down = append(down, span{from, time.Now()})
				mu.Unlock()
			}
			_ = listener.Close()
		})
	}
	d.awaitNodes(3)
	d.stages(stage("restart", "reboot, on_unknown: health, wait_for: reboot", longHealth))
	d.runToEnd(record.RunDone)
	d.begun(nodeIDs(3)...)
	mu.Lock()
	defer mu.Unlock()
	slices.SortFunc(down, func(a, b span) int { return a.from.Compare(b.from) })
	for i, s := range down[1:] {
		if s.from.Before(down[i].to) {
			d.T.Errorf("two machines were down at the same time, for %s", down[i].to.Sub(s.from))
		}
	}
	if len(down) != 3 {
		d.T.Errorf("%d reboots of 3 machines", len(down))
	}
}

// rebootWhileStopped reboots a machine whose datastore is stopped. The action is cut off, and at first only the agent restarts.
func rebootWhileStopped(d *datastore) {
	ctx, stop := context.WithCancel(context.Background())
	var machine sync.WaitGroup
	d.T.Cleanup(func() {
		stop()
		machine.Wait()
	})
	machine.Go(func() {
		address := "127.0.0.1:0"
		for _, boot := range []int{1, 1, 2} {
			listener, err := net.Listen("tcp", address)
			if err == nil {
				address = listener.Addr().String()
				err = d.boot(ctx, "node-1", boot, listener)
			}
			if err != nil && ctx.Err() == nil {
				d.T.Errorf("boot %d: %v", boot, err)
			}
		}
	})
	d.awaitNodes(1)
	d.apply(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: NAME}, spec: {stages: [{name: firmware, health: {settle: 0s, interval: 200ms}, steps: [
  {name: stop, action: stop}, {name: reboot, action: reboot-and-wait, wait_for: reboot, retry: {attempts: 3}}, {name: start, action: start}]}]}}`)
	id := d.startRun(d.cluster)
	wait.For(d.T, "the run has seen the same boot id after the agent's restart", func() error {
		w := d.Run(id).Waiting
		return d.errUnless(w != nil && w.Data["in_doubt"] == true && strings.Contains(w.Message, "UNAVAILABLE"), "it waits for %+v", w)
	})
	d.mark("asked", "node-1")
	d.AwaitState(id, record.RunDone)
	if actions := d.records(id)["node-1"].Actions; len(d.history()) != 3 || actions[1].State != record.ActionDone {
		d.T.Errorf("want each step begun once, and the reboot DONE; got %+v", actions)
	}
}

type span struct{ from, to time.Time }

// boot runs the agent of a node until its machine goes down.
func (d *datastore) boot(ctx context.Context, id string, boot int, listener net.Listener) error {
	ctx, goDown := context.WithCancel(ctx)
	defer goDown()
	asked := filepath.Join(d.dir, "asked-"+id)
	actions := d.actions()
	actions["reboot"] = agent.Command{Command: d.command(`touch "asked-$node"`)}
	actions["reboot-and-wait"] = agent.Command{Command: d.command(`touch "asked-$node"; exec sleep 600`)}
	n := cmdtest.NewNode(cmdtest.NodeConfig{
		Agent: agent.Config{
			NodeID: id, ClusterID: d.cluster, DataDir: filepath.Join(d.dir, id), BootID: fmt.Sprint("boot-", boot), ProbeInterval: probeInterval,
			Actions: actions,
			Probe:   func(context.Context) (agent.Info, error) { return d.probe(nodeFacts{id: id}), nil },
		},
		URL: "http://" + listener.Addr().String(), Etcd: d.in.etcd, Prefix: "/replicante", TTL: 30 * time.Second, Log: hclog.NewNullLogger(),
	})
	var running sync.WaitGroup
	var served, ran error
	running.Go(func() { served = cmdtest.ServeNode(ctx, listener, n.Handler(), 1, nil, nil, hclog.NewNullLogger()) })
	running.Go(func() { ran = n.Run(ctx) })
	for retry.Sleep(ctx, 20*time.Millisecond) {
		if os.Remove(asked) == nil {
			retry.Sleep(ctx, rebootsLate)
			goDown()
		}
	}
	running.Wait()
	if served != nil {
		return served
	}
	return ran
}
