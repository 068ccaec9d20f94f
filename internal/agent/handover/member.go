package handover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

const (
	// askTimeout limits a query of another server, and postTimeout a request to another agent.
	askTimeout, postTimeout = 2 * time.Second, 5 * time.Second
	// quickPoll and slowPoll are the times between two tries while clients may be waiting, and after oldAfter.
	quickPoll, slowPoll = 20 * time.Millisecond, time.Second
	// oldAfter is the time in which a person may have promoted a member. After it, a server becomes writable only if all others answer.
	oldAfter = time.Minute
	// abandonAfter is when a replica gives up a hand-over whose primary still leads, and whose agent cannot be asked.
	abandonAfter = 10 * time.Minute
)

// ErrExtraWrites is wrapped by the error of a Server whose old primary has writes beyond its final position.
var ErrExtraWrites = errors.New("it has taken writes after its fence")

// Config connects a Member to its agent.
type Config struct {
	Node    string
	Address string   // of this node's server
	Members []string // the addresses in the agent's file
	Dir     string   // the agent's data directory; "" outside a running agent
	Server  Server
	Post    Post
	// Complete adds what the agent knows to the driver's profile. The argument asked is true if another node asks for it.
	Complete func(ctx context.Context, p *Profile, asked bool)
	// WhileIdle calls do() unless an action or a hold works on the node, and lets none begin meanwhile.
	WhileIdle func(do func() error) error
	// Leave and Arrive move the clients. They are nil if the clients find the primary.
	Leave, Arrive func(context.Context) error
	// Changed is called after each change of the record. It must return quickly.
	Changed func()
	Log     hclog.Logger
}

// Member is one node's part in hand-overs. It is safe for concurrent use.
type Member struct {
	Config
	wake chan struct{} // buffers one signal
	// preparing keeps Server.CleanUp from overtaking Server.Prepare. Take it before mu.
	preparing sync.Mutex
	// askedPrimary belongs to Run.
	askedPrimary time.Time

	mu      sync.Mutex
	loaded  bool
	record  Record
	changed chan struct{} // closed and replaced when the record changes
	// ordered is true while HandOver advances the record. Without it, a primary that has not released undoes.
	ordered bool
	// verified is true if this process has just made the checks for the phase Taking.
	verified bool
	trouble  error // why the last try has not ended the phase; may be nil
}

// New returns a Member. It reads no file yet.
func New(c Config) *Member {
	return &Member{Config: c, wake: make(chan struct{}, 1), changed: make(chan struct{})}
}

// read returns the record, and a channel that is closed at its next change.
func (m *Member) read() (Record, <-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.load()
	return m.record, m.changed, err
}

func (m *Member) load() (err error) {
	if !m.loaded && m.Dir != "" {
		m.record, err = Read(m.Dir)
		m.record.Move.Self, m.loaded = m.Node, err == nil
	}
	return err
}

// errOvertaken means that the record has changed since the caller read it.
var errOvertaken = errors.New("the hand-over has gone on meanwhile")

// save replaces the record if it is still in the hand-over and the phase of old. It returns once the new record is on disk.
func (m *Member) save(old, next Record) (Record, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.record.Move.ID != old.Move.ID || m.record.Phase != old.Phase {
		return m.record, errOvertaken
	}
	next.Since, next.Move.Self = time.Now(), m.Node
	failpoint.Point(failpoint.HandingOver + " before " + string(next.Phase))
	if err := writeFile(m.Dir, recordFile, next); err != nil {
		m.loaded = false // the write may have reached the disk
		return old, errors.Join(err, m.load())
	}
	failpoint.Point(failpoint.HandingOver + " after " + string(next.Phase))
	m.Log.Info("hand-over", "id", next.Move.ID, "phase", next.Phase, "from", next.Move.Primary.Node, "to", next.Move.Successor.Node, "why", next.Why)
	m.record, m.trouble, m.verified = next, nil, old.Phase == Prepared && next.Phase == Taking
	close(m.changed)
	m.changed = make(chan struct{})
	m.Changed()
	return next, nil
}

// enter moves a record to another phase.
func (m *Member) enter(r Record, phase Phase) error {
	next := r
	next.Phase = phase
	_, err := m.save(r, next)
	return err
}

// giveUp moves a record to a phase in which the role does not move, and notes why.
func (m *Member) giveUp(r Record, phase Phase, why string) error {
	r.Why = why
	return m.enter(r, phase)
}

// Run brings each open hand-over to its end, until ctx ends. Only the agent that owns the data directory may call it.
func (m *Member) Run(ctx context.Context) {
	for ctx.Err() == nil {
		r, changed, err := m.read()
		var again <-chan time.Time
		if err != nil {
			again = time.After(slowPoll)
		} else if r.Phase.Open() && !m.isOrdered() {
			m.noteTrouble(r, m.advance(ctx, r, changed))
			again = time.After(pollInterval(r))
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-m.wake:
		case <-again:
		}
	}
}

// pollInterval grows with the age of a phase. A replica cannot know when the writes end, so it keeps asking often.
func pollInterval(r Record) time.Duration {
	if r.Phase == Prepared && time.Since(r.Since) < oldAfter {
		return quickPoll
	}
	return min(max(time.Since(r.Since)/10, quickPoll/2), slowPoll)
}

func (m *Member) isOrdered() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ordered
}

func (m *Member) noteTrouble(r Record, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.record.Move.ID == r.Move.ID && m.record.Phase == r.Phase && !errors.Is(err, errOvertaken) {
		m.trouble = err
	}
}

// advance tries once to end a phase, and returns why it has not ended.
func (m *Member) advance(ctx context.Context, r Record, changed <-chan struct{}) error {
	if ordered, err := withOrder(m.Dir, r.Move.ID, func(o Order) error { return m.obey(ctx, r, o) }); ordered && err == nil {
		return nil
	}
	switch {
	case r.Phase == Prepared && r.isPrimary():
		m.callOff(ctx, r)
		return m.enter(r, Undone)
	case r.Phase == Prepared:
		ctx, cancel := untilClosed(ctx, changed) // a silent member must not delay the promotion
		defer cancel()
		return m.watch(ctx, r)
	case r.Phase == Fencing:
		return m.giveUp(r, Undoing, "the agent was stopped")
	case r.Phase == Undoing:
		return m.undo(ctx, r)
	case r.Phase == Released:
		return m.awaitSuccessor(ctx, r)
	case r.Phase == Taking:
		return m.promote(ctx, r)
	case r.Phase == Arriving:
		return m.arrive(ctx, r)
	case r.Phase == Following:
		return m.follow(ctx, r)
	case r.Phase == Cleaning:
		return m.cleanUp(ctx, r)
	}
	return reason.Errorf("the agent does not know the phase %q", r.Phase).Advise("upgrade the agent again")
}

func untilClosed(ctx context.Context, closed <-chan struct{}) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-closed:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

func (r Record) isPrimary() bool   { return r.Move.Self == r.Move.Primary.Node }
func (r Record) isSuccessor() bool { return r.Move.Self == r.Move.Successor.Node }

// obey carries out a person's order, if it fits the record.
func (m *Member) obey(ctx context.Context, r Record, o Order) error {
	r.Forced = o.OthersAreOff
	switch takesOver := o.Position != ""; {
	case takesOver && r.isSuccessor() && r.Phase == Prepared:
		return m.decide(ctx, r, o.Position)
	case takesOver && r.isSuccessor() && r.Phase == Taking:
		return m.enter(r, Taking)
	case takesOver:
		return fmt.Errorf("this node is not about to take over; the successor is %s", r.Move.Successor.Node)
	case !r.isPrimary() || !r.Forced || r.Phase != Released && r.Phase != Undoing:
		return errors.New("this node is no primary that waits to take its role back")
	}
	if _, err := m.ask(ctx, r.SuccessorAt); err == nil && r.Phase == Released {
		return fmt.Errorf("the server of %s is not off, and may be taking over; start its agent, or stop that server for good", r.Move.Successor.Node)
	}
	return m.giveUp(r, Undoing, "a person has ordered the primary to take its role back")
}

// arrive moves the clients to this server, which is the primary now.
func (m *Member) arrive(ctx context.Context, r Record) error {
	if m.Arrive != nil {
		own, err := m.ask(ctx, m.Address)
		if err == nil && !own.Leads { // a virtual address must not come to a server that has been replaced meanwhile
			err = errors.New("the server takes no writes")
		}
		if err != nil {
			return m.unlessSuperseded(ctx, r, m.Address, err)
		}
		if err := m.Arrive(ctx); err != nil {
			return reason.Errorf("the clients are not moved: %w", err).Advise("repair that action; the agent repeats it")
		}
	}
	if r.isPrimary() {
		m.callOff(ctx, r)
		return m.enter(r, Undone)
	}
	return m.enter(r, Moved)
}

// follow makes the old primary or a follower replicate from the successor.
func (m *Member) follow(ctx context.Context, r Record) error {
	if err := m.Server.Follow(ctx, r.Move, r.SuccessorAt, r.Position); err != nil {
		return m.unlessSuperseded(ctx, r, r.SuccessorAt, fmt.Errorf("it does not follow %s yet: %w", r.Move.Successor.Node, err))
	}
	return m.enter(r, Moved)
}

// unlessSuperseded returns err, or ends a hand-over that is stuck because another server than the expected one leads.
func (m *Member) unlessSuperseded(ctx context.Context, r Record, expected string, err error) error {
	if time.Since(r.Since) < slowPoll {
		return err
	}
	if peer, _ := m.ask(ctx, expected); !peer.Leads {
		if rival := m.askOthers(ctx).leader; rival != "" && rival != expected {
			return m.supersede(r, rival)
		}
	}
	return err
}

func (m *Member) supersede(r Record, rival string) error {
	return m.giveUp(r, Superseded, "somebody else has made "+rival+" the primary")
}
