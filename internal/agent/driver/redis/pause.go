package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// This file keeps and ends the pause of a hand-over under Sentinel. outcome.go decides when the pause may end.

// These notes record a pause of writes, so that Finish can end it.
const (
	notePaused = "paused"  // the address that Sentinel had for this server
	noteAsked  = "asked"   // set if Sentinel may have accepted SENTINEL FAILOVER
	noteRunID  = "process" // the run id of the process that is paused
	noteGroup  = "group"   // the exported fields of pause, as JSON; saved notes may lack it
)

// longestPause is the timeout of CLIENT PAUSE. It ends the pause if the agent has died.
const longestPause = 3 * time.Minute

// pause describes a pause of writes, and the group at its start.
type pause struct {
	Since                      time.Time
	Name                       string
	Epoch                      int64
	DownAfter, FailoverTimeout time.Duration
	Candidates                 []string
	Sentinels                  []string // the other Sentinels that were up

	address, runID string
	asked          bool
}

func newPause(own *server, g *group, candidates []string, now time.Time) *pause {
	p := &pause{Since: now, Name: g.Primary.text("name"), Epoch: g.Primary.number("config-epoch"), Candidates: candidates,
		DownAfter:       time.Duration(g.Primary.number("down-after-milliseconds")) * time.Millisecond,
		FailoverTimeout: time.Duration(g.Primary.number("failover-timeout")) * time.Millisecond,
		address:         g.Primary.address(), runID: own.Info.text("run_id")}
	for _, other := range g.Sentinels {
		if !flagged(other, "s_down") {
			p.Sentinels = append(p.Sentinels, other.address())
		}
	}
	return p
}

func (p *pause) note(notes driver.Notes) error {
	encoded, _ := json.Marshal(p) // these field types always encode
	for _, note := range [][2]string{{noteGroup, string(encoded)}, {noteRunID, p.runID}, {notePaused, p.address}} {
		if err := notes.Set(note[0], note[1]); err != nil {
			return err
		}
	}
	return nil
}

// notedPause returns nil if the notes are nil, or have no pause.
func notedPause(notes driver.Notes) *pause {
	if notes == nil || notes.Get(notePaused) == "" {
		return nil
	}
	p := &pause{address: notes.Get(notePaused), runID: notes.Get(noteRunID), asked: notes.Get(noteAsked) != ""}
	_ = json.Unmarshal([]byte(notes.Get(noteGroup)), p) // without this note, only the node's own Sentinel is asked
	return p
}

// pauseWrites begins or renews the pause.
func (r *redis) pauseWrites(ctx context.Context) error {
	if err := r.own().Do(ctx, "CLIENT", "PAUSE", longestPause.Milliseconds(), "WRITE").Err(); err != nil {
		return fmt.Errorf("pause writes: %w", err)
	}
	return nil
}

func (r *redis) resumeWrites(ctx context.Context) error {
	err := r.own().Do(ctx, "CLIENT", "UNPAUSE").Err()
	if isRefusal(err) {
		r.stall.Store(&stall{reason.Text("the server refuses the driver's CLIENT UNPAUSE"), "Give the driver's user the right +client|unpause."})
	}
	if err != nil {
		return fmt.Errorf("resume writes: %w", err)
	}
	return nil
}

// endPause ends the pause if that is safe. Otherwise it renews the pause, and returns the reason.
func (r *redis) endPause(ctx context.Context, p *pause, notes driver.Notes) error {
	own, err := readInfo(ctx, r.own())
	switch {
	case err != nil:
		return err
	case r.sentinel == nil:
		return r.resumeWrites(ctx)
	case own.Info.text("run_id") != p.runID: // a restart has ended the pause
		return r.restoreRole(ctx, notes)
	case !own.isPrimary():
		return r.resumeAsReplica(ctx, own.upstream(), notes)
	}
	o := r.askOutcome(ctx, p)
	switch {
	case o.stall != nil:
		return r.keepPause(ctx, o.stall)
	case o.successor == "":
		return r.resumeAsPrimary(ctx, p, o, notes)
	}
	// Sentinel cannot demote this server itself, because the pause also blocks Sentinel's commands.
	if err := follow(ctx, r.own(), o.successor); err != nil {
		r.stall.Store(&stall{reason.Errorf("the old primary has not accepted REPLICAOF, and so does not follow %s", reason.Named(o.successor)),
			"Check that the driver's user has the right +replicaof. " + unpauseLoses})
		return r.keepPause(ctx, err)
	}
	return r.resumeAsReplica(ctx, o.successor, notes)
}

func (r *redis) keepPause(ctx context.Context, why error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // hung members may have used up the time in ctx
	defer cancel()
	return reason.New(record.ReasonWritesPaused, "writes are paused for a hand-over: %w", errors.Join(why, r.pauseWrites(ctx)))
}

func (r *redis) resumeAsReplica(ctx context.Context, successor string, notes driver.Notes) error {
	return errors.Join(r.saveRole(ctx, successor, notes), r.resumeWrites(ctx))
}

// resumeAsPrimary ends a pause that has led to no promotion. A Sentinel that considers the paused server down can begin a failover up
// to the last moment. So the driver asks once more afterwards, and pauses writes again while that Sentinel is still being elected.
func (r *redis) resumeAsPrimary(ctx context.Context, p *pause, o outcome, notes driver.Notes) error {
	if err := r.resumeWrites(ctx); err != nil {
		return err
	}
	if p.looksDown(time.Now()) {
		const answersArrive = 20 * time.Millisecond
		time.Sleep(answersArrive)
		views := r.askSentinels(context.WithoutCancel(ctx), p, o.answered)
		if p.named(views) != "" || slices.ContainsFunc(views, sentinelView.failsOver) {
			return r.keepPause(ctx, failingOver)
		}
	}
	if o.warning != nil {
		return driver.Warn(notes, o.warning)
	}
	return nil
}

// askOutcome asks the Sentinels and the candidates for the outcome of the hand-over.
func (r *redis) askOutcome(ctx context.Context, p *pause) outcome {
	s := survey{at: time.Now(), renamed: r.names, sentinels: r.askSentinels(ctx, p, []string{r.sentinel.address})}
	if p.named(s.sentinels) == "" && p.mayPromote(s.at) && !p.justAsked(s.at, s.sentinels[0]) {
		s.sentinels = append(s.sentinels, r.askSentinels(ctx, p, p.Sentinels)...)
	}
	if named := p.named(s.sentinels); named != "" {
		s.servers = []roleView{r.askRole(ctx, named)}
	} else if p.mayPromote(s.at) {
		s.servers = driver.Each(p.Candidates, func(address string) roleView { return r.askRole(ctx, address) })
	}
	o := p.judge(s)
	// A process that has hung may answer before it handles an older request. So one survey that shows no failover is not enough.
	const quietFor = time.Second
	switch {
	case o.stall != nil || o.successor != "" || !p.asked:
		r.quietSince = time.Time{}
	case r.quietSince.IsZero():
		r.quietSince, o.stall = time.Now(), failingOver
	case s.at.Sub(r.quietSince) < quietFor:
		o.stall = failingOver
	}
	if o.stall != nil && ctx.Err() == nil {
		r.stall.Store(o.stall)
	}
	return o
}

// askSentinels uses the login of the node's own Sentinel for all Sentinels.
func (r *redis) askSentinels(ctx context.Context, p *pause, addresses []string) []sentinelView {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	return driver.Each(addresses, func(address string) sentinelView {
		if address == r.sentinel.address {
			return r.sentinel.view(ctx)
		}
		return (&sentinel{client: r.otherSentinels.Get(address), address: address, name: p.Name}).view(ctx)
	})
}

func (r *redis) askRole(ctx context.Context, address string) roleView {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	s, err := readInfo(ctx, r.servers.Get(address))
	if err != nil {
		return roleView{address: address, err: err}
	}
	return roleView{address: address, runID: s.Info.text("run_id"), primary: s.isPrimary()}
}
