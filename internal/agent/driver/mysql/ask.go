package mysql

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// answers holds everything that one status check has read from the servers.
type answers struct {
	Own      *server
	Activity activity      `json:",omitzero"`
	LogSpan  time.Duration `json:",omitempty"` // how long the other members keep what this server needs after a stop; 0 if that is long enough

	// For a primary:
	Replicas      []member              `json:",omitempty"` // the connected replicas
	LogEnd        position              `json:",omitzero"`  // read only if the server's activity is not visible
	FormerSources []string              `json:"-"`          // see relatives.Sources
	Former        *driver.FormerReplica `json:",omitempty"` // nil unless the server was last seen as a replica

	// For a replica:
	Sources        []reply   `json:",omitempty"` // this server's chain of sources, with the primary last
	Hops           []hop     `json:",omitempty"` // Hops[i] measures the replication from Sources[i]
	Connected      []member  `json:",omitempty"` // the other replicas that are connected to this server's source
	ConnectedError string    `json:",omitempty"` // why the source could not list its replicas
	Siblings       []reply   `json:",omitempty"` // the replicas in Connected, and the replicas that were connected recently
	Errant         string    `json:",omitempty"` // the GTID of a transaction that the primary never had
	Missed         gap       `json:",omitzero"`
	NextRelay      nextRelay `json:",omitempty"`
	Restoring      bool      `json:",omitempty"` // true if Finish has yet to start its replication, or its Group Replication

	// For a Galera node, or a member of a group:
	Nodes   []reply     `json:",omitempty"` // the other members of its last primary component or its roster, except nodes without an address
	NodeLag measuredLag `json:",omitzero"`
	Absent  []reply     `json:",omitempty"` // the nodes that may have a primary component without this node
}

// measuredLag is the result of LagTracker.Measure.
type measuredLag struct {
	Lag    *agent.Lag `json:",omitempty"` // nil if unknown
	Behind string     `json:",omitempty"` // empty if the lag is within max_lag
}

// hop is the measured lag between one replica and its direct source.
type hop struct {
	measuredLag
	LogEnd position // the end of the source's binary log
	Link   fields   `json:",omitempty"` // the replica's replication status at the end of the measurement
	Error  string   `json:",omitempty"`
}

// ask sends the queries of one status check. It returns an error only if this server cannot be asked.
func (m *mysql) ask(ctx context.Context, now time.Time) (a answers, err error) {
	a.Own, err = m.read(ctx, m.config.Address)
	if err != nil || a.Own.unsupported() != "" {
		return a, err
	}
	switch {
	case a.Own.isGalera():
		m.adoptNextAddress(ctx, a.Own)
		err = m.askGalera(ctx, &a)
		a.Absent, a.LogSpan = m.askAbsent(ctx, a.Own), m.retention.measureCache(a.Own, a.Nodes, now)
	case a.Own.isGroup():
		err = m.askGroup(ctx, &a, now)
	case a.Own.link() == nil:
		if a.Replicas, err = a.Own.replicas(ctx); err == nil {
			a.Former, err = m.askFormerSource(ctx, &a)
		}
		a.FormerSources = m.relatives.Load().Sources
	default:
		a.NextRelay, a.Restoring = m.askNextRelay(ctx, a.Own), m.restoring(a.Own)
		m.askReplication(ctx, &a, now)
	}
	// The optional queries come last, so that they cannot use up the time of the queries that decide on the server's health.
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	m.missed.update(ctx, m.config, &a, now)
	a.Missed = m.missed.gap
	a.Activity = m.activity.read(ctx, a.Own, now)
	a.Errant = m.errant.read(ctx, &a, now)
	if len(a.Hops) > 0 {
		a.LogSpan = m.retention.measureLogs(ctx, a.Sources[0].Server, a.Hops[0].LogEnd, now)
	}
	if peers := a.onlinePeers(); len(peers) > 0 {
		end, _ := peers[0].logEnd(ctx) // without it, only the expiry counts
		a.LogSpan = m.retention.measureLogs(ctx, peers[0], end, now)
	}
	if !a.Activity.Visible && !a.Own.isClustered() && a.Own.link() == nil {
		a.LogEnd, _ = a.Own.logEnd(ctx) // a primary needs no binary log
	}
	return a, err
}

func (m *mysql) askServer(ctx context.Context, address string) reply {
	s, err := m.read(ctx, address)
	if err != nil {
		return reply{member: member{Address: address}, Error: err.Error(), Refused: driver.NothingListens(err),
			Silent: errors.Is(driver.Silence(err), driver.ErrNoAnswer), Denied: deniesAccess(err)}
	}
	return reply{member: member{Address: address}, Server: s}
}

// askReplicas reads the replicas concurrently.
func (m *mysql) askReplicas(ctx context.Context, replicas []member) []reply {
	return driver.Each(replicas, func(replica member) reply {
		if replica.Address == "" {
			return reply{member: replica, Error: "its address is not known, because its file does not set report_host"}
		}
		r := m.askServer(ctx, replica.Address)
		r.ID = replica.ID
		return r
	})
}

// askReplication follows a replica's sources up to the primary, measures the lag of each hop, and reads the other replicas of the
// same source.
func (m *mysql) askReplication(ctx context.Context, a *answers, now time.Time) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	chain := []*server{a.Own}
	for last := a.Own; last.link() != nil; last = chain[len(chain)-1] {
		source := m.askServer(ctx, last.sourceAddress())
		a.Sources = append(a.Sources, source)
		if source.checkSourceOf(last) != nil || unsupportedSource(chain, source.Server) != nil {
			return
		}
		chain = append(chain, source.Server)
	}

	healthy := true
	for i, replica := range chain[:len(chain)-1] {
		h := m.measure(ctx, &m.trackers[i], replica, chain[i+1])
		a.Hops = append(a.Hops, h)
		lag, problem := h.judge(replica.link(), m.config.MaxLag)
		healthy = healthy && problem == nil
		if lag == nil {
			break
		}
	}

	source := chain[1]
	if !mayBeNeeded(a.Own, source, healthy) {
		return
	}
	connected, err := source.replicas(ctx)
	if err != nil {
		a.ConnectedError = err.Error()
		return
	}
	a.Connected = slices.DeleteFunc(connected, func(r member) bool { return r.ID == a.Own.id() })
	// The source still lists a replica that hangs, so ask each replica directly.
	a.Siblings = m.askReplicas(ctx, m.history.siblings.recent(source.id(), now).expected(a.Connected))
}

// measure compares a replica's position with the end of its source's binary log. It sends no query if the replication is not running.
func (m *mysql) measure(ctx context.Context, tracker *driver.LagTracker[position], replica, source *server) (h hop) {
	if linkFault(replica.link()) != nil {
		return h
	}
	delayed := replica.link().number("sql_delay") > 0
	measurement := driver.Measurement[position]{History: source.id() + " " + source.startID(), Asked: time.Now(), Grace: m.config.LagGrace,
		Applied: func(ctx context.Context) (func(position) bool, error) {
			links, err := replica.readLinks(ctx)
			if err != nil || len(links) != 1 || links[0]["source_server_id"] != source.id() {
				return nil, cmp.Or(err, errors.New("its source has just changed"))
			}
			h.Link = links[0]
			return replicaPosition(h.Link, delayed).reaches, nil
		}}
	var err error
	if h.LogEnd, err = source.logEnd(ctx); err != nil {
		return hop{Error: err.Error()}
	}
	if !h.LogEnd.reaches(replicaPosition(replica.link(), delayed)) {
		return h
	}
	measurement.Position = h.LogEnd
	h.Lag, h.Behind, err = tracker.Measure(ctx, m.config.MaxLag, measurement)
	if h.Behind != "" && !replica.isMaria() {
		// MySQL's parallel applier updates its position only every 300 ms, which is longer than one call of Measure waits.
		h.Lag, h.Behind, err = tracker.Measure(ctx, m.config.MaxLag, measurement)
	}
	if err != nil {
		h.Error = err.Error()
	}
	return h
}

// askGalera reads the other nodes of the primary component, and measures this node's lag. The size of the component is not enough,
// because it includes nodes that are joining, are desynced, or have just died.
func (m *mysql) askGalera(ctx context.Context, a *answers) (err error) {
	own := a.Own
	if own.cannotRejoin(m.size) != nil {
		return nil
	}
	if !own.inPrimaryComponent() {
		a.Nodes = m.askNodes(ctx, m.component.peers)
		return nil
	}
	m.component.peers, _ = own.galeraPeers()
	m.component.own = cmp.Or(own.incomingAddress(), m.component.own)
	asked := time.Now()
	a.Nodes = m.askNodes(ctx, m.component.peers)
	others := summarizeNodes(own, a.Nodes)
	if others.cutOff {
		return nil
	}
	a.NodeLag.Lag, a.NodeLag.Behind, err = m.galeraTracker.Measure(ctx, m.config.MaxLag, driver.Measurement[int64]{
		History: own.Variables["wsrep_cluster_state_uuid"], Asked: asked, Grace: m.config.LagGrace,
		Position: others.newest, Source: "the cluster",
		Applied: func(ctx context.Context) (func(int64) bool, error) {
			now, err := own.counters(ctx)
			return func(seqno int64) bool { return now.number("wsrep_last_committed") >= seqno }, err
		}})
	return err
}

// component caches the members of Galera's primary component. It is updated whenever a status check finds this node in that
// component.
type component struct {
	own   string // this node's entry in wsrep_incoming_addresses
	peers []string
}

// askAbsent reads the nodes that may have a primary component without this node.
func (m *mysql) askAbsent(ctx context.Context, own *server) []reply {
	if !own.inPrimaryComponent() {
		return nil
	}
	return m.askNodes(ctx, m.relatives.Load().absentNodes(own))
}

// askNodes reads other members concurrently.
func (m *mysql) askNodes(ctx context.Context, addresses []string) []reply {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	return driver.Each(addresses, func(address string) reply { return m.askServer(ctx, address) })
}

// Joining implements driver.Driver. A Galera node does not listen during a full state transfer, so Joining asks the other nodes.
func (m *mysql) Joining(ctx context.Context) *reason.Reason {
	if m.component.own == "" {
		return nil
	}
	if donor := findDonor(m.component.own, m.askNodes(ctx, m.component.peers)); donor != "" {
		return reason.New(record.ReasonSyncing, "this node is receiving a state transfer from %s", reason.Named(donor))
	}
	return nil
}
