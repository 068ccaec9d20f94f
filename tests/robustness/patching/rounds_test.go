//go:build lab

package patching

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/wait"
)

const restart = "builtin.restart"

// This test runs $ROUNDS rounds of patching. Rolling restarts run continuously at the same time.
func TestMachinesThatAllPatchAndRebootAtOnceTakeTurns(t *testing.T) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), "1"))
	if err != nil || rounds < 1 {
		t.Fatalf("ROUNDS is %q; want a number from 1", os.Getenv("ROUNDS"))
	}
	s := theSite(t)
	begun, earlierEvents, earlierHolds := time.Now(), len(s.events(t)), len(s.runs(t, record.HoldPlaybook))
	w := writer{set: rand.Text()}
	var writing sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	writing.Go(func() { w.write(ctx, s.nodes) })
	defer writing.Wait()
	defer stop()

	for round := range rounds {
		s.round(t, round)
		judge(t, s.events(t)[earlierEvents:])
		t.Logf("round %d has ended after %s", round+1, time.Since(begun).Round(time.Second))
	}
	holds, restarts := s.awaitEnd(t, record.HoldPlaybook), s.awaitEnd(t, restart)
	holds = holds[:len(holds)-earlierHolds]
	stop()
	writing.Wait()

	// Some holds are never granted, because a holder may have to request a new hold after a change of leader.
	granted := slices.DeleteFunc(holds, func(r record.Run) bool { return r.Hold.GrantedTS == nil })
	for _, r := range slices.Concat(granted, restarts) {
		if r.State != record.RunDone {
			t.Errorf("want run %s of %s DONE; got %s, %+v", r.ID, r.Playbook.Name, r.State, r.Error)
		}
	}
	stops := judge(t, s.events(t)[earlierEvents:])
	if len(granted) != 3*rounds || stops != 3*(rounds+len(restarts)) {
		t.Errorf("want one hold of each node in each round, and one stop for each hold and restart; got %d holds, %d restarts, %d stops", len(granted), len(restarts), stops)
	}
	w.wantStored(t, s.nodes)
	t.Logf("%d rounds in %s: %d holds with a reboot, %d leaders killed, %d rolling restarts, %d acknowledged writes, at most %s between two",
		rounds, time.Since(begun).Round(time.Second), len(granted), rounds, len(restarts), len(w.acknowledged), w.longestGap.Round(time.Millisecond))
}

// round tells all machines to patch and reboot, and waits until they are done. One machine uses a script instead of the
// drop-in. The leader is killed either while the machines request their holds, or while one of them patches.
func (s *site) round(t *testing.T, round int) {
	s.publish(t, "")
	var boots []string
	for _, m := range s.nodes {
		boots = append(boots, run(t, m, bootID))
	}
	if !slices.ContainsFunc(s.runs(t, restart), isOpen) {
		s.admin(t, "replictl run start "+restart+" -c orders --yes")
	}
	earlierEvents, earlierHolds := len(s.events(t)), len(s.runs(t, record.HoldPlaybook))

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	var rebooting sync.WaitGroup
	defer rebooting.Wait()
	defer cancel()
	for i, m := range s.nodes {
		command := "systemctl start --no-block apt-daily-upgrade"
		if i == round%len(s.nodes) {
			command = "systemd-run repliagent hold -- sh -c 'apt-get -y upgrade && repliagent hold --reboot -- systemctl reboot'"
		}
		rebooting.Go(func() {
			_, err := m.Run(ctx, command)
			if err == nil {
				err = m.AwaitReboot(ctx)
			}
			if err != nil {
				t.Errorf("round %d: %v", round+1, err)
			}
		})
	}
	wait.Within(waitTimeout).Until(t, "the moment to kill the leader", func() bool {
		if round%4 == 0 {
			return len(s.runs(t, record.HoldPlaybook)) > earlierHolds
		}
		return strings.Count(strings.Join(s.events(t)[earlierEvents:], " "), "patches") >= round%4
	})
	s.killLeader(t)
	rebooting.Wait()
	if t.Failed() {
		t.Fatal(s.admin(t, "replictl run list; replictl node list"))
	}
	for i, m := range s.nodes {
		if !s.patched(t, m) || run(t, m, bootID) == boots[i] {
			t.Fatalf("round %d: want %s patched and rebooted; patched: %t, boot before: %s", round+1, m.Name, s.patched(t, m), boots[i])
		}
	}
}

// killLeader kills the replica that leads. systemd starts it again.
func (s *site) killLeader(t *testing.T) {
	t.Helper()
	wait.For(t, "a leader to kill", func() error {
		leader, err := s.api.Leader(t.Context())
		at := slices.IndexFunc(s.Cores, func(m *lab.Machine) bool { return m.Name == leader.Name })
		if at < 0 {
			return cmp.Or(err, fmt.Errorf("%q leads", leader.Name))
		}
		_, err = s.Cores[at].Run(t.Context(), "systemctl kill -s KILL replicore")
		return err
	})
}

// judge fails the test if two nodes were down at the same time, or if a primary stopped. It returns the number of stops. It uses
// only the machines' own event log. A node counts as down from when it patches or stops its server until the server has started
// again.
func judge(t *testing.T, events []string) (stops int) {
	t.Helper()
	down := ""
	for i, event := range events {
		switch node, what, _ := strings.Cut(event, " "); {
		case down != "" && down != node:
			t.Fatalf("want one node down at a time; %s was down at the last of these events:\n%s", down, strings.Join(events[:i+1], "\n"))
		case what == "serves":
			down = ""
		case what == "patches":
			down = node
		case what == "stops slave", what == "stops follower":
			down = node
			stops++
		default:
			t.Fatalf("want only replicas stopped; got %q", event)
		}
	}
	return stops
}

// writer adds numbers to a set, on whichever server accepts them. It does not ask Sentinel, so it would also write to a deposed primary.
type writer struct {
	set          string // the key, which must be new
	acknowledged []string
	last         time.Time
	longestGap   time.Duration
}

func (w *writer) write(ctx context.Context, nodes []*lab.Machine) {
	for i, next := 0, 0; retry.Sleep(ctx, 20*time.Millisecond); i++ {
		conn, err := net.DialTimeout("tcp", nodes[i%len(nodes)].Address+":6379", time.Second)
		if err != nil {
			continue
		}
		for answers := bufio.NewReader(conn); retry.Sleep(ctx, 20*time.Millisecond); {
			next++
			_ = conn.SetDeadline(time.Now().Add(30 * time.Second)) // errors show as a missing answer
			_, _ = fmt.Fprintf(conn, "SADD %s %d\r\n", w.set, next)
			if answer, _ := answers.ReadString('\n'); answer != ":1\r\n" {
				break
			}
			if !w.last.IsZero() {
				w.longestGap = max(w.longestGap, time.Since(w.last))
			}
			w.acknowledged, w.last = append(w.acknowledged, strconv.Itoa(next)), time.Now()
		}
		_ = conn.Close()
	}
}

// wantStored checks that each server has all acknowledged writes. The writer must have stopped.
func (w *writer) wantStored(t *testing.T, nodes []*lab.Machine) {
	t.Helper()
	for _, m := range nodes {
		stored := map[string]bool{}
		for value := range strings.FieldsSeq(run(t, m, "redis-cli smembers "+w.set)) {
			stored[value] = true
		}
		if lost := slices.DeleteFunc(slices.Clone(w.acknowledged), func(value string) bool { return stored[value] }); len(lost) > 0 || len(w.acknowledged) == 0 {
			t.Errorf("want all %d acknowledged writes on %s; these are lost: %s", len(w.acknowledged), m.Name, lost)
		}
	}
}
