package patroni

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// status is a member's response to GET /patroni.
type status struct {
	State, Role string
	Started     string `json:"postmaster_start_time"`
	Version     int    `json:"server_version"`
	System      string `json:"database_system_identifier"`
	Source      string `json:"replication_state,omitempty"` // how a replica gets its WAL
	Timeline    int
	Pause       bool
	NoWatchdog  bool           `json:"watchdog_failed"`
	Pending     bool           `json:"pending_restart"`
	PendingFor  map[string]any `json:"pending_restart_reason"` // only in Patroni 3.3 and later
	Patroni     struct{ Version, Scope, Name string }
	Log         struct {
		Written  int64 `json:"location"` // set only on a primary
		Received int64 `json:"received_location"`
		Replayed int64 `json:"replayed_location"`
		Paused   bool
		Commit   string `json:"replayed_timestamp,omitempty"` // when the last replayed commit was made
	} `json:"xlog"`
	Streams []stream `json:"replication"`
}

// stream is a row of pg_stat_replication.
type stream struct {
	Name  string `json:"application_name"`
	Host  string `json:"client_addr,omitempty"`
	State string
	Sync  string `json:"sync_state"`
}

func (s stream) confirmsCommits() bool {
	return s.State == "streaming" && (s.Sync == "sync" || s.Sync == "quorum")
}

// supported reports whether the driver knows this version of Patroni.
func (s *status) supported() bool {
	major, _, _ := strings.Cut(s.Patroni.Version, ".")
	return major == "3" || major == "4"
}

func (s *status) runs() bool { return s.State == "running" && s.Started != "" }

func (s *status) isPrimary() bool { return s.Role == "primary" || s.Role == "master" }

// streamTo returns the replication stream to the named member. It returns the zero value if that member is not streaming.
func (s *status) streamTo(name string) stream {
	for _, to := range s.Streams {
		if to.Name == name && to.State == "streaming" {
			return to
		}
	}
	return stream{}
}

// applied reports whether a replica has replayed the WAL up to the given position. Between commits a primary flushes whole pages,
// and the last page may end in an incomplete record. So at a page boundary it is enough to have received everything and replayed
// nearly everything.
func (s *status) applied(position int64) bool {
	const page = 8192
	return s.Log.Replayed >= position || position%page == 0 && s.Log.Received >= position && position-s.Log.Replayed <= 4*page && !s.Log.Paused
}

// received reports whether a replica has the WAL up to the given position, replayed or not.
func (s *status) received(position int64) bool {
	return max(s.Log.Received, s.Log.Replayed) >= position
}

// restored reports whether a replica has replayed the WAL segments that were complete at the given position. Only those can be in
// the archive. The last record of a segment may continue in the next segment. The API does not show wal_segment_size.
func (s *status) restored(position int64) bool {
	const segment, lastRecord = 16 << 20, 1 << 20
	return s.Log.Replayed >= position-position%segment-lastRecord
}

const timeLayout = "2006-01-02 15:04:05.999999Z07:00"

// replayedStart reports whether a replica has replayed the leader's last start. A delayed replica may never catch up, so a commit
// from after that start counts too.
func (s *status) replayedStart(leader *status) bool {
	commit, _ := time.Parse(timeLayout, s.Log.Commit)
	started, err := time.Parse(time.RFC3339Nano, leader.Started)
	return s.Log.Replayed >= leader.Log.Written || err == nil && commit.After(started)
}

// member is an entry in the response to GET /cluster, together with the status that the member itself reports.
type member struct {
	Name, Role, Host string
	Port             int
	URL              string `json:"api_url"`
	Tags             map[string]any

	status *status // nil if the member is unreachable; err then says why
	err    error
}

func (m *member) postgresql() string {
	if m.Host == "" || m.Port == 0 {
		return ""
	}
	return net.JoinHostPort(m.Host, strconv.Itoa(m.Port))
}

var errVanished = errors.New("it has left the cluster")

// faulty returns a member that does not do its job, in the state that its answer proves. See unreadable for mayServe.
func (m *member) faulty(mayServe bool) reason.Member {
	switch {
	case m.err == nil && m.status.stateKey() == record.ReasonServerDown:
		return reason.Down(m.Name)
	case m.err == nil:
		return reason.Unfit(m.Name)
	}
	named := pg.Failed(m.Name, m.err)
	if errors.Is(m.err, errVanished) {
		named = reason.Down(m.Name)
	}
	if named.State == record.MemberDown && mayServe {
		return reason.Unfit(m.Name)
	}
	return named
}

// isSet reads a tag or a setting as Patroni does: it is on unless it is absent, false, 0 or empty.
func isSet(value any) bool { return value != nil && value != false && value != 0.0 && value != "" }

// priority returns failover_priority, or 0 if the member must not be promoted. The tag nofailover takes precedence, so a member with
// "nofailover: false" has at least priority 1.
func (m *member) priority() int {
	priority, err := strconv.Atoi(fmt.Sprint(m.Tags["failover_priority"]))
	switch never := m.Tags["nofailover"]; {
	case isSet(never):
		return 0
	case never != nil || err != nil:
		return max(priority, 1)
	}
	return max(priority, 0)
}

// synchronous reports whether Patroni lists the member as a synchronous standby.
func (m *member) synchronous() bool { return m.Role == "sync_standby" || m.Role == "quorum_standby" }

// maySync reports whether Patroni may make the member a synchronous standby.
func (m *member) maySync() bool {
	priority, err := strconv.Atoi(fmt.Sprint(m.Tags["sync_priority"]))
	return !isSet(m.Tags["nosync"]) && !isOn(m.Tags["nostream"]) && (err != nil || priority > 0)
}

// cluster is a snapshot of the whole cluster: the response to GET /cluster, the settings, and each member's status.
type cluster struct {
	Members   []*member
	Pause     bool
	Scheduled *struct{ At string } `json:"scheduled_switchover"`

	settings     settings
	asked        time.Time // the time just before the members were queried
	self, leader *member   // leader is nil if no member holds the leader lock
	vanished     []*member // members that /cluster listed recently but no longer lists; set only in status checks
}

// settings are the parts of the response to GET /config that the driver needs.
type settings struct {
	Synchronous any                `json:"synchronous_mode"`
	Strict      any                `json:"synchronous_mode_strict"`
	Standby     map[string]any     `json:"standby_cluster"`
	LoopWait    any                `json:"loop_wait,omitempty"`
	Slots       any                `json:"slots,omitempty"`
	PostgreSQL  postgresqlSettings `json:"postgresql,omitzero"`

	read time.Time
}

func (s settings) synchronous() bool { return isOn(s.Synchronous) }

func (s settings) strict() bool { return s.synchronous() && isOn(s.Strict) }

func (s settings) standby() bool {
	return isSet(s.Standby["host"]) || isSet(s.Standby["port"]) || isSet(s.Standby["restore_command"])
}

// link sets c.leader and c.self. The argument is the status of this node's member.
func (c *cluster) link(own *status) error {
	for _, m := range c.Members {
		if m.Role == "leader" {
			c.leader = m
		}
		// Patroni 3.0 does not report its name, and the agent may use a different address than api_url. In that case, identify the
		// member by its start time.
		if m.status == own || own.Patroni.Name == "" && c.self == nil && m.status != nil && m.status.Started == own.Started {
			c.self = m
		}
	}
	if c.self == nil {
		return reason.New(record.ReasonNotJoined, "its Patroni does not list this node as a cluster member").Advise("see restapi.connect_address")
	}
	c.self.status = own
	return nil
}

// others returns the other replicas, including members that have recently vanished.
func (c *cluster) others() []*member { return append(c.replicas(), c.vanished...) }

// replicas returns all members except this node's member and the leader.
func (c *cluster) replicas() []*member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *member) bool { return m == c.self || m == c.leader })
}

// checkLeader returns an error unless the leader is reachable and runs as a primary.
func (c *cluster) checkLeader() error { return c.checkLeaderWith(nil) }

// checkLeaderWith is checkLeader with writeEvidence.Outages, which can prove that a silent leader is down.
func (c *cluster) checkLeaderWith(outages map[string]string) error {
	if c.leader == nil {
		return reason.New(record.ReasonNoLeader, "the cluster has no leader")
	}
	switch err := c.leader.unreadable(outages[c.leader.Name] == ""); {
	case err != nil:
		return reason.New(record.ReasonPrimaryLost, "its leader %w", err)
	case !c.leader.status.runs():
		return reason.New(record.ReasonPrimaryLost, "its leader %s does not run as a primary", c.blame(c.leader))
	case !c.leader.status.isPrimary():
		return reason.New(record.ReasonRoleMoving, "its leader %s does not run as a primary", reason.Named(c.leader.Name))
	}
	return nil
}

// blame returns a member as the cause of a reason. This node's own member is merely named. A member to which the leader streams is not down.
func (c *cluster) blame(m *member) reason.Member {
	if m == c.self {
		return reason.Named(m.Name)
	}
	return m.faulty(c.streamsTo(m))
}

func (c *cluster) streamsTo(m *member) bool {
	return c.leader != nil && c.leader.status != nil && c.leader.status.streamTo(m.Name).Name != ""
}

// fromArchive reports whether m gets its WAL from the archive, because m or a member above it has the tag nostream. Old versions of
// Patroni ignore that tag, so a member that streams from the leader does not count.
func (c *cluster) fromArchive(m *member) bool {
	for range c.Members { // the tags may form a cycle
		if m == c.leader || c.streamsTo(m) {
			return false
		}
		if isOn(m.Tags["nostream"]) {
			return true
		}
		above := slices.IndexFunc(c.Members, func(from *member) bool { return from.Name == m.Tags["replicatefrom"] })
		if above < 0 {
			return false
		}
		m = c.Members[above]
	}
	return false
}

// progress returns the test of whether the replica m has reached a position of the leader. Another member that cannot take over
// serves only as a copy, so it need not have replayed the WAL. Its replay may be delayed on purpose, which the API does not show.
func (c *cluster) progress(m *member) func(*status, int64) bool {
	commitsNeedReplay := c.settings.synchronous() && m.maySync() && c.settings.PostgreSQL.Parameters["synchronous_commit"] == "remote_apply"
	switch {
	case c.fromArchive(m):
		return (*status).restored
	case m != c.self && !c.maySucceed(m) && !commitsNeedReplay:
		return (*status).received
	}
	return (*status).applied
}

// checkFollows returns an error unless m streams from the leader, or gets its WAL as its tags replicatefrom and nostream say. Call it only
// after checkLeader() has returned nil.
func (c *cluster) checkFollows(m *member) error {
	switch err := m.unreadable(c.streamsTo(m)); {
	case err != nil:
		return err
	case !m.status.runs() || m.status.isPrimary():
		return reason.New(record.ReasonNotReplicating, "%s does not run as a replica", c.blame(m))
	}
	for _, from := range c.Members {
		if (from == c.leader || from.Name == m.Tags["replicatefrom"]) && from.status != nil && from.status.streamTo(m.Name).Name != "" {
			return nil
		}
	}
	switch {
	case !isOn(m.Tags["nostream"]):
		return reason.New(record.ReasonNotReplicating, "%s does not stream", c.blame(m))
	case m.status.Source != "in archive recovery":
		return reason.New(record.ReasonNotReplicating, "%s has the tag nostream, but its replication_state is %.64q", c.blame(m), m.status.Source).
			Advise("check that it has a restore_command")
	}
	return nil
}

// checkEligible returns why m cannot become the leader now, or nil. It does not check the lag. Call it only after checkLeader() has
// returned nil.
func (c *cluster) checkEligible(m *member) error {
	if m.priority() == 0 {
		return reason.Errorf("the tags of %s forbid its promotion", reason.Named(m.Name))
	}
	if err := c.checkFollows(m); err != nil {
		return err
	}
	switch to := c.leader.status.streamTo(m.Name); {
	case to.Name == "": // a stopping primary waits only for its direct replicas to receive all WAL
		return reason.Errorf("%s does not stream directly from the leader", reason.Named(m.Name))
	case c.settings.synchronous() && (!m.synchronous() || !to.confirmsCommits()):
		return reason.Errorf("%s is not a synchronous standby", reason.Named(m.Name))
	case m.status.Log.Paused:
		return reason.Errorf("%s has paused its replay", reason.Unfit(m.Name))
	case m.status.NoWatchdog:
		return reason.Errorf("the watchdog of %s has failed", reason.Unfit(m.Name))
	}
	return nil
}

const pausedCause = "somebody has paused Patroni, so nothing would fail over"

var errPaused = reason.New(record.ReasonFailoverPaused, pausedCause).Advise("run patronictl resume when that work is done")

// paused returns the objection to a pause. It has no advice beside a second primary, which resuming would rewind.
func (c *cluster) paused() *reason.Reason {
	if c.hasSecondPrimary() {
		return reason.New(record.ReasonFailoverPaused, pausedCause)
	}
	return errPaused
}

func (c *cluster) hasSecondPrimary() bool {
	return slices.ContainsFunc(c.Members, func(m *member) bool {
		return m != c.leader && m.status != nil && m.status.runs() && m.status.isPrimary()
	})
}

// busy returns an error if a switchover would interfere with a pause or a scheduled switchover.
func (c *cluster) busy() error {
	switch {
	case c.Pause:
		return c.paused()
	case c.Scheduled != nil:
		return reason.New(record.ReasonOtherWork, "somebody has scheduled a switchover for %s, and a new switchover would cancel the scheduled one",
			c.Scheduled.At).On("scheduled switchover")
	}
	return nil
}
