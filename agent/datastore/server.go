package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// server asks the driver. It tells a server that is down from one that hangs or refuses the driver, and finds its process.
type server struct {
	kind        driver.Kind
	credentials *credentials
	probe       func(context.Context) (agent.Info, error) // nil: the driver's facts count
	elected     bool                                      // a primary that the probe names needs no hand-over
	timeout     time.Duration

	// using is read-locked while the driver is used, and locked to replace it. It is taken after looking.
	using  sync.RWMutex
	config driver.Config
	driver driver.Driver

	looking sync.Mutex // one look at a time; it guards the rest
	down    bool       // at the last look
	led     time.Time  // when it was last seen as a primary with replicas; zero if it has been seen without that role since
	ledAs   driver.Duty
	process process
	last    start // when it last answered
	marks   recentMarks
}

// process is the server's process in one of its starts.
type process struct {
	startID string
	pid     int  // 0: not known
	remote  bool // nothing on this machine listens at its address
}

// start tells one start of the server from another. A probe may give only one of the two, or neither.
type start struct {
	startID string
	pid     int
}

// follows reports whether s is known to be a later start than before. A probe that identifies no start is believed, since nothing can be checked.
func (s start) follows(before start, probed bool) bool {
	switch {
	case before.startID != "" || !probed:
		return s.startID != "" && s.startID != before.startID
	case before.pid != 0:
		return s.pid != before.pid
	}
	return true
}

// sight is the result of one look.
type sight struct {
	driver.Facts
	remote bool
	closed bool // nothing listens, and the status is what others say
	// led and ledAs say when and how it was last seen as a primary with replicas, unless it has been seen without that role since.
	led   time.Time
	ledAs driver.Duty
	hangs bool
	// last is the start in which it has last answered. A server that hangs, or refuses the driver, is still in that start.
	last start
}

// answers reports whether the datastore has told how it is.
func (s *sight) answers() bool {
	return !s.closed && s.Status != wire.StatusUnavailable && s.Status != wire.StatusUnknown
}

func newServer(c Config, kind driver.Kind, systemd *units.Manager) (*server, error) {
	s := &server{kind: kind, credentials: newCredentials(c), probe: c.Probe, elected: c.File.Primary == config.PrimaryElected,
		timeout: c.File.Timeout, marks: recentMarks{}, config: driver.Config{
			Login: driver.Login{Address: c.File.Address, User: c.File.User}, Options: c.File.Options, MaxLag: c.File.MaxLag, Unit: c.File.Unit, Systemd: systemd}}
	if sentinel := c.File.Sentinel; sentinel != nil {
		s.config.Sentinel, s.config.SentinelName = driver.Login{Address: sentinel.Address, User: sentinel.User}, sentinel.Name
	}
	if s.probe != nil && (!c.AskUnit || c.File.Unit == "") {
		s.driver = probed{}
		return s, nil
	}
	_, _ = s.credentials.fill(&s.config) // each look reports what cannot be read: the files may come later
	var err error
	s.driver, err = kind.Open(s.config)
	return s, err
}

// probed stands for the driver of a node whose facts come from a probe.
type probed struct{ driver.Plain }

func (probed) Status(context.Context) (driver.Facts, error) {
	return driver.Facts{Info: agent.Info{Status: wire.StatusHealthy}}, nil
}
func (probed) Peers(context.Context) (map[string]error, error) { return nil, nil }
func (probed) Close()                                          {}

// with calls do with the driver.
func (s *server) with(do func(driver.Driver) error) error {
	s.using.RLock()
	defer s.using.RUnlock()
	return do(s.driver)
}

func (s *server) close() {
	_ = s.with(func(d driver.Driver) error {
		d.Close()
		return nil
	})
}

// renew opens the driver again if its passwords or certificates have changed, unless it is in use.
func (s *server) renew() error {
	if s.probe != nil || !s.using.TryLock() {
		return nil
	}
	defer s.using.Unlock()
	if changed, err := s.credentials.fill(&s.config); err != nil || !changed {
		return err
	}
	opened, err := s.kind.Open(s.config)
	if err != nil {
		s.credentials.forget()
		return err
	}
	s.driver.Close()
	s.driver = opened
	return nil
}

// look returns what the driver sees. If that is an error, the status is UNKNOWN.
func (s *server) look(ctx context.Context) (seen sight, err error) {
	s.looking.Lock()
	defer s.looking.Unlock()
	seen.Facts, err = s.ask(ctx)
	switch {
	case err != nil:
		seen.Facts = driver.Facts{Info: agent.Info{Status: wire.StatusUnknown, Reason: err.Error()}}
	case seen.Unsupported != "":
		seen.Facts = driver.Facts{Info: agent.Info{Status: wire.StatusUnknown, Reason: seen.Unsupported}, Unsupported: seen.Unsupported}
	case seen.answers():
		if seen.Role != "" || seen.Status != wire.StatusJoining { // a server that recovers does not say its role yet
			s.led, s.ledAs = time.Time{}, driver.None
		}
		if seen.Duty == driver.CanHandOver || seen.Duty == driver.CannotHandOver {
			s.led, s.ledAs = time.Now(), seen.Duty
		}
		s.findProcess(&seen)
		s.last = start{seen.StartID, seen.PID}
		seen.Marks = s.marks.with(seen.Marks, time.Now())
	}
	s.down = seen.Status == wire.StatusUnavailable
	seen.led, seen.ledAs, seen.hangs = s.led, s.ledAs, errors.Is(err, context.DeadlineExceeded)
	seen.last = s.last
	if s.down {
		s.askOthers(ctx, &seen)
	}
	return seen, err
}

// askOthers corrects the sight of a server that does not listen, if the driver knows that it is joining.
func (s *server) askOthers(ctx context.Context, seen *sight) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	_ = s.with(func(d driver.Driver) error {
		if joiner, is := d.(driver.Joiner); is {
			if doing := joiner.Joining(ctx); doing != "" {
				seen.closed, seen.Status, seen.Reason, seen.UnsafeToStop = true, wire.StatusJoining, doing, doing
			}
		}
		return nil
	})
}

func (s *server) ask(ctx context.Context) (f driver.Facts, err error) {
	if s.probe != nil {
		return s.askProbe(ctx)
	}
	if err := s.renew(); err != nil {
		return f, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	for try := range 2 { // the first may have used a connection to an earlier process
		if (s.down || try > 0) && s.refuses(ctx) {
			return s.unavailable(), nil
		}
		err = s.with(func(d driver.Driver) (err error) {
			f, err = d.Status(ctx)
			return err
		})
		if err == nil {
			return f, nil
		}
		if time.Until(deadline) < s.timeout/20 {
			err = timeoutError{s.timeout}
			break
		}
	}
	if s.refuses(context.WithoutCancel(ctx)) {
		return s.unavailable(), nil
	}
	return f, fmt.Errorf("%s cannot be asked: %w", cmp.Or(s.config.Address, s.config.Unit), err)
}

// askProbe returns the facts of the probe, unless the driver finds something wrong. Of a primary, only the file can say how it hands its role over.
func (s *server) askProbe(ctx context.Context) (f driver.Facts, err error) {
	asking, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if f, err = s.driver.Status(asking); err != nil || f.Status != wire.StatusHealthy { // beside a probe, the driver is never replaced
		return f, err
	}
	if f.Info, err = s.probe(ctx); err != nil {
		return f, err
	}
	leads := f.Role == record.RolePrimary || slices.ContainsFunc(f.Shards, func(shard agent.Shard) bool { return shard.Role == record.RolePrimary })
	if leads && !s.elected {
		f.Duty = driver.CannotHandOver
	}
	if s.config.Unit != "" && f.Status != wire.StatusUnavailable {
		if unit, err := s.config.Systemd.Unit(ctx, s.config.Unit); err == nil {
			f.PID, f.StartID = cmp.Or(f.PID, unit.PID), cmp.Or(f.StartID, unit.InvocationID)
		}
	}
	return f, nil
}

func (s *server) unavailable() driver.Facts {
	return driver.Facts{Info: agent.Info{Status: wire.StatusUnavailable, Reason: "nothing listens at " + s.config.Address}}
}

// refuses reports whether nothing listens at the server's address. Only that proves that it is down: a wrong password does not.
func (s *server) refuses(ctx context.Context) bool {
	if s.kind.Address == "" || s.kind.Manager {
		return false
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, driver.Network(s.config.Address), s.config.Address)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT)
}

// findProcess gives a sight the server's process. It searches once for each start.
func (s *server) findProcess(seen *sight) {
	address := cmp.Or(seen.Listens, s.config.Address)
	if seen.PID != 0 || address == "" || seen.StartID == "" {
		return
	}
	if p := s.process; p.startID != seen.StartID || p.remote {
		pid, err := machine.Listener(address)
		s.process = process{seen.StartID, pid, errors.Is(err, machine.ErrNoListener)}
	}
	seen.PID, seen.remote = s.process.pid, s.process.remote && seen.Status == wire.StatusHealthy
}

type timeoutError struct{ limit time.Duration }

func (e timeoutError) Error() string {
	return fmt.Sprintf("no answer within %s; see datastore.timeout", e.limit)
}

func (timeoutError) Unwrap() error { return context.DeadlineExceeded }
