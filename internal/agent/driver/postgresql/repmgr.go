package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// repmgr's daemons promote a standby if the primary is away for too long, so they are paused while the primary stops in place. This file
// has the primary's part, repmgr_daemon.go the part of each node, and repmgr_judge.go the decision.
//
//  1. The primary's agent saves noteStopping, and only then asks each agent to pause its own daemon.
//  2. An agent saves notePause before it pauses. It saves nothing for a daemon that a person has paused, and so never resumes that one.
//  3. Once the primary is back as the only primary, its agent clears noteStopping.
//  4. An agent resumes its daemon only after it has itself asked the primary's agent, and has heard that noteStopping is clear.
//
// No request orders a daemon to resume, so one that is late or repeated cannot end the pause of a later stop. If anything dies, the daemons stay
// paused, and status checks continue with step 3 or 4.

// The notes about repmgr.
const (
	noteStopping = "repmgr_stopping" // set while the primary needs the pause
	noteBack     = "repmgr_back"     // when noteStopping was cleared
	// noteAsked lists the nodes that were asked to pause, and have not confirmed the end of that pause.
	noteAsked = driver.PersistentPrefix + "repmgr_asked"
	// notePause is the pause of this node's own daemon, as JSON.
	notePause = driver.PersistentPrefix + "repmgr_pause"
)

const (
	// prepareTimeout is how long Prepare waits for a member that does not answer.
	prepareTimeout = 45 * time.Second
	// resumeTimeout is how long Finish waits for the daemons. By default, a daemon tries to reach its primary every 10 s.
	resumeTimeout = 20 * time.Second
)

// repmgr is the driver's state for a cluster under repmgr.
type repmgr struct {
	*postgresql
	silent atomic.Pointer[[]string] // the nodes in noteAsked whose agents did not answer the last reminder; may be nil

	// pausing is held while the own daemon and notePause are read or changed. Lock order: pausing, then mu.
	pausing sync.Mutex

	mu    sync.Mutex // guards the fields below
	known repmgrMemory
	read  time.Time // when CleanUp last read the registered nodes
}

// repmgrMemory is what the driver needs while its server is down. It is the zero value without repmgr.
type repmgrMemory struct {
	System  string `json:"system,omitempty"`
	Primary bool   `json:"primary,omitempty"`
	// Database has repmgr's extension, and Others are the other registered nodes.
	Database string       `json:"database,omitempty"`
	Others   []repmgrNode `json:"others,omitempty"`
}

func (r *repmgr) memory() repmgrMemory {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known
}

// note updates the memory with an answer of the own server, and returns the result. The answer may be nil.
func (r *repmgr) note(own *server) repmgrMemory {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case own == nil:
	case own.underRepmgr():
		if own.Standby {
			r.read = time.Time{}
		}
		r.known.System, r.known.Primary = own.System, !own.Standby
	default:
		r.known = repmgrMemory{}
	}
	return r.known
}

// refreshNodes keeps a primary's memory of the registered nodes fresh, also if nothing predicts its stop in place.
func (r *repmgr) refreshNodes(ctx context.Context) {
	const interval = 10 * time.Minute
	r.mu.Lock()
	due := r.known.Primary && time.Since(r.read) > interval
	if due {
		r.read = time.Now()
	}
	r.mu.Unlock()
	if due {
		_, _ = r.describe(ctx) // a plan reports the error
	}
}

// underRepmgr reports whether the server has loaded repmgr's library, or a daemon of another node watches it.
func (s *server) underRepmgr() bool { return s.RepmgrSession || s.loads("repmgr") }

// announcePause makes the plan say what a stop in place does to repmgr.
func announcePause(c driver.Config, own *server, f *driver.Facts) {
	if own != nil && own.underRepmgr() && f.HandOverMode == driver.CannotHandOver && !c.CustomHandOver && c.HandOver == nil {
		f.Mark(driver.Downtime, reason.New(record.ReasonNoHandOver,
			"this primary stops without a hand-over, so writes fail until it is back; repmgr's daemons are paused meanwhile, so nothing fails over"))
	}
}

// CheckPause implements driver.Pauser.
func (p *postgresql) CheckPause(ctx context.Context, stop driver.StopKind) *handover.Problem {
	if !p.repmgr.memory().Primary {
		return nil
	}
	s, err := p.repmgr.survey(ctx, stop)
	switch {
	case errors.Is(err, driver.ErrNoPost) && stop == driver.PreparedStop: // repliagent check has tested all that it can
		return nil
	case err != nil:
		return asProblem(err)
	}
	return s.judge()
}

// asProblem counts any error that is no handover.Problem as passing.
func asProblem(err error) *handover.Problem {
	if problem, is := errors.AsType[*handover.Problem](err); is {
		return problem
	}
	return new(handover.Delay("the agent cannot tell whether repmgr's daemons would promote a standby: %s", err))
}

// survey asks for the state of all daemons.
func (r *repmgr) survey(ctx context.Context, stop driver.StopKind) (*survey, error) {
	s := &survey{stop: stop, user: pg.QuotedUser(r.config)}
	if stop != driver.SilentStop {
		own, err := r.describe(ctx)
		switch {
		case pg.WithCode(err, pg.CannotConnectNow) != nil:
			s.stop = driver.SilentStop
		case err != nil:
			return nil, err
		case own.Unread:
			return nil, new(handover.Refusal("the agent cannot pause repmgr's daemons: %s", own.Refusal.Cause).Advise("%s", own.Refusal.Advice))
		default:
			s.own = own
		}
	}
	known := r.memory()
	s.database, s.nodes = cmp.Or(known.Database, "repmgr"), slices.Clone(known.Others)
	if s.own != nil {
		s.nodes = s.own.watchers()
	}
	if s.own != nil && len(s.nodes) == 0 {
		return s, nil
	}
	answers, err := r.ask(ctx, kindDescribe, "")
	if err != nil {
		return nil, err
	}
	s.add(known.System, answers)
	var elsewhere []string // a witness has other data, so its agent is usually in another shard
	for _, n := range s.nodes {
		if n.Type == witnessNode && s.daemonOf(n) == nil && !slices.ContainsFunc(answers, func(a wire.MemberAnswer) bool { return a.Node == n.Name }) {
			elsewhere = append(elsewhere, n.Name)
		}
	}
	if answers, err = r.ask(ctx, kindDescribe, elsewhere...); err != nil {
		return nil, err
	}
	s.add(known.System, answers)
	s.seen = driver.Each(s.nodes, func(n repmgrNode) sighting {
		if d := s.daemonOf(n); d != nil && !d.Unread {
			return unseen
		}
		return r.look(ctx, n, known)
	})
	return s, nil
}

// ask sends a request to the agents of some nodes. The node "" stands for all others of the shard.
func (r *repmgr) ask(ctx context.Context, kind string, nodes ...string) (answers []wire.MemberAnswer, err error) {
	if r.config.Post == nil {
		return nil, driver.ErrNoPost
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	type result struct {
		answers []wire.MemberAnswer
		err     error
	}
	for _, one := range driver.Each(nodes, func(node string) (one result) {
		one.answers, one.err = r.config.Post(ctx, node, kind, struct{}{})
		return one
	}) {
		answers, err = append(answers, one.answers...), cmp.Or(err, one.err)
	}
	return answers, err
}

// pausedView shows whether a server's daemon is paused. The right to read it is no right to pause, unlike a right on repmgr's schema.
const pausedView = "public.repmgrd_paused"

// look asks a server directly whether its daemon is paused. It uses the driver's ordinary login.
func (r *repmgr) look(ctx context.Context, n repmgrNode, known repmgrMemory) sighting {
	if n.Address == "" {
		return unseen
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	client := pg.NewClient(inDatabase(r.config, known.Database), n.Address)
	defer client.Close()
	theirs, err := readServer(ctx, client)
	switch {
	case err != nil || theirs.System != known.System:
		return unseen
	case !theirs.Standby && r.isOwn(ctx, theirs): // a conninfo with localhost means another server on each machine
		return unseen
	case !theirs.Standby:
		return seenPromoted
	}
	if paused, _ := client.Run(ctx, "SELECT * FROM "+pausedView); string(paused) == "t" { // the view is optional
		return seenPaused
	}
	return unseen
}

// isOwn reports whether an answer comes from this node's server.
func (r *repmgr) isOwn(ctx context.Context, theirs *server) bool {
	own, err := readServer(ctx, r.own())
	return err == nil && own.is(theirs)
}

// pauseAll returns nil once no daemon can promote a standby. It does nothing unless the server is a primary under repmgr.
func (r *repmgr) pauseAll(ctx context.Context, notes driver.Notes) error {
	if !r.memory().Primary {
		return nil
	}
	var lasting error
	err := driver.Await(ctx, prepareTimeout, func(ctx context.Context) error {
		err := r.tryToPause(ctx, notes)
		if err != nil && !asProblem(err).Passing {
			lasting, err = err, nil
		}
		return err
	})
	if err = cmp.Or(lasting, err); err != nil {
		return reason.Errorf("nothing was stopped: %w", asProblem(err))
	}
	return nil
}

func (r *repmgr) tryToPause(ctx context.Context, notes driver.Notes) error {
	s, err := r.survey(ctx, driver.PreparedStop)
	if err != nil {
		return err
	}
	if problem := s.judge(); problem != nil {
		problem.Passing = problem.Passing || s.own == nil // the server is starting, and may be a standby by now
		return problem
	}
	nodes := s.toPause()
	if s.own == nil || len(nodes) == 0 && (len(s.nodes) == 0 || !s.own.needsPause()) {
		return nil
	}
	asked := slices.Concat(strings.Fields(notes.Get(noteAsked)), nodes)
	slices.Sort(asked)
	for _, note := range [][2]string{{noteStopping, "true"}, {noteAsked, strings.Join(slices.Compact(asked), " ")},
		{driver.NoteLeft, "repmgr's daemons are paused, and the agents resume them once this primary is back"}} {
		if err := notes.Set(note[0], note[1]); err != nil {
			return err
		}
	}
	r.silent.Store(nil)
	answers, err := r.ask(ctx, kindPause, nodes...)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(answers, func(a wire.MemberAnswer) bool { return a.Error != "" }); at >= 0 {
		return new(handover.Delay("repmgrd on %s was not paused: %s", answers[at].Node, answers[at].Error))
	}
	// The primary's daemon promotes nothing, but it may run a command that fences the primary while its standbys are away.
	if err := r.pause(ctx, ownPause{ForOwnServer: true}); err != nil {
		return err
	}
	// Only this second survey decides. It also finds a promotion that had begun before the pause.
	after, err := r.survey(ctx, driver.HeldStop)
	if err != nil {
		return err
	}
	if len(after.promoted()) > len(s.promoted()) {
		return new(replaced(after.promoted()))
	}
	if problem := after.judge(); problem != nil {
		return new(handover.Delay("%s", problem.Cause).Advise("%s", problem.Advice))
	}
	return nil
}

// resumeAll ends the pause. Call it only once the server is back, and no other member is a primary beside it. After resumeTimeout it only warns
// of the daemons that are still paused, and leaves them to CleanUp.
func (r *repmgr) resumeAll(ctx context.Context, notes driver.Notes) error {
	if notes.Get(noteStopping) != "" {
		if err := cmp.Or(notes.Set(noteBack, time.Now().Format(time.RFC3339)), notes.Set(noteStopping, "")); err != nil {
			return err
		}
	}
	if notes.Get(noteBack) == "" { // this stop has paused nothing
		return nil
	}
	back, _ := time.Parse(time.RFC3339, notes.Get(noteBack)) // after an error, the time is over
	err := cmp.Or(r.resume(ctx), r.remind(ctx))
	if err == nil || time.Since(back).Abs() < resumeTimeout {
		return err
	}
	return driver.Warn(notes, reason.Errorf("%w", err).Advise("the agents keep trying, and replictl doctor shows the command that resumes it"))
}

// remind makes the nodes in noteAsked check whether their pause can end. It returns an error while any may be paused.
func (r *repmgr) remind(ctx context.Context) error {
	asked := strings.Fields(r.get(noteAsked))
	if len(asked) == 0 {
		return nil
	}
	answers, err := r.ask(ctx, kindRemind, asked...)
	if err != nil {
		return fmt.Errorf("repmgrd may still be paused on %s: %w", machine.Some(asked), err)
	}
	var left, silent, causes []string
	for _, a := range answers { // a node that was forgotten has no answer
		var why string
		if a.Error != "" || json.Unmarshal(a.Body, &why) != nil {
			silent, why = append(silent, a.Node), "its agent does not answer"
		}
		if why != "" {
			left, causes = append(left, a.Node), append(causes, "repmgrd is still paused on "+a.Node+": "+why)
		}
	}
	r.silent.Store(&silent)
	if len(left) < len(asked) {
		err = r.config.Notes.Set(noteAsked, strings.Join(left, " "))
	}
	if err == nil && len(left) > 0 {
		err = errors.New(strings.Join(causes, "; "))
	}
	return err
}

// CleanUp implements driver.Cleaner. It returns no error, because a paused daemon must not delay the restart that may be its cure. ReportPause
// reports what is left.
func (p *postgresql) CleanUp(ctx context.Context) error {
	_ = p.repmgr.resume(ctx)
	_ = p.repmgr.remind(ctx)
	p.repmgr.refreshNodes(ctx)
	if p.mover != nil {
		_ = p.mover.refreshPassword(ctx) // the primary's prediction reports a login that fails
	}
	return nil
}

// ReportPause implements driver.Pauser.
func (p *postgresql) ReportPause(f *driver.Facts) {
	r := p.repmgr
	pause, paused := r.ownPause()
	f.Forwarding = f.Forwarding || r.memory().System != "" || paused || r.get(noteAsked) != ""
	const advice = "The agents resume it once the primary is back and they can reach each other. To resume it now, run %s as PostgreSQL's user on %s."
	// The daemon of a primary that is down does no harm, and nobody could resume it.
	if paused && (!pause.ForOwnServer || f.Status != wire.StatusUnavailable) {
		f.NeedsOperator(record.ObstacleRisk, reason.New(record.ReasonLeftPaused, "repmgrd was paused for a stop of the primary, and would not fail over").
			Advise(advice, pause.command(), "this node"))
	}
	if silent := r.silent.Load(); silent != nil && len(*silent) > 0 {
		f.NeedsOperator(record.ObstacleRisk, reason.New(record.ReasonLeftPaused, "repmgrd was paused on %s, whose agent has not confirmed that it is resumed",
			machine.Some(*silent)).Advise(advice, ownPause{}.command(), "that node"))
	}
}

// get returns a note, or "".
func (r *repmgr) get(key string) string {
	if r.config.Notes == nil {
		return ""
	}
	return r.config.Notes.Get(key)
}
