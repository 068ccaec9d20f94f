package patroni

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

// status is what a member says about itself, at /patroni.
type status struct {
	State, Role string
	Started     string `json:"postmaster_start_time"`
	Version     int    `json:"server_version"`
	System      string `json:"database_system_identifier"`
	Timeline    int
	Pause       bool
	NoWatchdog  bool           `json:"watchdog_failed"`
	Pending     bool           `json:"pending_restart"`
	PendingFor  map[string]any `json:"pending_restart_reason"` // from Patroni 3.3
	Patroni     struct{ Version, Scope, Name string }
	Log         struct {
		Written  int64 `json:"location"` // by a primary
		Received int64 `json:"received_location"`
		Replayed int64 `json:"replayed_location"`
		Paused   bool
	} `json:"xlog"`
	Streams []stream `json:"replication"`
}

// stream is a row of pg_stat_replication.
type stream struct {
	Name  string `json:"application_name"`
	State string
	Sync  string `json:"sync_state"`
}

func (s stream) confirmsCommits() bool {
	return s.State == "streaming" && (s.Sync == "sync" || s.Sync == "quorum")
}

func (s *status) runs() bool { return s.State == "running" && s.Started != "" }

func (s *status) isPrimary() bool { return s.Role == "primary" || s.Role == "master" }

// streamTo returns the stream to a member, or an empty one.
func (s *status) streamTo(name string) stream {
	for _, to := range s.Streams {
		if to.Name == name && to.State == "streaming" {
			return to
		}
	}
	return stream{}
}

// applied reports whether a replica has applied the log up to a position. Until a commit, a primary flushes whole pages, and the last one may
// end in the middle of a record.
func (s *status) applied(position int64) bool {
	const page = 8192
	return s.Log.Replayed >= position || position%page == 0 && s.Log.Received >= position && position-s.Log.Replayed <= 4*page && !s.Log.Paused
}

// member is an entry of /cluster, with its own answer.
type member struct {
	Name, Role, Host string
	Port             int
	URL              string `json:"api_url"`
	Tags             map[string]any

	status *status // nil if it cannot be asked
	err    error
}

func (m *member) postgresql() string {
	if m.Host == "" || m.Port == 0 {
		return ""
	}
	return net.JoinHostPort(m.Host, strconv.Itoa(m.Port))
}

// isSet reads a tag or a setting as Patroni does: it is on unless it is absent, false, 0 or empty.
func isSet(value any) bool { return value != nil && value != false && value != 0.0 && value != "" }

// priority returns failover_priority, or 0 if the member must not be promoted. The tag nofailover wins, even if it is false.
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

// maySync reports whether Patroni may make the member a synchronous standby.
func (m *member) maySync() bool {
	return !isSet(m.Tags["nosync"]) && !isSet(m.Tags["nostream"]) && m.Tags["sync_priority"] != 0.0
}

// cluster is what all members say at about one time.
type cluster struct {
	Members   []*member
	Pause     bool
	Scheduled *struct{ At string } `json:"scheduled_switchover"`

	settings     settings
	asked        time.Time // before the members were
	self, leader *member   // leader is nil if nobody has the lock
}

// settings are a part of /config.
type settings struct {
	Synchronous any            `json:"synchronous_mode"`
	Strict      any            `json:"synchronous_mode_strict"`
	Standby     map[string]any `json:"standby_cluster"`

	read time.Time
}

// isOn reads a switch, which may be written as in postgresql.conf.
func isOn(value any) bool {
	return slices.Contains([]string{"on", "true", "yes", "1", "quorum"}, strings.ToLower(fmt.Sprint(value)))
}

func (s settings) synchronous() bool { return isOn(s.Synchronous) }

func (s settings) strict() bool { return s.synchronous() && isOn(s.Strict) }

func (s settings) standby() bool {
	return isSet(s.Standby["host"]) || isSet(s.Standby["port"]) || isSet(s.Standby["restore_command"])
}

func (a *api) status(ctx context.Context, address string) (*status, error) {
	s := new(status)
	if err := a.get(ctx, address, s); err != nil {
		return nil, err
	}
	if s.State == "" || s.Patroni.Version == "" {
		return nil, errors.New("its answer is not one of Patroni")
	}
	if started, err := time.Parse("2006-01-02 15:04:05.999999Z07:00", s.Started); err == nil { // it is in the server's time zone, which a reload may change
		s.Started = started.UTC().Format(time.RFC3339Nano)
	}
	return s, nil
}

func (a *api) ownStatus(ctx context.Context) (*status, error) { return a.status(ctx, a.own+"/patroni") }

// survey reads the members from Patroni's store, and asks each of them: the store has positions that are up to loop_wait old.
// It reads the settings too, unless those that it is given are recent.
func (a *api) survey(ctx context.Context, own *status, last settings) (*cluster, error) {
	const keepSettings = 10 * time.Second // by default, Patroni takes as long to apply them
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	c := &cluster{settings: last}
	err := a.get(ctx, a.own+"/cluster", c)
	if err == nil && time.Since(last.read) > keepSettings {
		c.settings = settings{read: time.Now()}
		err = a.get(ctx, a.own+"/config", &c.settings)
	}
	if err != nil {
		return nil, fmt.Errorf("its Patroni cannot read the state of the cluster from its store: %w", err)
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
	for _, m := range c.Members {
		if m.Role == "leader" {
			c.leader = m
		}
		// Patroni 3.0 does not say its name, and the agent may know it by another address than the members do.
		if m.status == own || own.Patroni.Name == "" && c.self == nil && m.status != nil && m.status.Started == own.Started {
			c.self = m
		}
	}
	if c.self == nil {
		return nil, errors.New("it is not among the members of its cluster; see restapi.connect_address")
	}
	c.self.status = own
	return c, nil
}

// replicas returns the members other than this one and the leader.
func (c *cluster) replicas() []*member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *member) bool { return m == c.self || m == c.leader })
}

// leaderless returns why the cluster has no leader that serves, or nil.
func (c *cluster) leaderless() error {
	switch {
	case c.leader == nil:
		return errors.New("the cluster has no leader")
	case c.leader.err != nil:
		return fmt.Errorf("its leader %s cannot be asked: %w", c.leader.Name, c.leader.err)
	case !c.leader.status.runs() || !c.leader.status.isPrimary():
		return fmt.Errorf("its leader %s does not run as a primary", c.leader.Name)
	}
	return nil
}

// detached returns why a member does not stream from the leader or from the member that its tag names, or nil. The leader must serve.
func (c *cluster) detached(m *member) error {
	switch {
	case m.err != nil:
		return fmt.Errorf("%s cannot be asked: %w", m.Name, m.err)
	case !m.status.runs() || m.status.isPrimary():
		return fmt.Errorf("%s does not run as a replica", m.Name)
	}
	for _, from := range c.Members {
		if (from == c.leader || from.Name == m.Tags["replicatefrom"]) && from.status != nil && from.status.streamTo(m.Name).Name != "" {
			return nil
		}
	}
	return fmt.Errorf("%s does not stream", m.Name)
}

// unfit returns why a member cannot become the leader now, whatever its lag, or nil. The leader must serve.
func (c *cluster) unfit(m *member) error {
	if m.priority() == 0 {
		return fmt.Errorf("the tags of %s forbid its promotion", m.Name)
	}
	if err := c.detached(m); err != nil {
		return err
	}
	switch to := c.leader.status.streamTo(m.Name); {
	case to.Name == "": // a primary that stops waits only for its own replicas
		return fmt.Errorf("%s does not stream from the leader itself", m.Name)
	case c.settings.synchronous() && (m.Role != "sync_standby" && m.Role != "quorum_standby" || !to.confirmsCommits()):
		return fmt.Errorf("%s is not a synchronous standby", m.Name)
	case m.status.Log.Paused:
		return fmt.Errorf("%s has paused its replay", m.Name)
	case m.status.NoWatchdog:
		return fmt.Errorf("the watchdog of %s has failed", m.Name)
	}
	return nil
}

const paused = "somebody has paused Patroni, so nothing would fail over; run patronictl resume when that work is done"

// busy returns what a switchover would disturb, or nil.
func (c *cluster) busy() error {
	switch {
	case c.Pause:
		return errors.New(paused)
	case c.Scheduled != nil:
		return fmt.Errorf("somebody has scheduled a switchover for %s, and another one would cancel it", c.Scheduled.At)
	}
	return c.self.status.backup()
}

func (s *status) backup() error {
	for _, to := range s.Streams {
		if to.State == "backup" {
			return fmt.Errorf("%s is taking a base backup from it", to.Name)
		}
	}
	return nil
}
