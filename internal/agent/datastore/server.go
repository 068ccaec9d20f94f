package datastore

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/host"
	"github.com/replicante-io/playbooks/internal/agent/watched"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// server runs status checks through the driver, and finds the server's process. It distinguishes a server that is down from a
// server that hangs or rejects the driver's login.
type server struct {
	kind         driver.Kind
	credentials  *credentials
	probe        func(context.Context) (agent.Info, error) // nil if the facts come from the driver
	elected      bool                                      // true if a primary reported by the probe needs no hand-over
	timeout      time.Duration
	files        *watched.Files
	pending      *pendingFile
	log          *logSearch
	companionLog *logSearch
	struggle     atomic.Pointer[struggle]     // the last one since the server was healthy, or nil
	latest       atomic.Pointer[serverStatus] // the result of the last status check; nil before the first

	// using guards the driver. It is read-locked while the driver is in use, and write-locked to replace the driver. Lock order:
	// s.checking, then s.using.
	using  sync.RWMutex
	config driver.Config
	driver driver.Driver

	checking    sync.Mutex // serializes status checks, and guards the fields below
	down        bool       // true if the last status check found the server down
	primaryMode driver.HandOverMode
	process     process
	last        start // the start ID and PID that the server last reported
	marks       recentMarks
	aliases     []string
	membership  membership
	side        sideAge
	writes      writesMemory
	workAges    workAges

	// See history.go.
	history      history
	watchedSince time.Time // when the server first answered the current driver
	outageSince  time.Time // when the server began to report that writes are down
}

// process caches the server's PID. The cache is valid until the server's start ID changes or the process ends. Two starts within one
// second can have the same ID.
type process struct {
	startID string
	pid     int  // 0 if unknown
	remote  bool // true if nothing on this machine listens at the server's address
}

// start identifies the running server process, so that a restart can be detected. A probe may leave one or both fields empty.
type start struct {
	startID string
	pid     int
}

// restartedSince reports whether the server has restarted, by comparing s with an earlier value. It also returns true if a probe reported
// neither a start ID nor a PID, because then there is nothing to compare.
func (s start) restartedSince(before start, probed bool) bool {
	switch {
	case before.startID != "" || !probed:
		return s.startID != "" && s.startID != before.startID
	case before.pid != 0:
		return s.pid != before.pid
	}
	return true
}

// serverStatus is the result of one status check.
type serverStatus struct {
	driver.Facts
	remote       bool
	notListening bool // true if the server does not listen, and the status comes from the driver's Joining
	// primaryMode is the driver.HandOverMode with which the server was last seen as a primary with replicas. It is zero if the server has
	// been seen in another role since.
	primaryMode driver.HandOverMode
	hangs       bool
	stranger    bool  // see membership
	err         error // why the status check has failed
	// last holds the start ID and PID that the server last reported. They remain valid while the server hangs or rejects the
	// driver's login.
	last  start
	files watched.Result
	// writesDownAt is when a status check last found writes down.
	writesDownAt time.Time
	history      history
}

// answers reports whether the server itself has reported its status.
func (s *serverStatus) answers() bool {
	return !s.notListening && s.Status != wire.StatusUnavailable && s.Status != wire.StatusUnknown
}

// rejoined reports whether the server is healthy, apart from a fault of its whole cluster.
func (s *serverStatus) rejoined() bool { return s.Status == wire.StatusHealthy || s.ClusterFault }

// newServer takes from the argument members what a driver needs to work with the other nodes.
func newServer(c Config, kind driver.Kind, on *host.Host, notes *pendingFile, members driver.Config) (*server, error) {
	s := &server{kind: kind, credentials: newCredentials(c), probe: c.Probe, elected: c.File.Primary.Has(config.PrimaryElected),
		timeout: c.File.Timeout, pending: notes, marks: recentMarks{}, workAges: workAges{}, files: watched.New(c.File.WatchFiles, c.DataDir)}
	s.config = driver.Config{Login: driver.Login{Address: c.File.Address, User: c.File.User}, Options: c.File.Options, Accept: c.File.Accept,
		Keys: c.File.DriverKeys(), MaxLag: c.File.MaxLag, Supervisor: on.Named, Host: on,
		Notes: notes, Memory: notes.memory, CustomHandOver: c.File.Replace.HandOver != "", LagGrace: new(driver.LagGrace), DataDir: c.DataDir,
		HandOver: members.HandOver, Fenced: members.Fenced, Post: members.Post, TakesPart: c.File.Allows(record.AllowedBy[record.ActionHandOver]) || c.File.Stops()}
	s.openLogs(c)
	s.credentials.borrow = func(config *driver.Config) { c.Borrowed.fill(config, kind) }
	s.restoreHistory(notes.peek().History)
	if s.probe != nil && (!c.AskUnit || !s.supervised()) {
		s.driver = probed{}
		return s, nil
	}
	_, _ = s.credentials.fill(&s.config) // the files may appear later; until then, each status check reports the error
	var err error
	s.driver, err = kind.Open(s.config)
	return s, err
}

// supervised reports whether the agent's file names a unit or a container.
func (s *server) supervised() bool { return s.config.Supervisor.Ref() != supervisor.Ref{} }

// probed is a placeholder driver for a node whose facts come from a probe.
type probed struct{ driver.Base }

func (probed) Status(context.Context) (driver.Facts, error) {
	return driver.Facts{Info: agent.Info{Status: wire.StatusHealthy}}, nil
}
func (probed) Peers(context.Context) (map[string]error, error) { return nil, nil }
func (probed) Close()                                          {}

// with calls do() with the current driver, and prevents reopenDriver() from replacing the driver during the call.
func (s *server) with(do func(driver.Driver) error) error {
	s.using.RLock()
	defer s.using.RUnlock()
	return do(s.driver)
}

func (s *server) close() {
	s.log.close()
	s.companionLog.close()
	_ = s.with(func(d driver.Driver) error {
		d.Close()
		return nil
	})
}

// reopenDriver reopens the driver if a password or certificate has changed. It does nothing while the driver is in use.
func (s *server) reopenDriver() error {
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
	s.beginWatch()
	return nil
}

// check runs one status check. If it returns an error, it also returns the status UNKNOWN with that error as the reason.
func (s *server) check(ctx context.Context) (status serverStatus, err error) {
	s.checking.Lock()
	defer s.checking.Unlock()
	observeLogs := s.markLogs()
	var lagUnknown bool
	status.Facts, lagUnknown, err = s.askWithLagGrace(ctx)
	switch {
	case err != nil:
		status.Facts = driver.Degraded(wire.StatusUnknown, reason.From(s.failureKey(), err))
	case status.Has(driver.Unsupported):
		obstacles := status.All(driver.Unsupported)
		status.Facts = driver.Degraded(wire.StatusUnknown, reason.Wrap(obstacles...))
		status.Add(obstacles...)
	case status.Unknown != "":
		s.rememberPrimary(status.HandOverMode)
		err = errors.New(status.Unknown)
		status.Facts = driver.Degraded(wire.StatusUnknown, reason.From(record.ReasonUnknownValue, err))
	case status.answers():
		if status.Role != "" || status.Status != wire.StatusJoining { // a recovering server does not report its role yet
			s.primaryMode = driver.NoHandOverNeeded
		}
		s.rememberPrimary(status.HandOverMode)
		s.findProcess(&status)
		durable := s.history.Durable && status.Role == "" || status.Durable // a recovering server does not report its settings yet
		s.last = start{status.StartID, status.PID}
		s.membership, status.stranger = s.membership.with(&status.Facts)
		if status.stranger {
			estrange(&status.Facts)
		}
		status.Marks = s.marks.with(status.Marks, time.Now())
		if s.probe == nil && (status.MemberID != "" && !status.stranger || s.aliases == nil) {
			s.aliases = aliases(&status.Facts, s.config.Address)
		}
		s.applyHistory(&status, lagUnknown, time.Now())
		s.history.Durable, s.history.Elects = durable, status.Elects
	}
	s.down = status.Status == wire.StatusUnavailable
	status.primaryMode = s.primaryMode
	status.hangs = errors.Is(err, context.DeadlineExceeded)
	status.last, status.Aliases, status.err = s.last, s.aliases, err
	s.compareFiles(&status)
	if s.down {
		s.checkJoining(ctx, &status)
	}
	s.writes.complete(&status, &s.kind)
	status.CrashSafe = s.crashSafe()
	s.history.PrimaryMode, s.history.TookWrites, s.history.Membership = s.primaryMode, s.writes.tookWrites, s.membership
	observeLogs(ctx, &status)
	status.history = s.history
	s.latest.Store(new(status))
	return status, err
}

// crashSafe returns record.Upkeep.CrashSafe.
func (s *server) crashSafe() *bool {
	switch {
	case s.kind.Elects || s.elected || s.history.Durable:
		return new(true)
	case s.primaryMode != driver.NoHandOverNeeded:
		return new(false)
	}
	return nil
}

// failureKey returns the key of a status check that has failed for no known cause.
func (s *server) failureKey() record.ReasonKey {
	if s.probe != nil {
		return record.ReasonProbe
	}
	return record.ReasonQueryFailed
}

func (s *server) rememberPrimary(handOverMode driver.HandOverMode) {
	if handOverMode == driver.CanHandOver || handOverMode == driver.CannotHandOver {
		s.primaryMode = handOverMode
	}
}

// forgetPrimary notes a hand-over. The server may be down afterwards, and so cannot report its new role.
func (s *server) forgetPrimary() {
	s.checking.Lock()
	defer s.checking.Unlock()
	s.primaryMode = driver.NoHandOverNeeded
}

// compareFiles adds the state of the watched files to a status.
func (s *server) compareFiles(status *serverStatus) {
	server := watched.Server{Down: s.down, Rewrites: slices.Concat(s.kind.Rewrites, status.Rewrites),
		Started: func() *time.Time { return machine.StartedExactly(status.PID) }}
	if status.answers() {
		server.StartID = status.StartID
		if server.StartID == "" && status.PID != 0 {
			server.StartID = cmp.Or(machine.StartID(status.PID), strconv.Itoa(status.PID))
		}
	}
	status.files = s.files.Observe(server)
	if changed := status.files.Changed; len(changed) > 0 {
		status.NeedsRestart = agent.JoinReasons(status.NeedsRestart, "these files have changed since the server started: "+machine.Some(changed))
	}
}

// checkJoining is called for a server that does not listen. It changes the status to JOINING if the driver knows that the server is joining.
// For a server that its cluster has removed, it changes only the reason.
func (s *server) checkJoining(ctx context.Context, status *serverStatus) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	_ = s.with(func(d driver.Driver) error {
		if why := d.Joining(ctx); why != nil && why.Value().Key == record.ReasonNotMember {
			status.Reasons = nil
			status.Degrade(wire.StatusUnavailable, why)
		} else if why != nil {
			status.notListening, status.Status, status.Reasons = true, wire.StatusJoining, nil
			status.Degrade(wire.StatusJoining, why)
			status.Remove(driver.Unsafe)
			status.Mark(driver.Unsafe, why)
		}
		return nil
	})
}

func (s *server) ask(ctx context.Context) (f driver.Facts, err error) {
	if s.probe != nil {
		return s.askProbe(ctx)
	}
	if err := s.reopenDriver(); err != nil {
		return f, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	// Try twice, because the first try may use a stale connection from before a restart.
	for try := range 2 {
		if (s.down || try > 0) && s.refusesConnections(ctx) {
			return s.unavailable(), nil
		}
		err = s.with(func(d driver.Driver) (err error) {
			f, err = d.Status(ctx)
			return err
		})
		if err == nil {
			return f, nil
		}
		if s.outOfTime(deadline) {
			err = noAnswerWithin(s.timeout)
			break
		}
	}
	if !s.hangsHere(err) && s.refusesConnections(context.WithoutCancel(ctx)) {
		return s.unavailable(), nil
	}
	why := reason.Errorf("%s cannot be queried: %w", cmp.Or(s.config.Address, s.config.Supervisor.String()), err)
	if hasExpired(err) {
		return f, reason.New(record.ReasonCertificateExpired, "%w", why)
	}
	if why.Value().Key == "" { // client libraries repeat the address, which would make one wrong password a different cause on each node
		host, port, _ := net.SplitHostPort(s.config.Address)
		why = why.On(strings.NewReplacer(s.config.Address, "", host, "", port, "").Replace(err.Error()))
	}
	return f, why
}

// outOfTime reports whether a query with this deadline has timed out. Some client libraries give up a little early, in their own words.
func (s *server) outOfTime(deadline time.Time) bool { return time.Until(deadline) < s.timeout/20 }

// hasExpired reports whether a query has failed because the server's certificate has expired.
func hasExpired(err error) bool {
	invalid, is := errors.AsType[x509.CertificateInvalidError](err)
	return is && invalid.Reason == x509.Expired
}

// askProbe returns the facts from the probe, unless the driver reports a problem with the unit. A probe cannot hand over the primary
// role, so a primary gets the mode CannotHandOver unless the config file has "primary: elected".
func (s *server) askProbe(ctx context.Context) (f driver.Facts, err error) {
	asking, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	// Reading s.driver needs no lock here, because reopenDriver() never replaces the driver if there is a probe.
	if f, err = s.driver.Status(asking); err != nil || f.Status != wire.StatusHealthy {
		return f, err
	}
	if f.Info, err = s.probe(ctx); err != nil {
		return f, err
	}
	f.Reasons = nil
	for _, r := range f.AllReasons() {
		if r.Kind == record.ReasonMustNotStop {
			f.Add(r)
		} else {
			f.Reasons = append(f.Reasons, r)
		}
	}
	leads := f.Role == record.RolePrimary || slices.ContainsFunc(f.Shards, func(shard agent.Shard) bool { return shard.Role == record.RolePrimary })
	if leads && !s.elected {
		f.HandOverMode = driver.CannotHandOver
	}
	if f.Status != wire.StatusUnavailable {
		if state, err := s.config.Supervisor.State(ctx); err == nil {
			f.PID, f.StartID = cmp.Or(f.PID, state.PID), cmp.Or(f.StartID, state.RunID)
		}
	}
	return f, nil
}

func (s *server) unavailable() driver.Facts {
	return driver.Degraded(wire.StatusUnavailable, reason.New(record.ReasonServerDown, "nothing listens at %s", s.config.Address))
}

// hangsHere reports whether a query has timed out while a local process listens. A further connection would only stay in its queue.
func (s *server) hangsHere(err error) bool {
	if !errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	_, err = s.config.Listener(s.config.Address)
	return err == nil
}

// refusesConnections reports whether nothing listens at the server's address. This is the only proof that the server is down. Other errors,
// such as a wrong password, prove nothing.
func (s *server) refusesConnections(ctx context.Context) bool {
	if s.kind.Address == "" || s.kind.Manager {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := s.config.Connect(ctx, s.config.Address)
	if err != nil {
		return driver.NothingListens(err)
	}
	_ = conn.Close()
	if proxy, _ := machine.SocketHolder(s.config.Address); !machine.IsContainerProxy(proxy) {
		return false
	}
	_, err = s.config.Listener(s.config.Address) // a proxy accepts connections for a container whose server does not listen
	return errors.Is(err, machine.ErrNoListener)
}

// findProcess adds the server's PID to the status. It caches the PID until the server restarts.
func (s *server) findProcess(status *serverStatus) {
	address := cmp.Or(status.Listens, s.config.Address)
	if status.PID != 0 || address == "" || status.StartID == "" {
		return
	}
	if p := s.process; p.startID != status.StartID || p.remote || machine.Gone(p.pid) {
		pid, err := s.config.Listener(address)
		s.process = process{status.StartID, pid, errors.Is(err, machine.ErrNoListener)}
	}
	status.PID, status.remote = s.process.pid, s.process.remote && status.Status == wire.StatusHealthy
}

func noAnswerWithin(limit time.Duration) *reason.Reason {
	return reason.New(record.ReasonNoAnswer, "%w", timeoutError{limit}).Advise("see datastore.timeout")
}

type timeoutError struct{ limit time.Duration }

func (e timeoutError) Error() string { return fmt.Sprintf("no answer within %s", e.limit) }

func (timeoutError) Unwrap() error { return context.DeadlineExceeded }
