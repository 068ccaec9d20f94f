package drivertest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// runHandOverCases stages what needs a person, a site's actions, or a second requester.
func runHandOverCases(t *testing.T, topology HandOvers) {
	for name, stage := range map[string]func(*HandOverFleet){
		"a restore of the store":      (*HandOverFleet).restoreMeanwhile,
		"a person ends what is stuck": (*HandOverFleet).endByHand,
		"all members ask for a hold":  (*HandOverFleet).holdAll,
		"actions move the clients":    (*HandOverFleet).moveClients,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := StartHandOvers(t, topology)
			defer h.ShowIfFailed()
			stage(h)
			h.Judge()
			h.JudgeCauses()
		})
	}
}

// On runs the program of a control plane's process or an agent with that one's file. It returns the output, and whether it has succeeded.
func (f *Fleet) On(m *cluster.Member, args ...string) (printed string, ok bool) {
	ctx, cancel := context.WithTimeout(f.T.Context(), 3*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, m.Program, append(args, "--config", filepath.Join(f.Dir, m.Name+".yaml"))...).CombinedOutput()
	f.T.Logf("%s$ %s\n%s", m.Name, strings.Join(args, " "), out)
	return string(out), err == nil
}

func (f *Fleet) mustOn(m *cluster.Member, args ...string) string {
	f.T.Helper()
	printed, ok := f.On(m, args...)
	if !ok {
		f.T.Fatalf("want %q to succeed", args)
	}
	return printed
}

// awaitPrinted waits until replictl prints all texts.
func (f *Fleet) awaitPrinted(args string, texts ...string) {
	f.T.Helper()
	f.Timeout.For(f.T, fmt.Sprintf("replictl %s prints %q", args, texts), func() error {
		printed := f.Try("", nil, strings.Fields(args)...)
		all := strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " ")
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all, text) }) {
			return fmt.Errorf("it prints:\n%s%s", printed.Stdout, printed.Stderr)
		}
		f.T.Logf("$ replictl %s\n%s%s", args, printed.Stdout, printed.Stderr)
		return nil
	})
}

func (h *HandOverFleet) wantPrimary(want *Server) {
	h.T.Helper()
	if got := h.AwaitSettled(); got != want {
		h.T.Fatalf("want %s to be the primary; got %s", want.Name, got.Name)
	}
	h.awaitWatched()
}

// restoreMeanwhile restores a store that does not know the run, and then one in which a hand-over is open that has long ended.
func (h *HandOverFleet) restoreMeanwhile() {
	core, from, to := h.Installation.Replicas[0], h.Primary(), h.Replicas()[0]
	before, during := filepath.Join(h.Dir, "before.backup"), filepath.Join(h.Dir, "during.backup")
	restore := func(backup string) {
		core.Kill()
		h.mustOn(core, "store", "restore", backup, "--no-copy")
		h.Must(core.Start(h.T.Context()))
		h.AwaitNodes(ClusterID, len(h.members()))
	}
	h.mustOn(core, "store", "backup", before)
	run := h.FreezeAt(to, "after taking", to)
	h.mustOn(core, "store", "backup", during)
	core.Kill()
	h.Agents[to.Name].Kill()
	h.Must(h.Agents[to.Name].Start(h.T.Context()))
	restore(before)
	h.wantPrimary(to)
	h.SwitchTo(from)

	restore(during)
	h.AwaitState(run, record.RunPaused)
	h.wantPrimary(from)
	h.Do("run", "resume", run)
	h.AwaitRun(run, "has ended", func(run record.Run) bool { return run.FinishTS != nil })
}

// endByHand follows the advice for a control plane that stays away, and for a successor that does.
func (h *HandOverFleet) endByHand() {
	core, from, to := h.Installation.Replicas[0], h.Primary(), h.Replicas()[0]
	run := h.FreezeAt(from, "after released", to)
	core.Kill()
	h.Agents[from.Name].Thaw()
	if printed, ok := h.On(h.Agents[from.Name], "hand-over", "reclaim", "--others-are-off"); ok || !strings.Contains(printed, "is not off") {
		h.T.Fatal("want reclaim refused while the successor runs")
	}
	command := regexp.MustCompile(`hand-over take-over \S+`).FindString(h.mustOn(h.Agents[from.Name], "hand-over", "status"))
	h.mustOn(h.Agents[to.Name], strings.Fields(strings.ReplaceAll(command, "'", ""))...)
	if got := h.Primary(); got != to {
		h.T.Fatalf("want %s to be the primary without a control plane; got %s", to.Name, got.Name)
	}
	h.Must(core.Start(h.T.Context()))
	h.AwaitNodes(ClusterID, len(h.members()))
	h.wantPrimary(to)
	h.AwaitDone(run)

	from, to = to, from
	run = h.FreezeAt(from, "after released", to)
	h.Agents[to.Name].Kill()
	to.Kill()
	h.Agents[from.Name].Thaw()
	h.awaitPrinted("doctor", "writes_down", "repliagent hand-over status on "+from.Name)
	alarmed := h.AwaitRun(run, "has an alarm", func(run record.Run) bool { return run.Writes.Alarmed() })
	if !alarmed.Writes.Down()[0].Stuck {
		h.T.Errorf("want an alarm that does not wait for the usual time; got %+v", alarmed.Writes)
	}
	h.awaitPrinted("run get "+run, "repliagent hand-over status on "+from.Name)
	h.mustOn(h.Agents[from.Name], "hand-over", "reclaim", "--others-are-off")
	h.Must(to.Start())
	h.Must(h.Agents[to.Name].Start(h.T.Context()))
	h.wantPrimary(from)
	h.EndRun(run)
	h.SwitchTo(to)
}

// holdAll lets the members ask at the same time, as unattended upgrades do. Each is restarted while it is held.
func (h *HandOverFleet) holdAll() {
	members, granted := h.members(), make(chan *Server)
	for _, s := range members {
		go func() {
			if printed, exit, err := h.Replictl(h.T.Context(), ClusterID, "", "node", "hold", s.Name, "--timeout", "4m"); exit != 0 || err != nil {
				h.T.Errorf("want %s held; got %v, %s", s.Name, err, printed)
			}
			granted <- s
		}()
	}
	for range members {
		s := <-granted
		if h.Primary() == s {
			h.T.Errorf("want the role moved before the hold of %s is granted", s.Name)
		}
		h.Lab.Restart(s)
		h.Try("", nil, "node", "release", s.Name, "--timeout", "2m")
	}
}

// moveClients gives the agents actions that keep a file like a virtual address, and lets each action fail.
func (h *HandOverFleet) moveClients() {
	dir, from, to := h.T.TempDir(), h.Primary(), h.Replicas()[0]
	touch := func(name string) (remove func()) {
		h.Must(os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		return func() { h.Must(os.Remove(filepath.Join(dir, name))) }
	}
	wantClientsAt := func(s *Server) {
		h.T.Helper()
		h.wantPrimary(s)
		if at, _ := filepath.Glob(dir + "/at-*"); !slices.Equal(at, []string{dir + "/at-" + s.Name}) {
			h.T.Fatalf("want the clients at %s; got %q", s.Name, at)
		}
	}
	touch("at-" + from.Name)
	for _, s := range h.members() {
		s.Datastore = strings.Replace(s.Datastore, "clients: find_primary", "leave: leave, arrive: arrive", 1)
		s.Actions += fmt.Sprintf(`, leave: {command: [sh, -c, 'cd %s; rm at-%s; ! ls no-leave >&2']}, arrive: {command: [sh, -c, 'cd %[1]s; ! test -e no-arrive && touch at-%[2]s']}`, dir, s.Name)
		h.StartAgentOf(s)
	}
	h.wantPrimary(from)
	start := "run start builtin.switchover --yes --wait -p to=" + to.Name
	repair := touch("no-leave")
	h.awaitPrinted(start, "the clients could not be taken away", "status 1: no-leave", "the role has not moved")
	wantClientsAt(from)
	repair()

	repair = touch("no-arrive")
	run := h.StartRun(record.RunRequest{Playbook: record.SwitchoverPlaybook, Cluster: ClusterID, Params: record.Document{"to": to.Name, "settle": "0s"}}).ID
	h.awaitPrinted("doctor", "writes_down", "the clients are not moved")
	h.awaitPrinted("run get "+run, "the clients are not moved")
	repair()
	wantClientsAt(to)
	h.EndRun(run)
	h.SwitchTo(from)
	wantClientsAt(from)
}
