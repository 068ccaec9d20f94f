package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// ask collects the answers for one status check. It fails only if this node's own server cannot be queried.
func (r *redis) ask(ctx context.Context) (*answers, error) {
	own, err := readServer(ctx, r.own())
	if err != nil {
		return nil, err
	}
	a := &answers{Own: own, past: recall(r.config)}
	if own.isSentinel() || driver.UnknownIn(own.checkRole) != nil {
		return a, nil
	}
	files := r.readFiles(ctx, a)
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	if own.isPrimary() {
		source, at := files.Last("replicaof", "slaveof")
		a.File = fields{"appendonly": files.FirstWord("appendonly"), "replicaof": strings.ToLower(source), "replicaof_in": at.File}
	} else {
		r.askPrimary(ctx, a)
	}
	a.GivenUp, a.BacklogSpan = r.link.observe(a, time.Now()), measureBacklog(&r.backlog, a, time.Now())
	switch status := judgeReplication(r.config, a).Status; {
	case own.Info.is("cluster_enabled"):
		if status != wire.StatusJoining { // a joining server may not answer CLUSTER commands yet
			a.Cluster, err = r.askCluster(ctx)
		}
		if a.Cluster != nil && err == nil {
			a.past.Slots = a.past.Slots.with(a.Cluster, a.toldOfMoves, time.Now())
			r.askWitness(ctx, own, a.Cluster)
		}
	case r.sentinel != nil:
		a.Sentinel = r.askSentinel(ctx, a, status)
	}
	a.Own = r.recheckPause(ctx, own)
	r.detectStray(ctx, a)
	r.askFormerSource(ctx, a)
	return a, err
}

// readFiles reads the server's files, and updates what the driver remembers of them.
func (r *redis) readFiles(ctx context.Context, a *answers) *conf.Files {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	statistics, err := r.own().Info(ctx, "commandstats").Result()
	start := conf.Start{Version: a.Own.version()}
	if known := r.process(a.Own); known.process.PID != 0 {
		start.File, start.View = a.Own.Info.text("config_file"), known.view
	}
	files := conf.Read(start)
	if err == nil {
		own := &server{Info: parseFields(statistics, "\n", ":")}
		maps.Copy(own.Info, a.Own.Info)
		a.toldOfMoves = own.calls("cluster|setslot") > 0
		a.past.Loaded = a.past.Loaded.with(own, machine.StartedExactly(r.process(a.Own).process.PID), files.Opaque())
	}
	return files
}

// recheckPause returns new answers of a paused primary if it has resumed writes, and otherwise the given answers. A hung member delays
// a status check by seconds. If the check then reported a pause that has ended, the run would count these seconds as an outage.
func (r *redis) recheckPause(ctx context.Context, own *server) *server {
	if !own.isPrimary() || !own.paused() {
		return own
	}
	ctx, cancel := briefContext(context.WithoutCancel(ctx)) // the hung member may have used up the time in ctx
	defer cancel()
	now, err := readServer(ctx, r.own())
	if err != nil || now.paused() || !now.isPrimary() || now.Info.text("run_id") != own.Info.text("run_id") {
		return own
	}
	return now
}

// askPrimary queries the primary of a replica, and measures the replica's lag.
func (r *redis) askPrimary(ctx context.Context, a *answers) {
	asked := time.Now()
	var err error
	if a.Primary, a.CutOff, err = r.primaryAbove(ctx, a.Own.upstream()); err != nil {
		a.PrimaryError, a.PrimaryDetails = reason.Split(err)
		a.PrimaryGone = isGone(err)
		return
	}
	if !a.Own.streams() {
		a.LoginRejected = !a.Own.Info.is("master_sync_in_progress") && r.currentLogin(ctx, a.Own) == loginRejected
		return
	}
	history, now := a.Primary.Info.text("master_replid"), a.Own
	a.Lag, a.Behind, err = r.lag.Measure(ctx, r.config.MaxLag, driver.Measurement[int64]{
		History: history, Position: a.Primary.Info.number("master_repl_offset"), Asked: asked, Grace: r.config.LagGrace,
		Applied: func(ctx context.Context) (_ func(int64) bool, err error) {
			now, err = readInfo(ctx, r.own())
			return func(offset int64) bool { return now.applied(history, offset) }, err
		}})
	if err != nil {
		a.Behind = "its lag cannot be measured: " + err.Error()
	} else if a.Behind != "" {
		a.Behind += whichLags(a.Primary, now)
	}
}

// primaryAbove follows the replication chain upwards from an address, and returns the answers of the primary at the top. All servers in a
// chain use the offsets of that primary. The result cutOff is the address of the highest replica that does not stream, or "".
func (r *redis) primaryAbove(ctx context.Context, address string) (primary *server, cutOff string, _ error) {
	const longestChain = 4
	for range longestChain {
		upstream, err := readServer(ctx, r.servers.Get(address))
		if err == nil {
			err = driver.UnknownIn(upstream.checkReplication)
		}
		if err != nil {
			why := unreachable("its primary", address, err)
			if memberAfter(address, err).State == "" { // the primary may be sound
				return nil, "", reason.New(record.ReasonQueryFailed, "%w", why).On("primary")
			}
			return nil, "", reason.New(record.ReasonPrimaryLost, "%w", why)
		}
		if upstream.isPrimary() {
			return upstream, cutOff, nil
		}
		if !upstream.streams() {
			cutOff = address
		}
		address = upstream.upstream()
	}
	return nil, "", reason.New(record.ReasonNoLeader, "none of the %d servers upstream of this replica is a primary", longestChain)
}

// readInfo fails if the server has an unknown role, so that no caller takes such a server for a replica.
func readInfo(ctx context.Context, client *goredis.Client) (*server, error) {
	text, err := client.Info(ctx).Result()
	if err != nil {
		return nil, err
	}
	s := &server{Info: parseFields(text, "\n", ":")}
	if err := driver.UnknownIn(s.checkRole); err != nil {
		return nil, err
	}
	return s, nil
}

// readServer reads INFO, the relevant settings, and whether a Sentinel monitors the server, all in one round trip.
func readServer(ctx context.Context, client *goredis.Client) (*server, error) {
	const hello = "__sentinel__:hello"
	pipe := client.Pipeline()
	info, listeners := pipe.Info(ctx), pipe.PubSubNumSub(ctx, hello)
	var settings []*goredis.MapStringStringCmd
	for _, name := range []string{"save", "shutdown-on-sigterm", "min-replicas-to-write", "stop-writes-on-bgsave-error"} {
		settings = append(settings, pipe.ConfigGet(ctx, name))
	}
	if _, err := pipe.Exec(ctx); info.Err() != nil || info.Val() == "" {
		return nil, withKeys(cmp.Or(info.Err(), err, errors.New("INFO is empty")), "datastore")
	}
	s := &server{Address: client.Options().Addr, Info: parseFields(info.Val(), "\n", ":"), Watched: listeners.Val()[hello] > 0, Watchers: int(listeners.Val()[hello])}
	s.Blocked = readBlocked(ctx, client, s)
	if err := listeners.Err(); err != nil {
		s.WatchedError = err.Error()
	}
	if settings[0].Err() == nil {
		s.Settings = fields{}
		for _, setting := range settings {
			maps.Copy(s.Settings, setting.Val())
		}
	}
	return s, nil
}

// briefContext limits one round of queries, so that a hung member leaves time for the next round.
func briefContext(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := time.Second
	if deadline, bounded := ctx.Deadline(); bounded {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, timeout)
}

// isRefusal reports whether err is a server's answer. After any other error, the server may still carry out the command.
func isRefusal(err error) bool {
	_, refused := errors.AsType[goredis.Error](err)
	return refused
}

// rejectsLogin reports whether a password is missing or wrong, or was sent to a server that has none.
func rejectsLogin(err error) bool {
	return goredis.HasErrorPrefix(err, "NOAUTH") || goredis.HasErrorPrefix(err, "WRONGPASS") || goredis.HasErrorPrefix(err, "AUTH <password>")
}

// isFull reports whether the server has reached maxclients. With TLS, it drops the connection without a word.
func isFull(err error) bool { return goredis.IsMaxClientsError(err) }

// withKeys extends an authentication error with the config keys that the operator should check. Other errors pass unchanged.
func withKeys(err error, below string) error {
	if rejectsLogin(err) {
		return &driver.LoginError{Err: reason.Of(err).Advise("check %s.user and %s.password", below, below)}
	}
	return err
}

// askCluster reads the server's view of the cluster. If the server owns slots, askCluster also reads the priorities of its replicas.
func (r *redis) askCluster(ctx context.Context) (*cluster, error) {
	// This query has its own timeout, because a hung primary may have used up the time in ctx.
	ownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	c, err := readCluster(ownCtx, r.own())
	if err != nil || c.self.firstSlot < 0 {
		return c, err
	}
	up := slices.DeleteFunc(c.promotable(), func(m member) bool { return m.down() })
	replicas := driver.Each(up, func(m member) *server {
		replica, _ := readInfo(ctx, r.servers.Get(m.address)) // nil if the replica is unreachable
		return replica
	})
	c.Priorities = map[string]string{}
	for i, replica := range replicas {
		if replica != nil {
			c.Priorities[up[i].address] = replica.Info.text("slave_priority")
		}
	}
	return c, nil
}

// listing says when another member has last listed one process of the server under its ID.
type listing struct {
	runID, id string
	at        time.Time
}

// askWitness sets c.UnknownTo if another member does not list the server. A server that the others have forgotten keeps its own view, and
// even goes on replicating. A replica asks its primary, and a primary asks the member with the next ID.
func (r *redis) askWitness(ctx context.Context, own *server, c *cluster) {
	const askEvery = time.Minute
	now := listing{own.Info.text("run_id"), c.self.id, time.Now()}
	others := c.where(func(m *member) bool {
		return m.id != now.id && !m.down() && !m.has("handshake") && (!c.self.has("slave") || m.id == c.self.primary)
	})
	if len(others) == 0 || r.listed.runID == now.runID && r.listed.id == now.id && now.at.Sub(r.listed.at) < askEvery {
		return
	}
	slices.SortFunc(others, func(a, b member) int { return strings.Compare(a.id, b.id) })
	witness := others[max(slices.IndexFunc(others, func(m member) bool { return m.id > now.id }), 0)]
	ctx, cancel := briefContext(ctx)
	defer cancel()
	switch theirs, err := readCluster(ctx, r.servers.Get(witness.address)); {
	case err != nil || theirs.self.id != witness.id: // a witness that has lost its own ID proves nothing
	case slices.ContainsFunc(theirs.members, func(m member) bool { return m.id == now.id }):
		r.listed = now
	default:
		c.UnknownTo = witness.address
	}
}

func readCluster(ctx context.Context, client *goredis.Client) (*cluster, error) {
	pipe := client.Pipeline()
	info, nodes := pipe.ClusterInfo(ctx), pipe.ClusterNodes(ctx)
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	c := &cluster{Info: parseFields(info.Val(), "\n", ":"), Nodes: strings.Split(strings.TrimSpace(nodes.Val()), "\n")}
	return c, c.parse()
}

// askSentinel queries the Sentinel, and finds this server and its primary among the Sentinel's entries. The argument "status" is the
// server's status before Sentinel's view is considered.
func (r *redis) askSentinel(ctx context.Context, a *answers, status string) *sentinelAnswers {
	s := &sentinelAnswers{Address: r.sentinel.address, OwnEntry: -1}
	if a.primary() == nil { // a hung primary may have used up the time in ctx
		var cancel context.CancelFunc
		ctx, cancel = briefContext(context.WithoutCancel(ctx))
		defer cancel()
	}
	var err error
	if s.Group, err = r.sentinel.group(ctx); err != nil {
		s.Error, s.Details = reason.Split(err)
		s.LastName = cmp.Or(r.sentinel.lastName, r.sentinel.name)
		return s
	}
	r.sentinel.lastName = s.Group.Primary.text("name")
	r.addUnannounced(ctx, s.Group, a.primary())
	entries := s.Group.entries()
	s.OwnEntry = r.find(ctx, entries, a.Own)
	if a.Own.isPrimary() {
		s.OtherPrimary = s.OwnEntry < 0
	} else if status == wire.StatusHealthy {
		ctx, cancel := briefContext(context.WithoutCancel(ctx)) // a hung member may have used up the time in ctx
		defer cancel()
		s.OtherPrimary = r.find(ctx, entries[:1], a.primary()) < 0
	}
	return s
}

// addUnannounced adds the replicas with replica-announced no to the group. Sentinel counts them and may promote them, but does not
// list them. So the driver looks for them among the replicas of the primary, which may be nil.
func (r *redis) addUnannounced(ctx context.Context, g *group, primary *server) {
	if g.unlisted() == 0 || primary == nil {
		return
	}
	ctx, cancel := briefContext(ctx)
	defer cancel()
	found := slices.Concat(driver.Each(primary.replicas(), func(replica fields) []fields {
		if slices.ContainsFunc(g.entries(), func(entry fields) bool { return entry.address() == replica.address() }) {
			return nil
		}
		theirs, err := readInfo(ctx, r.servers.Get(replica.address()))
		if err != nil || theirs.Info.text("replica_announced") != "0" {
			return nil
		}
		return []fields{{"ip": replica["ip"], "port": replica["port"], "flags": "slave", "runid": theirs.Info["run_id"], "slave-priority": theirs.Info["slave_priority"]}}
	})...)
	if len(found) <= g.unlisted() { // otherwise Sentinel has yet to discover some of them
		g.Replicas = append(g.Replicas, found...)
	}
}

// find returns the index of the server s among Sentinel's entries, or -1. It compares run IDs. Sentinel takes seconds to learn the
// run ID of a restarted server, so if no entry matches, find() queries the listed servers directly.
func (r *redis) find(ctx context.Context, entries []fields, s *server) int {
	if at := slices.IndexFunc(entries, func(entry fields) bool { return entry["runid"] == s.Info.text("run_id") }); at >= 0 {
		return at
	}
	return slices.Index(driver.Each(entries, func(entry fields) bool {
		theirs, err := readInfo(ctx, r.servers.Get(entry.address()))
		return err == nil && theirs.Info.text("run_id") == s.Info.text("run_id")
	}), true)
}

// sentinel is the client of one Sentinel.
type sentinel struct {
	client  *goredis.Client
	address string
	name    string // the primary's name in Sentinel; may be empty if the Sentinel monitors only one primary
	// lastName is the name that the Sentinel has last reported. Only Status uses it.
	lastName string
}

func (s *sentinel) list(ctx context.Context, args ...any) (all []fields, err error) {
	command := goredis.NewMapStringStringSliceCmd(ctx, append([]any{"SENTINEL"}, args...)...)
	if err := s.client.Process(ctx, command); err != nil {
		why := reason.New(record.ReasonQueryFailed, "%w", withKeys(err, "datastore.sentinel")).On("sentinel")
		if driver.Silence(err) != nil {
			why = reason.New(record.ReasonSentinelDown, "%w", driver.Brief(err))
		}
		return nil, fmt.Errorf("the Sentinel at %s cannot be queried: %w", s.address, why)
	}
	for _, item := range command.Val() {
		all = append(all, item)
	}
	return all, nil
}

func (s *sentinel) group(ctx context.Context) (*group, error) {
	primaries, err := s.list(ctx, "MASTERS")
	if err != nil {
		return nil, err
	}
	var names []string
	for _, primary := range primaries {
		names = append(names, primary["name"])
	}
	primaries = slices.DeleteFunc(primaries, func(f fields) bool { return s.name != "" && f["name"] != s.name })
	if len(primaries) != 1 {
		return nil, reason.New(record.ReasonQueryFailed, "the Sentinel at %s watches %q%w", s.address, names, ErrSentinelName).On("sentinel.name")
	}
	g := &group{Primary: primaries[0]}
	if g.Replicas, err = s.list(ctx, "REPLICAS", g.Primary.text("name")); err != nil {
		return nil, err
	}
	if g.Sentinels, err = s.list(ctx, "SENTINELS", g.Primary.text("name")); err != nil {
		return nil, err
	}
	if err := s.client.Do(ctx, "SENTINEL", "CKQUORUM", g.Primary.text("name")).Err(); err != nil {
		g.QuorumError = err.Error()
	}
	return g, nil
}

func (s *sentinel) view(ctx context.Context) sentinelView {
	g, err := s.group(ctx)
	if err != nil {
		return sentinelView{address: s.address, err: err}
	}
	parts, err := s.client.Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", g.Primary.text("name")).StringSlice()
	if err != nil || len(parts) != 2 {
		return sentinelView{address: s.address, err: fmt.Errorf("the Sentinel at %s names no primary: %w", s.address, cmp.Or(err, errors.ErrUnsupported))}
	}
	return sentinelView{address: s.address, group: g, named: net.JoinHostPort(parts[0], parts[1])}
}
