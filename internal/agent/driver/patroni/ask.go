package patroni

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// ask collects the answers for one status check. It fails if Patroni rejects the login, or if the state of PostgreSQL is unknown.
func (p *patroni) ask(ctx context.Context) (*answers, error) {
	own, err := p.api.ownStatus(ctx)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return p.confirmDown(ctx, "Patroni is down")
	}
	if err == nil {
		err = p.checkLogin(ctx)
	}
	if err != nil {
		return nil, err
	}
	a := &answers{Own: own, Listens: p.listens}
	switch {
	case !own.supported():
		return a, nil
	case own.State == stateUnknown || own.State == "stop failed":
		return p.confirmDown(ctx, "Patroni reports PostgreSQL as "+own.State)
	case own.runs():
		p.askCluster(ctx, a)
	case p.writes.led || own.isPrimary() || p.handsOver():
		p.askAsStoppedLeader(ctx, a)
	}
	p.askWriteEvidence(ctx, a)
	return a, nil
}

// askAsStoppedLeader finds out whether another member has taken over. It also finds the process, if the agent has just started.
func (p *patroni) askAsStoppedLeader(ctx context.Context, a *answers) {
	c, err := p.api.survey(ctx, a.Own, p.edits.last)
	if err != nil {
		return
	}
	a.Cluster = c
	if p.postmaster() == 0 && a.Own.State == "stopping" {
		p.findPostmaster(p.addressOf(c, c.self))
	}
}

func (p *patroni) findPostmaster(address string) int {
	pid, _ := p.config.Listener(address) // after an error pid is 0, which has no files in /proc
	p.pid.Store(int64(pid))
	return pid
}

// askCluster queries the other members, and measures the lags that judge() needs.
func (p *patroni) askCluster(ctx context.Context, a *answers) {
	c, err := p.api.survey(ctx, a.Own, p.edits.last)
	if err != nil {
		a.ClusterError, a.ClusterFault = reason.Split(err)
		return
	}
	a.Edited = p.noteEdits(c.settings, a.Own, c.asked)
	p.justEdited.Store(len(a.Edited) > 0)
	p.listens = cmp.Or(p.addressOf(c, c.self), p.listens)
	a.Cluster, a.Listens = c, p.listens
	if c.settings.standby() {
		return
	}
	a.Citus = p.hasCitus(a.Own)
	if a.Citus {
		return
	}
	c.vanished = p.remember(c)
	a.Work = p.askWork(ctx, c, p.workMaxAge())
	switch {
	case a.Own.isPrimary() && c.leader == c.self:
		a.OthersBehind = p.findBehind(ctx, c, c.successors(c.others()), c.checkEligible)
	case !a.Own.isPrimary() && c.checkLeader() == nil:
		p.measureReplicas(ctx, a)
		if a.Own.Log.Paused {
			peers := p.askPeers(ctx, c, c.self, c.leader)
			a.Limits, a.LeaderLimits = peers[0].Limits, peers[1].Limits
		}
	}
	p.followStream(a)
}

// followStream adds what only several status checks of a replica show. It knows only the settings in /config.
func (p *patroni) followStream(a *answers) {
	const loops = 4 // Patroni creates a slot, or begins a rewind, within that many
	c, own := a.Cluster, a.Own
	led := !own.isPrimary() && c.checkLeader() == nil
	fails := led && c.checkFollows(c.self) != nil && !own.Log.Paused && a.Work.Delay == ""
	loop, _ := strconv.Atoi(fmt.Sprint(c.settings.LoopWait))
	a.GivenUp = p.stall.Observe(fails, fmt.Sprint(own.Started, own.Log, own.Timeline), c.asked) >= max(pg.GivenUpAfter, time.Duration(loops*loop)*time.Second)
	if kept, _ := c.settings.keptWAL(); led && kept > 0 && c.streamsTo(c.self) {
		a.Span = p.span.Span(c.leader.status.System, c.leader.status.Log.Written, kept, c.asked)
	}
}

// measureReplicas measures the lag of this replica. It also measures the other replicas that must be healthy before this replica may
// stop.
func (p *patroni) measureReplicas(ctx context.Context, a *answers) {
	c := a.Cluster
	err := c.checkFollows(c.self)
	if err == nil {
		if a.Lag, err = p.measure(ctx, c, c.self); err != nil {
			a.Behind, a.BehindFault = reason.Split(err)
		}
	}
	syncCandidates, _ := c.syncCandidates()
	a.StandInsBehind = p.findBehind(ctx, c, syncCandidates, c.checkFollows)
	if err == nil && whyNoneReady(syncCandidates, c.checkFollows, a.StandInsBehind).Empty() {
		a.OthersBehind = p.findBehind(ctx, c, c.fallbacks(), c.checkFollows)
	}
}

// findBehind measures the replicas that pass check(), and returns the names of the replicas that are behind.
func (p *patroni) findBehind(ctx context.Context, c *cluster, replicas []*member, check func(*member) error) (names []string) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	behind := driver.Each(replicas, func(m *member) bool {
		if check(m) != nil {
			return false
		}
		_, err := p.measure(ctx, c, m)
		return err != nil
	})
	for i, m := range replicas {
		if behind[i] {
			names = append(names, m.Name)
		}
	}
	return names
}

// measure returns the lag of a replica. It also returns an error unless the lag is known to be within max_lag.
func (p *patroni) measure(ctx context.Context, c *cluster, m *member) (*agent.Lag, error) {
	leader, address, reached := c.leader.status, m.URL, c.progress(m)
	// The first try reuses the status that was already fetched. That try usually succeeds if the lag tracker has earlier samples.
	now, fresh := m.status, true
	if m == c.self {
		// The agent reports this member's own lag, so fetch a new position unless the known position has already reached the leader's.
		address, fresh = p.api.own+"/patroni", reached(now, leader.Log.Written)
	}
	lag, behind, err := p.known[m.Name].lag.Measure(ctx, p.config.MaxLag, driver.Measurement[int64]{
		History: leader.System + "/" + strconv.Itoa(leader.Timeline), Position: leader.Log.Written, Asked: c.asked, Grace: p.config.LagGrace,
		Applied: func(ctx context.Context) (applied func(int64) bool, err error) {
			if !fresh {
				now, err = p.api.status(ctx, address)
			}
			fresh = false
			return func(position int64) bool { return reached(now, position) }, err
		}})
	switch {
	case err != nil:
		return nil, fmt.Errorf("its lag cannot be measured: %w", err)
	case behind != "" && c.fromArchive(m):
		return lag, reason.Text(behind).Advise("its WAL comes from the archive, so check archive_command and restore_command")
	case behind != "" && m == c.self && !now.Log.Paused:
		return lag, errors.New(behind + pg.WhichLags(leader.Log.Written, max(now.Log.Received, now.Log.Replayed), now.Log.Replayed))
	case behind != "":
		return lag, errors.New(behind)
	}
	return lag, nil
}

// rememberFor is how long a member still counts as down after it has vanished from /cluster. Patroni drops a member after its ttl.
const rememberFor = 15 * time.Minute

// known holds the information about a member that earlier status checks have collected.
type known struct {
	member *member
	at     time.Time
	lag    driver.LagTracker[int64]
}

// remember records the current members, and returns the members that have recently vanished from /cluster.
func (p *patroni) remember(c *cluster) (away []*member) {
	for _, m := range c.Members {
		if p.known[m.Name] == nil {
			p.known[m.Name] = new(known)
		}
		p.known[m.Name].member, p.known[m.Name].at = m, c.asked
	}
	maps.DeleteFunc(p.known, func(_ string, k *known) bool { return c.asked.Sub(k.at) > rememberFor })
	for _, name := range slices.Sorted(maps.Keys(p.known)) {
		if m := p.known[name].member; p.known[name].at != c.asked {
			m.status, m.err = nil, errVanished
			away = append(away, m)
		}
	}
	return away
}

// checkLogin verifies the login once a minute. Reading Patroni's state needs no login, so without this check a wrong password
// would go unnoticed until the middle of a run.
func (p *patroni) checkLogin(ctx context.Context) error {
	if time.Since(p.accepted) < time.Minute {
		return nil
	}
	if err := p.api.checkCommandLogin(ctx); err != nil {
		return err
	}
	p.accepted = time.Now()
	return nil
}

// confirmDown checks that PostgreSQL is down when Patroni cannot tell, and returns an error if PostgreSQL may still be serving.
// PostgreSQL keeps running after its Patroni has died, even as the primary.
func (p *patroni) confirmDown(ctx context.Context, why string) (*answers, error) {
	if p.listens == "" {
		return nil, reason.Errorf("%s, and PostgreSQL may still be serving clients", why).
			Advise("to let the driver find out, set datastore.options.postgresql")
	}
	conn, err := p.config.Connect(ctx, p.listens)
	switch {
	case err == nil:
		_ = conn.Close()
		return nil, fmt.Errorf("%s, but PostgreSQL still listens at %s", why, p.listens)
	case !driver.NothingListens(err):
		return nil, fmt.Errorf("%s, and PostgreSQL may still be serving clients: %w", why, err)
	}
	return &answers{Down: why, Listens: p.listens}, nil
}

// hasCitus reports whether the PostgreSQL process has loaded the Citus library. Patroni's API does not reveal this, because it shows
// a Citus group as an ordinary cluster. A negative result is cached until PostgreSQL restarts.
func (p *patroni) hasCitus(own *status) bool {
	if p.noCitus == own.Started || p.listens == "" {
		return false
	}
	loaded, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", p.findPostmaster(p.listens)))
	if bytes.Contains(loaded, []byte("/citus.so")) {
		return true
	}
	p.noCitus = own.Started
	return false
}

func (a *api) status(ctx context.Context, address string) (*status, error) {
	s := new(status)
	if err := a.get(ctx, address, s); err != nil {
		return nil, err
	}
	if s.State == "" || s.Patroni.Version == "" {
		return nil, errors.New("its answer does not come from Patroni's REST API")
	}
	if started, err := time.Parse(timeLayout, s.Started); err == nil { // use UTC, because a reload may change the server's time zone
		s.Started = started.UTC().Format(time.RFC3339Nano)
	}
	return s, nil
}

func (a *api) ownStatus(ctx context.Context) (*status, error) { return a.status(ctx, a.own+"/patroni") }

// survey reads the member list from Patroni's store, and then queries each member, because the positions in the store are up to
// loop_wait old. It reads /config after /cluster, which refreshes Patroni's copy of the store. It reuses the given settings only
// while they count as fresh facts, which saves requests while a run polls the node.
func (a *api) survey(ctx context.Context, own *status, last settings) (*cluster, error) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	c := &cluster{settings: last}
	err := a.get(ctx, a.own+"/cluster", c)
	if err == nil && time.Since(last.read) > wire.MaxFactAge {
		c.settings = settings{read: time.Now()}
		err = a.get(ctx, a.own+"/config", &c.settings)
	}
	if err != nil {
		return nil, reason.New(record.ReasonManagerLost, "its Patroni cannot read the cluster state from its DCS: %w", driver.Brief(err))
	}
	c.asked = time.Now()
	driver.Each(c.Members, func(m *member) error {
		if m.Name == own.Patroni.Name || m.URL == a.own+"/patroni" {
			m.status = own
		} else {
			m.status, m.err = a.status(ctx, m.URL)
		}
		return nil
	})
	if err := c.link(own); err != nil {
		return nil, err
	}
	return c, nil
}
