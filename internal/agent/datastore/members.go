package datastore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// This file connects package handover to the driver, the supervisor and the agent. plain_hand_over.go uses the result.

// runningAgent is what a hand-over needs of the agent. It goes on outside any action, because it has to outlast its run.
type runningAgent interface {
	AskMembers(ctx context.Context, node, kind string, body any) ([]wire.MemberAnswer, error)
	RunAside(ctx context.Context, action string) error
	Busy() bool
	Recheck()
}

// Attach gives the datastore its agent. Call it before that agent runs. The receiver may be nil.
func (d *Datastore) Attach(a runningAgent) {
	if d != nil {
		d.agent = a
	}
}

// FinishHandOvers brings each open hand-over to its end, until ctx ends. Call it once the agent is ready. The receiver may be nil.
func (d *Datastore) FinishHandOvers(ctx context.Context) {
	if d != nil && d.member != nil {
		d.member.Run(ctx)
	}
}

// AnswerMember answers a request of another node's agent. The answer is nil if this node takes no part in such work.
func (d *Datastore) AnswerMember(ctx context.Context, from, kind string, body []byte) (answer any, err error) {
	if handover.Handles(kind) && d.member != nil {
		return d.member.Answer(ctx, from, kind, body)
	}
	err = d.server.with(func(dr driver.Driver) (err error) {
		if consulter, consults := dr.(driver.Consulter); consults && !handover.Handles(kind) {
			answer, err = consulter.Consult(ctx, from, kind, body)
		}
		return err
	})
	return answer, err
}

func (d *Datastore) post(ctx context.Context, node, kind string, body any) ([]wire.MemberAnswer, error) {
	if d.agent == nil {
		return nil, driver.ErrNoPost
	}
	return d.agent.AskMembers(ctx, node, kind, body)
}

// fenced reports whether only the open hand-over may make the server writable.
func (d *Datastore) fenced() bool { return d.handOverState().Fenced }

func (d *Datastore) handOverState() handover.State {
	if d.member == nil {
		return handover.State{}
	}
	return d.member.State()
}

// handOverConfig returns nil unless the agent's file has primary: hand_over.
func (d *Datastore) handOverConfig(c Config) *driver.HandOverConfig {
	h := d.file.HandOver
	if !d.file.Primary.Has(config.PrimaryHandOver) {
		return nil
	}
	password := func(key string, secret *config.Secret) func() (string, error) {
		read := c.Secret(secret)
		return func() (password string, err error) {
			if read != nil {
				password, err = read()
			}
			if err != nil {
				return "", new(handover.Refusal("datastore.hand_over.%s.password cannot be used: %s", key, err))
			}
			return password, nil
		}
	}
	given := &driver.HandOverConfig{Members: h.Members, OptionFile: h.OptionFile, Accept: h.Accept, ByActions: h.Leave != "",
		Admin:       driver.LazyLogin{Address: h.Admin.Socket, User: h.Admin.User, Password: password("admin", h.Admin.Password)},
		Replication: driver.LazyLogin{User: h.Replication.User, Password: password("replication", h.Replication.Password)}}
	if t := h.Replication.TLS; t != nil {
		given.ReplicationTLS = &driver.ReplicationTLS{CAFile: t.CAFile, CertFile: t.CertFile, KeyFile: t.KeyFile, OnlyCA: t.Verify == "ca", Load: t.Load}
	}
	if d.restartsAside() {
		given.Restart = func(ctx context.Context) error { return d.supervisor.Restart(ctx, supervisor.Order{Action: aside{d}}) }
	}
	return given
}

func (d *Datastore) restartsAside() bool { return d.file.Restarts() && d.supervisor.Traits().Restarts }

// aside lets a supervisor work outside an action.
type aside struct{ *Datastore }

func (a aside) Say(format string, args ...any) { a.log.Info(fmt.Sprintf(format, args...)) }

func (a aside) Command(ctx context.Context, name string) error { return a.agent.RunAside(ctx, name) }

// clientsTimeout limits the actions leave and arrive, during which clients wait.
const clientsTimeout = time.Minute

func (d *Datastore) newMember(c Config) *handover.Member {
	hook := func(name string) func(context.Context) error {
		if name == "" {
			return nil
		}
		return func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, clientsTimeout)
			defer cancel()
			return d.agent.RunAside(ctx, name)
		}
	}
	h := d.file.HandOver
	return handover.New(handover.Config{Node: c.Node.Node, Address: d.file.Address, Members: h.Members, Dir: c.DataDir, Server: movingServer{d.server},
		Post: d.post, Complete: d.completeProfile, WhileIdle: d.whileIdle, Leave: hook(h.Leave), Arrive: hook(h.Arrive),
		Changed: func() { d.agent.Recheck() }, Log: c.Log})
}

// completeProfile adds what the agent's file and the server's status say about a hand-over.
func (d *Datastore) completeProfile(ctx context.Context, p *handover.Profile, asked bool) {
	status, _ := d.server.check(ctx) // if the check fails, the status is UNKNOWN
	p.MemberID = status.MemberID
	add := func(problem handover.Problem) { p.Problems = append(p.Problems, problem) }
	switch {
	case d.file.Container != nil || machine.HasOtherRoot(status.PID):
		p.Problems = []handover.Problem{handover.Refusal("it runs in a container, where the agent makes no hand-over").
			Advise("write primary: in_place in the agent's file")}
	case !d.allows(record.ActionHandOver):
		add(handover.Refusal("its agent may not take part in a hand-over").Advise("add hand_over to datastore.allow"))
	case d.kind.FenceRestarts && !d.restartsAside() && !asked:
		add(handover.Refusal("a hand-over restarts this primary, and its agent may not do that").Advise("add restart to datastore.allow, and set datastore.unit"))
	case status.Status != wire.StatusHealthy:
		add(handover.Delay("it is %s: %s", status.Status, status.WhyStatus().Value().Cause))
	case !asked && status.Has(driver.Unsafe):
		add(handover.Delay("%s", status.Why(driver.Unsafe).Value().Cause))
	case asked:
		if err := d.busy(); err != nil {
			add(handover.Delay("%s", err))
		}
	}
	if d.file.HandOver.NeverPrimary {
		p.Barred = append(p.Barred, handover.Refusal("its agent's file has never_primary"))
	}
	for _, work := range status.OtherWork() {
		p.Work = append(p.Work, handover.Delay("%s", work.Cause))
	}
}

// busy returns why the node is not free for another node's hand-over, or nil.
func (d *Datastore) busy() error {
	switch todo, err := d.pending.read(); {
	case err != nil:
		return err
	case todo.Stop.pending(d.server.latest.Load().StartID):
		return errors.New("it is held, or about to stop")
	case d.agent != nil && d.agent.Busy() || todo.Finish:
		return errors.New("an action is working on it")
	}
	return nil
}

func (d *Datastore) whileIdle(do func() error) error {
	if err := driver.Await(context.Background(), d.file.Timeout, func(context.Context) error {
		if !d.acting.TryLock() { // a status check holds it briefly
			return errors.New("an action is working on it")
		}
		return nil
	}); err != nil {
		return err
	}
	defer d.acting.Unlock()
	if err := d.busy(); err != nil {
		return err
	}
	return do()
}

// movingServer passes each call to the present driver, which is replaced when a password changes.
type movingServer struct{ server *server }

func moving[T any](m movingServer, call func(handover.Server) (T, error)) (result T, err error) {
	err = m.do(func(s handover.Server) (err error) {
		result, err = call(s)
		return err
	})
	return result, err
}

func (m movingServer) do(call func(handover.Server) error) error {
	return m.server.with(func(d driver.Driver) error { return call(d.(driver.Mover).Moving()) })
}

func (m movingServer) Describe(ctx context.Context) (handover.Profile, error) {
	return moving(m, func(s handover.Server) (handover.Profile, error) { return s.Describe(ctx) })
}

func (m movingServer) Ask(ctx context.Context, address string) (handover.Peer, error) {
	return moving(m, func(s handover.Server) (handover.Peer, error) { return s.Ask(ctx, address) })
}

func (m movingServer) TryReplication(ctx context.Context, address string) error {
	return m.do(func(s handover.Server) error { return s.TryReplication(ctx, address) })
}

func (m movingServer) Judge(move handover.Move) []handover.Problem {
	problems, err := moving(m, func(s handover.Server) ([]handover.Problem, error) { return s.Judge(move), nil })
	if err != nil {
		return []handover.Problem{handover.Delay("the successor cannot be judged: %s", err)}
	}
	return problems
}

func (m movingServer) Position(ctx context.Context) (string, error) {
	return moving(m, func(s handover.Server) (string, error) { return s.Position(ctx) })
}

func (m movingServer) HasApplied(ctx context.Context, address, position string) (bool, error) {
	return moving(m, func(s handover.Server) (bool, error) { return s.HasApplied(ctx, address, position) })
}

func (m movingServer) Prepare(ctx context.Context, move handover.Move) error {
	return m.do(func(s handover.Server) error { return s.Prepare(ctx, move) })
}

func (m movingServer) CleanUp(ctx context.Context, move handover.Move) error {
	return m.do(func(s handover.Server) error { return s.CleanUp(ctx, move) })
}

func (m movingServer) Fence(ctx context.Context, move handover.Move) (string, error) {
	return moving(m, func(s handover.Server) (string, error) { return s.Fence(ctx, move) })
}

func (m movingServer) KeepFence(ctx context.Context, move handover.Move, position string) error {
	return m.do(func(s handover.Server) error { return s.KeepFence(ctx, move, position) })
}

func (m movingServer) Lift(ctx context.Context, move handover.Move) error {
	return m.do(func(s handover.Server) error { return s.Lift(ctx, move) })
}

func (m movingServer) Promote(ctx context.Context, move handover.Move) error {
	return m.do(func(s handover.Server) error { return s.Promote(ctx, move) })
}

func (m movingServer) Follow(ctx context.Context, move handover.Move, address, position string) error {
	return m.do(func(s handover.Server) error { return s.Follow(ctx, move, address, position) })
}
