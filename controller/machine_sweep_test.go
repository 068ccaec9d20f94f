package controller_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// machines is an installation whose nodes live in a world.
type machines struct {
	*campaigns
	*world
	t        *testing.T
	restored atomic.Bool // true once the store has lost commits
}

func withMachines(t *testing.T, w *world, test func(h *machines)) {
	synctest.Test(t, func(t *testing.T) {
		w.changed = make(chan struct{})
		h := &machines{campaigns: &campaigns{installation: newInstallation(t, 0, slow)}, world: w, t: t}
		h.wrap, h.lastCommit, w.onAction = withBuiltins, &memoryNote{}, h.judgeAction
		h.configure = func(c *controller.Config) { c.Agents, c.Watch, c.Redundancy = w, w.watch, w.redundancy }
		h.lead()
		defer func() {
			h.kill()
			w.change(func() {
				for _, harm := range w.harms {
					t.Error(harm)
				}
				if t.Failed() {
					t.Log("\n" + strings.Join(w.log, "\n"))
				}
			})
			for _, run := range h.runs() {
				if t.Failed() {
					t.Log(describeRun(run))
				}
			}
		}()
		test(h)
	})
}

func describeRun(run record.Run) string {
	run = text.ForRun(run)
	said := fmt.Sprintf("run %s (%s in %s) is %s", shortID(run.ID), run.Playbook.Name, run.Cluster, run.State)
	if h := run.Hold; h != nil {
		said += fmt.Sprintf(", %s for %s by %s", h.State, h.Node, h.Holder)
	}
	if run.Waiting != nil {
		said += "; " + run.Waiting.Message
	}
	if run.Error != nil {
		said += "; " + run.Error.Message
	}
	return said
}

var anybody = requestBy(record.Caller{Kind: record.CallerAnonymous})

func (h *machines) try(by record.Request, playbook, cluster string, override ...record.Rule) (record.Run, error) {
	return h.current.Start(h.t.Context(), by, record.RunRequest{Playbook: "builtin." + playbook, Cluster: cluster, Override: override, Reason: "a test",
		Params: record.Document{"first_settle": "2s", "settle": "1s"}})
}

func (h *machines) launch(playbook, cluster string, override ...record.Rule) string {
	h.t.Helper()
	run, err := h.try(anybody, playbook, cluster, override...)
	if err != nil {
		h.t.Fatal(err)
	}
	return run.ID
}

// judgeAction checks that a run acts only where its machine is, and that it moves no role before it has reserved that whole machine.
func (h *machines) judgeAction(s *server, request wire.ActionRequest) {
	run, err := h.store.Run(context.Background(), request.Metadata[wire.MetaRun])
	if err != nil {
		return
	}
	owner, playbook, ownNode := run.ID, run.Playbook.Name, s.id
	if run.Hold.IsLinked() {
		owner, playbook, ownNode = run.Hold.Link.RunID, run.Hold.Link.Playbook, run.Hold.Link.Node
	}
	reserved := []string{ownNode}
	if request.Kind == record.ActionHandOver && playbook == "builtin.reboot" && !h.restored.Load() {
		holds, _, _ := h.store.Runs(context.Background(), store.RunFilter{Playbook: record.HoldPlaybook}, store.Page{})
		for _, other := range holds {
			if other.Hold.IsLinked() && other.Hold.Link.RunID == owner && other.Touched() {
				reserved = append(reserved, other.Hold.Node)
			}
		}
	} else {
		reserved = nil
	}
	h.change(func() {
		if h.server(ownNode).on != s.on {
			h.harm("%s gets an action because of %s, which is on another machine", s.id, ownNode)
		}
		for _, other := range h.beside(s) {
			if reserved != nil && !slices.Contains(reserved, other.id) && !strings.Contains(string(request.Args), "override") && len(run.Override) == 0 {
				h.harm("%s hands over before %s is reserved", s.id, other.id)
			}
		}
	})
}

// open returns the runs that have not ended.
func (h *machines) open() []record.Run {
	return slices.DeleteFunc(h.runs(), func(run record.Run) bool { return run.State.Final() })
}

func (h *machines) wantReboots(want string) {
	h.t.Helper()
	var got []string
	h.change(func() {
		for _, b := range h.machines {
			got = append(got, strconv.Itoa(b.reboots))
		}
	})
	if strings.Join(got, " ") != want {
		h.t.Errorf("want the machines rebooted %s times; got %s", want, got)
	}
}

// randomLayout returns two to four clusters on three to six machines, and the clusters' names. Some have two shards.
func randomLayout(random *rand.Rand) (layout string, clusters []string) {
	size := 3 + random.IntN(4)
	for _, name := range []string{"a", "b", "c", "d"}[:2+random.IntN(3)] {
		var shards []string
		for range 1 + random.IntN(4)/3 {
			var on []string
			for _, number := range random.Perm(size)[:3] {
				on = append(on, strconv.Itoa(number+1))
			}
			shards = append(shards, strings.Join(on, ","))
		}
		layout, clusters = layout+" "+name+":"+strings.Join(shards, "/"), append(clusters, name)
	}
	return layout, clusters
}

// sweep runs a test for each seed, or for as many as SWEEP_SEEDS says.
func sweep(t *testing.T, count uint64, test func(h *machines, random *rand.Rand, clusters []string)) {
	if more, err := strconv.ParseUint(os.Getenv("SWEEP_SEEDS"), 10, 64); err == nil {
		count = more
	}
	for seed := range seeds(count) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 1))
			layout, clusters := randomLayout(random)
			w := newWorld(seed, layout)
			w.log, w.handOverTakes = []string{layout}, 10*time.Second
			for _, b := range w.machines[:3*random.IntN(2)] {
				b.ofPlane = true
			}
			for _, s := range w.servers { // the clusters a and b may share their packages
				if at := slices.IndexFunc(w.beside(s), func(other *server) bool { return other.cluster == "a" }); s.cluster == "b" && at >= 0 && seed%2 == 0 {
					s.version = w.beside(s)[at].version
				}
			}
			withMachines(t, w, func(h *machines) { test(h, random, clusters) })
		})
	}
}

func TestWithoutFaultsEveryRunEndsAndRebootsEachMachineOnce(t *testing.T) {
	sweep(t, 10, func(h *machines, random *rand.Rand, clusters []string) {
		want, patched := map[*box]int{}, map[*box]bool{}
		var runs []string
		for _, cluster := range clusters {
			playbook := []string{"reboot", "reboot", "patch", "upgrade", "restart"}[random.IntN(5)]
			runs = append(runs, h.launch(playbook, cluster))
			for _, b := range h.machines {
				has := slices.ContainsFunc(h.servers, func(s *server) bool { return s.on == b && s.cluster == cluster })
				if has && playbook == "reboot" {
					want[b]++
				}
				patched[b] = patched[b] || has && playbook == "patch"
			}
		}
		h.until("all runs end", func() bool {
			time.Sleep(10 * time.Second)
			return len(h.open()) == 0
		})
		for _, id := range runs {
			// Another team's patch may make a machine need a further reboot before the final check, which then says so.
			if run := h.read(id); run.State != record.RunDone && (run.Error.Code != record.CodeFinalCheck || !slices.ContainsFunc(h.machines, func(b *box) bool { return patched[b] })) {
				h.t.Error(describeRun(run))
			}
		}
		h.change(func() {
			for _, b := range h.machines {
				if extra := b.reboots - want[b]; extra < 0 || extra > 1 || extra == 1 && !patched[b] || b.needsReboot {
					h.t.Errorf("%s has rebooted %d times, for %d runs; patched: %t", b.name, b.reboots, want[b], patched[b])
				}
			}
		})
	})
}

func TestACampaignRebootsEachMachineOnce(t *testing.T) {
	sweep(t, 5, func(h *machines, random *rand.Rand, _ []string) {
		h.begin(fmt.Sprintf(`stages: [{name: all, at_once: %d, run: {playbook: builtin.reboot, params: {first_settle: 2s, settle: 1s}}}]`, 1+random.IntN(4)))
		h.await(h.run, record.RunDone)
		h.wantReboots(strings.TrimSpace(strings.Repeat("1 ", len(h.machines))))
	})
}

func TestARunThatIsPausedAtAnyMomentBlocksNoOtherTeam(t *testing.T) {
	sweep(t, 15, func(h *machines, random *rand.Rand, _ []string) {
		id := h.launch([]string{"reboot", "patch", "upgrade", "restart"}[random.IntN(4)], "a")
		time.Sleep(time.Duration(random.IntN(40_000)) * time.Millisecond)
		h.change(func() { h.note("pause") })
		if _, err := h.current.Command(h.t.Context(), anybody, id, record.Command{Verb: record.VerbPause}); err != nil {
			return // it has ended
		}
		time.Sleep(time.Minute)
		h.await(h.launch("reboot", "b"), record.RunDone)
		_, _ = h.current.Command(h.t.Context(), anybody, id, record.Command{Verb: record.VerbResume})
		h.await(id, record.RunDone)
	})
}

func TestNoFaultMakesARunHarmASharedMachine(t *testing.T) {
	sweep(t, 20, func(h *machines, random *rand.Rand, clusters []string) {
		d := &disturber{machines: h, random: random, due: make(chan struct{}, 1)}
		h.memory.Intercept(d.atCommits)
		d.untilFault.Store(1 + random.Int64N(40))
		if random.IntN(4) == 0 {
			h.document("Campaign", "all", `stages: [{name: all, at_once: 4, run: {playbook: builtin.reboot, params: {first_settle: 2s, settle: 1s}}}]`)
			_, _ = h.current.Start(h.t.Context(), anybody, everywhere)
			clusters = nil
		}
		for _, cluster := range clusters {
			h.launch([]string{"reboot", "reboot", "patch", "upgrade"}[random.IntN(4)], cluster)
		}
		for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); {
			select {
			case <-d.due:
				d.disturb()
				d.untilFault.Store(1 + random.Int64N(40))
			case <-time.After(time.Second):
				d.tendHolds()
			}
		}
		d.untilFault.Store(-1)
		d.cleanUp()
	})
}

// disturber injects a fault after a random number of commits, and plays the people who hold nodes.
type disturber struct {
	*machines
	random     *rand.Rand
	untilFault atomic.Int64
	due        chan struct{}
	restore    func()
	people     []*person
}

type person struct {
	*server
	run, name string
	reboots   bool
	grantedAt time.Time
}

func (d *disturber) atCommits(op string, do func() error) error {
	if (op == "Commit" || op == "Create") && d.untilFault.Add(-1) == 0 {
		d.due <- struct{}{}
		time.Sleep(time.Millisecond) // the fault comes between the decision and its commit
	}
	return do()
}

func (d *disturber) disturb() {
	s, ctx := d.servers[d.random.IntN(len(d.servers))], d.t.Context()
	runs := slices.DeleteFunc(d.open(), func(run record.Run) bool { return run.Hold != nil })
	command := func(verb record.Verb) {
		if len(runs) > 0 {
			run := runs[d.random.IntN(len(runs))]
			_, err := d.current.Command(ctx, anybody, run.ID, record.Command{Verb: verb})
			d.change(func() { d.note("FAULT: %s run %s: %v", verb, shortID(run.ID), err) })
		}
	}
	say := func(format string, args ...any) { d.change(func() { d.note("FAULT: "+format, args...) }) }
	switch fault := d.random.IntN(20); {
	case fault < 5:
		say("the leader dies")
		d.kill()
		time.Sleep(time.Duration(d.random.IntN(20_000)) * time.Millisecond)
		d.lead()
	case fault < 7:
		command(record.VerbPause)
		time.Sleep(time.Duration(d.random.IntN(20_000)) * time.Millisecond)
		fallthrough
	case fault < 8:
		for _, run := range runs {
			_, _ = d.current.Command(ctx, anybody, run.ID, record.Command{Verb: record.VerbResume})
		}
	case fault < 9:
		command(record.VerbCancel)
	case fault < 14:
		d.change(func() {
			if waiting := d.where(func(s *server) bool { return s.leftFor != "" }); len(waiting) > 0 { // the worst moment
				copies := d.copies(waiting[d.random.IntN(len(waiting))])
				s = copies[d.random.IntN(len(copies))]
			}
			if !s.primary && s.runs() {
				d.note("FAULT: %s crashes", s.id)
				s.crashed = time.Now()
				d.world.after(time.Duration(10+d.random.IntN(60))*time.Second, func() { s.crashed, s.starts = time.Time{}, s.starts+1 })
			}
		})
	case fault < 15:
		say("%s loses its journal", s.id)
		d.change(func() { s.journal, s.actions = s.journal+1, map[string]*fakeAction{} })
	case fault < 16:
		say("%s is frozen", s.cluster)
		_, _ = d.current.Apply(ctx, frozen("peak", 0, 30*time.Second, s.cluster), &record.RequestRecord{}, nil)
	case fault < 17:
		victim := d.servers[d.random.IntN(len(d.servers))]
		if victim.on != s.on && !slices.ContainsFunc(d.servers, func(other *server) bool { return other.claims != nil }) {
			say("%s claims %s as its neighbour", s.id, victim.id)
			d.change(func() { s.claims = []record.Neighbour{{Cluster: victim.cluster, Node: victim.id}} })
		}
	case fault < 19:
		p := &person{server: s, name: "person " + strconv.Itoa(len(d.people)), reboots: d.random.IntN(2) == 0}
		run, err := d.current.Hold(ctx, record.Request{Actor: p.name, Caller: anybody.Caller}, s.key(), record.HoldRequest{Machine: p.reboots}, time.Hour)
		say("%s asks for %s, and its machine (%t): run %s, %v", p.name, s.id, p.reboots, shortID(run.ID), err)
		if p.run = run.ID; err == nil {
			d.people = append(d.people, p)
		}
	case d.restore == nil:
		say("a backup is made")
		d.restore = d.memory.Backup()
	case !d.restored.Load():
		say("the backup is restored")
		d.kill()
		d.restored.Store(true)
		d.restore()
		d.lead()
	}
}

// tendHolds lets each person ask again, or work once the hold is granted, or release it after that work.
func (d *disturber) tendHolds() {
	d.people = slices.DeleteFunc(d.people, func(p *person) bool {
		run, err := d.current.RenewHold(d.t.Context(), p.name, p.key(), p.run)
		switch {
		case err != nil || run.State.Final():
			return true
		case !run.Hold.Is(record.HoldGranted):
		case p.grantedAt.IsZero():
			p.grantedAt = time.Now()
			d.change(func() {
				if d.note("%s works on %s", p.name, p.id); p.reboots {
					d.reboot(p.on)
				} else {
					d.judgeStop([]*server{p.server})
					d.restart(p.server)
				}
			})
		case time.Since(p.grantedAt) > 30*time.Second:
			_, _ = d.current.Release(d.t.Context(), record.Request{Actor: p.name}, p.key(), record.ReleaseRequest{})
		}
		return false
	})
}

// cleanUp does what the runs ask a person to do, and wants all of them to end. No other hold or turn may remain.
func (d *disturber) cleanUp() {
	for end := time.Now().Add(90 * time.Minute); len(d.open()) > 0 && time.Now().Before(end); {
		for range 10 {
			time.Sleep(time.Second)
			d.tendHolds()
		}
		for _, run := range d.open() {
			if run.State == record.RunPaused {
				_, _ = d.current.Command(d.t.Context(), anybody, run.ID, record.Command{Verb: record.VerbResume})
			} else if run.Hold == nil && run.HeldUpBy() == record.WaitHealth && d.restored.Load() { // its message says so
				_, _ = d.current.Command(d.t.Context(), anybody, run.ID, record.Command{Verb: record.VerbCancel})
			} else if h := run.Hold; h.Is(record.HoldGranted) && h.Overdue != "" {
				d.change(func() { d.note("an operator releases the overdue hold of %s", h.Node) })
				_, _ = d.current.Release(d.t.Context(), anybody, record.NodeKey{Cluster: h.Cluster, Node: h.Node}, record.ReleaseRequest{})
			}
		}
	}
	if open := d.open(); len(open) > 0 {
		d.t.Fatalf("%d runs do not end", len(open))
	}
	d.change(func() {
		for _, s := range d.servers {
			s.claims = nil
		}
	})
	time.Sleep(2 * time.Minute)
	d.await(d.launch("reboot", "a"), record.RunDone)
	d.change(func() {
		for _, s := range d.where(func(s *server) bool { return s.leftFor != "" }) {
			d.t.Errorf("%s is still out of service", s.id)
		}
	})
}
