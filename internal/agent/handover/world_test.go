package handover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
)

// world simulates machines with a server and an agent each, their links, and the control plane. Its judge writes to every server all the
// time, and knows no rule of the hand-over.
type world struct {
	t       *testing.T
	dir     string
	working sync.WaitGroup

	mu       sync.Mutex
	machines []*simulated
	cut      map[[2]string]bool
	noPlane  bool
	clients  map[string]bool // the machines that have the virtual address
	acked    []int
	wrong    []string
	// events lists what has happened, each once. The function at is called with mu held when the event trigger first happens.
	events  []string
	trigger string
	at      func()
}

// plane is the control plane's end of a link.
const plane = "plane"

type simulated struct {
	name         string
	up, writable bool // writable survives a restart
	starts       int
	source       *simulated
	log          []int
	slots        bool
	agent        *process // nil while the agent is down
	disk         []byte   // its record while it is down
}

// process is one life of an agent. It has no effect once it is killed.
type process struct {
	*world
	*Member
	on   *simulated
	ctx  context.Context
	kill context.CancelFunc
}

func newWorld(t *testing.T, dir string, names ...string) *world {
	w := &world{t: t, dir: dir, cut: map[[2]string]bool{}, clients: map[string]bool{names[0]: true}}
	for _, name := range names {
		w.machines = append(w.machines, &simulated{name: name, up: true})
	}
	w.machines[0].writable = true
	for _, m := range w.machines {
		if m != w.machines[0] {
			m.source = w.machines[0]
		}
		w.startAgent(m)
	}
	return w
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) named(name string) *simulated {
	return w.machines[slices.IndexFunc(w.machines, func(m *simulated) bool { return m.name == name })]
}

func (w *world) linked(a, b string) bool { return !w.cut[[2]string{a, b}] && !w.cut[[2]string{b, a}] }

func (w *world) startAgent(m *simulated) {
	if m.agent != nil {
		return
	}
	dir, err := os.MkdirTemp(w.dir, "")
	if err == nil && m.disk != nil {
		err = os.WriteFile(filepath.Join(dir, recordFile), m.disk, 0o600)
	}
	if err != nil {
		w.t.Error(err)
	}
	p := &process{world: w, on: m}
	p.ctx, p.kill = context.WithCancel(context.Background())
	var addresses []string
	for _, other := range w.machines {
		addresses = append(addresses, other.name)
	}
	p.Member = New(Config{Node: m.name, Address: m.name, Members: addresses, Dir: dir, Server: (*server)(p), Post: p.post, Log: hclog.NewNullLogger(),
		Complete: func(context.Context, *Profile, bool) {}, WhileIdle: func(do func() error) error { return do() },
		Leave:   func(context.Context) error { return p.change("leave", false, func() { delete(w.clients, m.name) }) },
		Arrive:  func(context.Context) error { return p.change("arrive", false, func() { w.clients[m.name] = true }) },
		Changed: func() { _ = p.change("record "+string(p.record.Phase), false, nil) }})
	m.agent = p
	w.working.Go(func() { p.Run(p.ctx) })
}

func (w *world) killAgent(m *simulated) {
	if p := m.agent; p != nil {
		m.disk, _ = os.ReadFile(filepath.Join(p.Dir, recordFile))
		m.agent = nil
		p.kill()
	}
}

func (w *world) killServer(m *simulated) { m.up, m.starts = false, m.starts+1 }

// happen notes an event, and lets the judge write.
func (w *world) happen(event string) {
	if !slices.Contains(w.events, event) {
		w.events = append(w.events, event)
		if event == w.trigger {
			w.at()
		}
	}
	w.write()
}

func (w *world) writers() (names []string) {
	for _, m := range w.machines {
		if m.up && m.writable {
			names = append(names, m.name)
		}
	}
	return names
}

func (w *world) write() {
	writers := w.writers()
	if (len(writers) > 1 || len(w.clients) > 1) && len(w.wrong) == 0 {
		w.wrong = append(w.wrong, fmt.Sprintf("%v take writes, and %v have the virtual address", writers, w.clients))
	}
	for _, name := range writers {
		m := w.named(name)
		m.log, w.acked = append(m.log, len(w.acked)), append(w.acked, len(w.acked))
	}
}

// continues reports whether a server's log is the beginning of another's. Each write has a number of its own.
func continues(m, source *simulated) bool {
	return len(m.log) == 0 || len(m.log) <= len(source.log) && source.log[len(m.log)-1] == m.log[len(m.log)-1]
}

// pass lets time pass, in which clients write and replicas copy.
func (w *world) pass(d time.Duration, until func() bool) {
	for began, done := time.Now(), false; time.Since(began) < d && !done; {
		time.Sleep(30 * time.Millisecond)
		w.locked(func() {
			w.write()
			for _, m := range w.machines {
				if s := m.source; s != nil && m.up && s.up && w.linked(m.name, s.name) && continues(m, s) {
					m.log = append(m.log, s.log[len(m.log):]...)
				}
			}
			done = until != nil && until()
		})
	}
}

// unsettled returns what keeps the cluster from being whole, or "".
func (w *world) unsettled() string {
	writers := w.writers()
	if len(writers) != 1 || !w.clients[writers[0]] {
		return fmt.Sprintf("%v take writes, and %v have the virtual address", writers, w.clients)
	}
	for _, m := range w.machines {
		switch r, _ := Read(m.agent.Dir); {
		case r.Phase.Open():
			return m.name + " is in the phase " + string(r.Phase)
		case m.name == writers[0]:
		case m.source != w.named(writers[0]) || m.slots:
			return m.name + " does not follow the primary, or has kept slots"
		}
	}
	return ""
}

// lost returns a server that lacks an acknowledged write, or "".
func (w *world) lost() string {
	for _, m := range w.machines {
		if !slices.Equal(m.log, w.acked) {
			return fmt.Sprintf("%s has %d of %d acknowledged writes", m.name, len(m.log), len(w.acked))
		}
	}
	return ""
}

func (w *world) end() {
	w.locked(func() {
		for _, m := range w.machines {
			w.killAgent(m)
		}
	})
	w.working.Wait()
}

var errDead = errors.New("the process is dead")

// change has an effect between two events, unless the agent, or the server that it needs, is dead by then.
func (p *process) change(event string, onServer bool, effect func()) (err error) {
	p.locked(func() {
		alive := func() bool { return p.on.agent == p && (p.on.up || !onServer) }
		if alive() && effect != nil {
			p.happen(p.on.name + " before " + event)
		}
		if alive() && effect != nil {
			effect()
		}
		if alive() {
			p.happen(p.on.name + " after " + event)
		}
		if !alive() {
			err = errDead
		}
	})
	return err
}

// post is the control plane, which may lose a request or its answer.
func (p *process) post(ctx context.Context, node, kind string, body any) ([]wire.MemberAnswer, error) {
	encoded, _ := json.Marshal(body)
	receivers := slices.DeleteFunc(slices.Clone(p.machines), func(m *simulated) bool { return m == p.on || node != "" && m.name != node })
	reaches := func(to *simulated, when string) (agent *process) {
		p.locked(func() {
			if p.on.agent == p {
				p.happen(fmt.Sprintf("%s %s %s", to.name, when, kind))
			}
			if p.on.agent == p && !p.noPlane && p.linked(p.on.name, plane) && p.linked(to.name, plane) {
				agent = to.agent
			}
		})
		return agent
	}
	return each(receivers, func(to *simulated) wire.MemberAnswer {
		answer := wire.MemberAnswer{Node: to.name, Error: "no answer"}
		if agent := reaches(to, "gets"); agent != nil {
			result, err := agent.Answer(ctx, p.on.name, kind, encoded)
			if reaches(to, "answers") == agent && err == nil {
				answer.Error = ""
				answer.Body, _ = json.Marshal(result)
			}
		}
		if answer.Error != "" {
			retry.Sleep(ctx, time.Second)
		}
		return answer
	}), nil
}

// server is the driver of a process.
type server process

func (s *server) query(ctx context.Context, address string, read func(*simulated)) (err error) {
	hangs := false
	s.locked(func() {
		m := s.named(address)
		hangs = !s.linked(s.on.name, address)
		if s.on.agent != (*process)(s) || !m.up || hangs {
			err = errDead
		} else {
			read(m)
		}
	})
	if hangs {
		retry.Sleep(ctx, time.Minute)
	}
	return err
}

func (s *server) Describe(ctx context.Context) (p Profile, err error) {
	err = s.query(ctx, s.on.name, func(m *simulated) {
		p.ID = m.name
		if m.source != nil {
			p.Source = m.source.name
		}
	})
	return p, err
}

func (s *server) Ask(ctx context.Context, address string) (p Peer, err error) {
	err = s.query(ctx, address, func(m *simulated) { p = Peer{m.name, m.writable} })
	return p, err
}

func (s *server) TryReplication(ctx context.Context, address string) error {
	return s.query(ctx, address, func(*simulated) {})
}

func (s *server) Judge(Move) []Problem { return nil }

func (s *server) Position(ctx context.Context) (position string, err error) {
	err = s.query(ctx, s.on.name, func(m *simulated) { position = strconv.Itoa(len(m.log)) })
	return position, err
}

func (s *server) HasApplied(ctx context.Context, address, position string) (applied bool, err error) {
	length, _ := strconv.Atoi(position)
	err = s.query(ctx, address, func(m *simulated) { applied = len(m.log) >= length })
	return applied, err
}

func (s *server) change(event string, effect func()) error {
	return (*process)(s).change(event, true, effect)
}

func (s *server) Prepare(_ context.Context, m Move) error {
	return s.change("prepare", func() { s.on.slots = m.Self == m.Successor.Node })
}

func (s *server) CleanUp(context.Context, Move) error {
	return s.change("clean up", func() { s.on.slots = false })
}

func (s *server) Fence(ctx context.Context, _ Move) (position string, err error) {
	var starts int
	if err := s.change("fence", func() { s.on.writable, starts = false, s.on.starts }); err != nil {
		return "", err
	}
	retry.Sleep(ctx, 100*time.Millisecond)
	if err := s.change("end", func() {
		if s.on.starts == starts {
			position = strconv.Itoa(len(s.on.log))
		}
	}); err != nil || position == "" {
		return "", errors.New("it has not ended cleanly")
	}
	return position, nil
}

func (s *server) KeepFence(context.Context, Move, string) error { return nil }

func (s *server) Lift(context.Context, Move) error {
	return s.change("lift", func() { s.on.writable = true })
}

func (s *server) Promote(context.Context, Move) error {
	return s.change("promote", func() { s.on.writable, s.on.source = true, nil })
}

func (s *server) Follow(ctx context.Context, _ Move, address, _ string) error {
	if err := s.change("follow", func() { s.on.source, s.on.slots = s.named(address), false }); err != nil {
		return err
	}
	return s.query(ctx, address, func(*simulated) {})
}
