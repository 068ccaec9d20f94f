package drivertest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// ClientsPage has the recipes by which clients find the primary after a hand-over.
const ClientsPage = "tasks/hand-over-clients"

// StartRoleProxy starts HAProxy with the defaults of ClientsPage between a global section, which may be empty, and a proxy's section.
func (l *Lab) StartRoleProxy(global, proxy string) *Server {
	l.Helper()
	file := l.WriteFile("haproxy.cfg", global+l.Blocks(ClientsPage, "HAProxy", "text")[0]+proxy)
	return l.Server(&Server{Name: "haproxy", Command: []string{testenv.Program(l, "haproxy", "/usr/sbin/haproxy"), "-db", "-f", file}})
}

// ClientActions are the commands that move the clients of one server.
type ClientActions struct{ Leave, Arrive []string }

// AddClientActions replaces clients: find_primary by the actions in a piece of an agent's file. The prefix is put before each command.
func (l *Lab) AddClientActions(s *Server, snippet string, prefix ...string) ClientActions {
	l.Helper()
	var file struct {
		Datastore struct {
			HandOver struct{ Leave, Arrive string } `yaml:"hand_over"`
		}
		Actions map[string]struct{ Command []string }
	}
	l.Must(yaml.Unmarshal([]byte(snippet), &file))
	add := func(name string) []string {
		command := append(append([]string{}, prefix...), file.Actions[name].Command...)
		s.Actions += fmt.Sprintf(", %s: {command: ['%s']}", name, strings.Join(command, "', '"))
		return command
	}
	names := file.Datastore.HandOver
	s.Datastore = strings.Replace(s.Datastore, "clients: find_primary", "leave: "+names.Leave+", arrive: "+names.Arrive, 1)
	return ClientActions{add(names.Leave), add(names.Arrive)}
}

// WithSlowWriters is WithWriters for a test that has its own client. The other clients only show whether a second server takes writes.
func (f *Fleet) WithSlowWriters(c PlainCluster) *HandOverFleet {
	f.T.Helper()
	h := &HandOverFleet{Fleet: f, Cluster: c}
	for _, s := range h.members() {
		w := startWriter(func(ctx context.Context, n int) error { return c.WriteTo(ctx, s, n) }, 300*time.Millisecond, 10*time.Second)
		f.Lab.Cleanup(w.Stop)
		h.writers = append(h.writers, w)
	}
	h.AwaitHealthy()
	return h
}

// SwitchAfterWatch is SwitchTo for a fleet in which an agent may have just started.
func (h *HandOverFleet) SwitchAfterWatch(to *Server) {
	h.T.Helper()
	h.awaitWatched()
	h.SwitchTo(to)
}

// ThereAndBack moves the role to a replica and back. After each move, the client must write again, and check() is called with the primary.
func (h *HandOverFleet) ThereAndBack(client *Writer, check func(primary *Server)) {
	h.T.Helper()
	for _, to := range []*Server{h.Replicas()[0], h.Primary()} {
		h.AwaitWrites(client)
		h.SwitchAfterWatch(to)
		h.AwaitWrites(client)
		check(to)
	}
}

// LoseSuccessor kills the successor's server after the release, and waits until the hand-over is undone and that server follows again.
func (h *HandOverFleet) LoseSuccessor() {
	h.T.Helper()
	h.awaitWatched()
	from, to := h.Primary(), h.Replicas()[0]
	run := h.FreezeAt(from, "after released", to)
	to.Kill()
	h.Agents[from.Name].Thaw()
	if got := h.Primary(); got != from {
		h.T.Fatalf("want %s to take its role back; got %s", from.Name, got.Name)
	}
	h.Must(to.Start())
	if ended := h.EndRun(run); ended.State == record.RunDone {
		h.T.Fatal("want the hand-over undone; got a run that is DONE")
	}
	h.wantPrimary(from)
}

// JudgeClient stops a client, checks that every server has each of its acknowledged writes, and logs what the client has noticed.
func (h *HandOverFleet) JudgeClient(what string, client *Writer) {
	h.T.Helper()
	h.AwaitWrites(client)
	client.Stop()
	for _, s := range h.members() {
		h.Timeout.For(h.T, s.Name+" has all writes of the client", func() error {
			stored, err := h.Cluster.WrittenOn(h.T.Context(), s)
			if lost := client.Lost(stored, never); err == nil && len(lost) > 0 {
				return fmt.Errorf("it lacks %d", len(lost))
			}
			return err
		})
	}
	h.T.Logf("%s: %d writes, %d failed, none lost, longest pause %s", what, client.Count(), len(client.Errors()), client.LongestPause().Round(time.Millisecond))
}
