//go:build integration

// Package redis_test follows the example as a user would, while its control plane is killed repeatedly.
package redis_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/example"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const (
	servers = 4
	keys    = 1000
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestARollingRestartSurvivesKillsOfItsControlPlane(t *testing.T) {
	x := newExample(t, ".", servers)
	x.write()
	before := make([]string, servers)
	for i := range before {
		before[i] = x.info(i)["run_id"]
	}

	// Kill the control plane while the first replica restarts, and keep it down until that restart has ended.
	x.hold()
	x.Start("rolling-restart.yaml", "redis-rolling-restart", nil)
	x.awaitHeld()
	first := x.inFlight()
	x.Kill()
	x.release()
	x.Await("the first replica to be back", func() error {
		if x.info(1)["run_id"] == before[1] || x.info(1)["master_link_status"] != "up" {
			return errors.New("it is not back")
		}
		return nil
	})
	x.StartPlane()

	// Kill the control plane during the health check of the last replica, when no action is in flight.
	x.Await("the health gate of the last replica", func() error {
		for _, n := range x.Nodes() {
			for _, s := range n.Stages {
				if n.Node == "redis-4" && s.Name == "restart" && s.State == record.NodeStageChecking {
					return nil
				}
			}
		}
		return errors.New("it is not there yet")
	})
	x.Kill()
	x.hold()
	x.StartPlane()

	// Kill the control plane while the old primary restarts. The restart is still in flight when the next leader takes over.
	x.awaitHeld()
	last := x.inFlight()
	x.Kill()
	x.StartPlane()
	if again := x.inFlight(); again != last {
		t.Errorf("action %s was in flight, and now %s is", last, again)
	}
	x.release()

	if run := x.Done(4); run.Counts[record.NodeDone] != servers {
		t.Errorf("the run ended with nodes %v, want %d DONE", run.Counts, servers)
	}
	for i := range servers {
		x.checkRestart(i, before[i])
	}
	x.checkActions(first, last)
	x.checkReplication()
	x.checkData()
}

// redisExample is the example with its control plane.
type redisExample struct {
	*example.Example
	dir   string // contains the files "hold" and "held"
	redis []int  // ports
}

// newExample starts count servers with the scripts in folder.
func newExample(t *testing.T, folder string, count int, env ...string) *redisExample {
	server := testenv.Redis(t)
	x := &redisExample{dir: t.TempDir()}
	// This wrapper of redis-server delays the start for as long as the file "hold" exists.
	slow := fmt.Sprintf("#!/bin/sh\nif [ -e %[1]s/hold ]; then\n  : >%[1]s/held\n"+
		"  while [ -e %[1]s/hold ]; do sleep 0.05; done\nfi\nexec %[2]s \"$@\"\n", x.dir, server)
	path := filepath.Join(x.dir, "path")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(path, "redis-server"), []byte(slow), 0o700); err != nil {
		t.Fatal(err)
	}
	for range count {
		x.redis = append(x.redis, testenv.FreePort(t))
	}
	x.Example = example.NewIn(t, folder, "redis", count, append(env, "PATH="+path+":"+os.Getenv("PATH"), "REDIS_PORTS="+joined(x.redis))...)
	return x
}

func (x *redisExample) hold() {
	x.T.Helper()
	_ = os.Remove(filepath.Join(x.dir, "held"))
	if err := os.WriteFile(filepath.Join(x.dir, "hold"), nil, 0o600); err != nil {
		x.T.Fatal(err)
	}
}

// awaitHeld waits until a server has stopped and the file "hold" blocks its start.
func (x *redisExample) awaitHeld() {
	x.T.Helper()
	x.Await("a server to be restarting", func() error {
		_, err := os.Stat(filepath.Join(x.dir, "held"))
		return err
	})
}

func (x *redisExample) release() {
	x.T.Helper()
	if err := os.Remove(filepath.Join(x.dir, "hold")); err != nil {
		x.T.Fatal(err)
	}
}

// inFlight is the id of the one action that is in flight.
func (x *redisExample) inFlight() string {
	x.T.Helper()
	var ids []string
	for _, n := range x.Nodes() {
		for _, a := range n.Actions {
			if a.State.InFlight() {
				ids = append(ids, a.ID)
			}
		}
	}
	if len(ids) != 1 {
		x.T.Fatalf("actions %v are in flight, not one", ids)
	}
	return ids[0]
}

// cli sends commands to a server with redis-cli.
func (x *redisExample) cli(server int, input string, args ...string) (string, error) {
	command := exec.Command("redis-cli", append([]string{"-p", strconv.Itoa(x.redis[server])}, args...)...)
	command.Stdin = strings.NewReader(input)
	out, err := command.Output()
	return string(out), err
}

// info returns a server's INFO output, which is empty if the server does not respond.
func (x *redisExample) info(server int) map[string]string {
	out, _ := x.cli(server, "", "INFO")
	info := map[string]string{}
	for line := range strings.Lines(out) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			info[name] = value
		}
	}
	return info
}

func (x *redisExample) write() {
	x.T.Helper()
	var commands strings.Builder
	for i := range keys {
		fmt.Fprintf(&commands, "SET key:%d value-%d\n", i, i)
	}
	if out, err := x.cli(0, commands.String()); err != nil || strings.Count(out, "OK\n") != keys {
		x.T.Fatalf("write %d keys: %v\n%s", keys, err, out)
	}
}

// checkRestart checks that a server was restarted exactly once.
func (x *redisExample) checkRestart(server int, runBefore string) {
	x.T.Helper()
	name := fmt.Sprintf("redis-%d", server+1)
	if now := x.info(server)["run_id"]; now == "" || now == runBefore {
		x.T.Errorf("%s was not restarted: its run_id was %s and is %q", name, runBefore, now)
	}
	if starts := strings.Count(x.read(name, "history"), " start "); starts != 2 {
		x.T.Errorf("%s was started %d times, not twice", name, starts)
	}
	if starts := strings.Count(x.read(name, "redis.log"), "Redis is starting"); starts != 2 {
		x.T.Errorf("the log of %s has %d starts, not two", name, starts)
	}
}

func (x *redisExample) read(server, file string) string {
	x.T.Helper()
	data, err := os.ReadFile(filepath.Join(x.Dir, server, file))
	if err != nil {
		x.T.Fatal(err)
	}
	return string(data)
}

// checkActions checks that the run, the agents and the scripts' history files agree on which actions ran.
func (x *redisExample) checkActions(survivors ...string) {
	x.T.Helper()
	var recorded, executed, begun []string
	for _, n := range x.Nodes() {
		for _, a := range n.Actions {
			recorded = append(recorded, a.ID)
			if a.State != record.ActionDone || a.Attempt != 1 {
				x.T.Errorf("step %s of %s ended %s in attempt %d: %+v", a.Step, n.Node, a.State, a.Attempt, a.Error)
			}
		}
	}
	for i, port := range x.AgentPorts {
		answer, err := http.Get(fmt.Sprintf("http://127.0.0.1:%s%s/actions/finished", port, wire.Base))
		if err != nil {
			x.T.Fatal(err)
		}
		var list wire.ActionList
		err = json.NewDecoder(answer.Body).Decode(&list)
		answer.Body.Close()
		if err != nil {
			x.T.Fatal(err)
		}
		for _, a := range list.Actions {
			executed = append(executed, a.ID)
		}
		for line := range strings.Lines(x.read(fmt.Sprintf("redis-%d", i+1), "history")) {
			if fields := strings.Fields(line); fields[1] != "start" {
				begun = append(begun, fields[2])
			}
		}
	}
	slices.Sort(recorded)
	slices.Sort(executed)
	slices.Sort(begun)
	if len(recorded) != servers+1 || len(slices.Compact(slices.Clone(recorded))) != servers+1 {
		x.T.Errorf("the run has actions %v: not four restarts and a failover", recorded)
	}
	if !slices.Equal(recorded, executed) || !slices.Equal(recorded, begun) {
		x.T.Errorf("the run has actions %v, the agents executed %v, the commands were %v", recorded, executed, begun)
	}
	for _, id := range survivors {
		if !slices.Contains(recorded, id) {
			x.T.Errorf("action %s, which was in flight when a leader died, is not among %v", id, recorded)
		}
	}
}

// checkReplication checks that another server has become the only primary, and that all other servers replicate from it.
func (x *redisExample) checkReplication() {
	x.T.Helper()
	var primaries []int
	following := map[string]int{}
	for i := range servers {
		switch info := x.info(i); {
		case info["role"] == "master":
			primaries = append(primaries, i)
		case info["role"] != "slave" || info["master_link_status"] != "up" || info["master_sync_in_progress"] != "0":
			x.T.Errorf("redis-%d does not replicate from its primary: %v", i+1, info)
		default:
			following[info["master_port"]]++
		}
	}
	if len(primaries) != 1 || primaries[0] == 0 || following[strconv.Itoa(x.redis[primaries[0]])] != servers-1 {
		x.T.Errorf("the primaries are %v (counted from 0), the others follow %v", primaries, following)
	}
}

// checkData checks that every server has all data that was written before.
func (x *redisExample) checkData() {
	x.T.Helper()
	mget, want := []string{"MGET"}, &strings.Builder{}
	for i := range keys {
		mget = append(mget, fmt.Sprintf("key:%d", i))
		fmt.Fprintf(want, "value-%d\n", i)
	}
	for i := range servers {
		if got, err := x.cli(i, "", mget...); err != nil || got != want.String() {
			x.T.Errorf("redis-%d has lost data: %v\n%s", i+1, err, got)
		}
	}
}

func joined(numbers []int) string {
	text := make([]string, len(numbers))
	for i, n := range numbers {
		text[i] = strconv.Itoa(n)
	}
	return strings.Join(text, " ")
}
