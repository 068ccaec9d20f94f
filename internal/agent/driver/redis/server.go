package redis

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// fields are the named values in a response, for example in the response to INFO.
type fields map[string]string

func parseFields(text, between, within string) fields {
	parsed := fields{}
	for part := range strings.SplitSeq(text, between) {
		if name, value, found := strings.Cut(strings.TrimSpace(part), within); found {
			parsed[name] = value
		}
	}
	return parsed
}

func (f fields) text(name string) string { return f[name] }

func (f fields) is(name string) bool { return f[name] == "1" }

// nonzero reports whether a field is present, and has any other value than 0.
func (f fields) nonzero(name string) bool { return f[name] != "" && f[name] != "0" }

// number returns a field as an integer, or 0 if the field is absent.
func (f fields) number(name string) int64 {
	n, _ := strconv.ParseInt(f[name], 10, 64)
	return n
}

func (f fields) address() string { return net.JoinHostPort(f["ip"], f["port"]) }

// server holds a server's answers about itself. readInfo sets only Info, and readServer sets all exported fields.
type server struct {
	Address      string // the address at which the server was queried
	Info         fields
	Settings     fields  // nil if the driver may not run CONFIG GET
	Watched      bool    `json:",omitempty"` // true if a Sentinel monitors the server
	Watchers     int     `json:",omitempty"` // how many Sentinels do
	WatchedError string  `json:",omitempty"` // why Watched could not be determined
	Blocked      blocked `json:",omitempty"`

	modules int // how many modules were loaded from files; set by readStatistics
}

func (s *server) isPrimary() bool { return s.Info.text("role") == "master" }

func (s *server) isSentinel() bool {
	return s.Info.text("redis_mode") == "sentinel" || s.Info.text("server_mode") == "sentinel"
}

// streams reports whether a replica has finished its full sync and is connected to its upstream server.
func (s *server) streams() bool {
	return !s.Info.is("master_sync_in_progress") && s.Info.text("master_link_status") == "up"
}

// applied reports whether a replica has applied the replication stream with this ID up to the given offset.
func (s *server) applied(replicationID string, offset int64) bool {
	return s.Info.text("master_replid") == replicationID && s.Info.number("slave_repl_offset") >= offset
}

// upstream returns the address of the server that a replica replicates from.
func (s *server) upstream() string {
	return net.JoinHostPort(s.Info.text("master_host"), s.Info.text("master_port"))
}

// replicas returns the connected replicas. Each has the fields ip, port, state, offset and lag. The lag is the number of seconds
// since the replica's last acknowledgement.
func (s *server) replicas() []fields { return slices.DeleteFunc(s.syncClients(), isDump) }

// isDump reports whether a client copies the data without being a server, as redis-cli --rdb does.
func isDump(client fields) bool { return client["port"] == "0" && client["state"] != "online" }

// syncClients returns the replicas, and the other clients that have asked for a copy of the data.
func (s *server) syncClients() (all []fields) {
	for i := 0; s.Info.text("slave"+strconv.Itoa(i)) != ""; i++ {
		all = append(all, parseFields(s.Info.text("slave"+strconv.Itoa(i)), ",", "="))
	}
	return all
}

func (s *server) replicaAddresses() (addresses []string) {
	for _, replica := range s.replicas() {
		addresses = append(addresses, replica.address())
	}
	return addresses
}

// persistence says how the server keeps its data across a restart: aof, rdb, none, or unknown.
func (s *server) persistence() string {
	switch {
	case s.Info.is("aof_enabled"):
		return "aof"
	case s.Settings == nil:
		return "unknown"
	case s.savesAtStop():
		return "rdb"
	}
	return "none"
}

// savesAtStop reports whether the server writes an RDB file when it gets SIGTERM.
func (s *server) savesAtStop() bool {
	flags := s.Settings["shutdown-on-sigterm"]
	return !strings.Contains(flags, "nosave") && (s.Settings["save"] != "" || strings.Contains(flags, "save"))
}

func (s *server) judgePersistence(f *driver.Facts) {
	if size := s.Info.number("used_memory"); s.savesAtStop() {
		f.LoadBytes, f.SaveBytes, f.SaveIsOnlyCopy = size, size, !s.Info.is("aof_enabled")
		// An earlier save shows the disk's speed, unless the data may have grown a lot since.
		if took := s.Info.number("rdb_last_bgsave_time_sec"); took > 0 {
			f.LastSave, f.LastSaveIsCurrent = time.Duration(took)*time.Second, s.Info.number("rdb_changes_since_last_save") < dataOf(s).Keys/4
		}
	} else if s.Info.is("aof_enabled") {
		f.LoadBytes = size
	}
	failure := ""
	if s.Info.text("aof_last_write_status") == "err" {
		failure = "the last write to the append-only file failed (aof_last_write_status)"
	} else if s.Info.text("rdb_last_bgsave_status") == "err" && s.persistence() == "rdb" {
		failure = "the last background save failed (rdb_last_bgsave_status)"
	}
	if failure != "" {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonDiskError, "it cannot write its data to the disk; %s", failure).Advise("see its log"))
		f.Mark(driver.Unsafe, reason.New(record.ReasonDiskError, "the last write to disk failed, so a stop could lose data"))
	}
	if err := s.refusesToExit(); err != nil {
		f.Mark(driver.Unsafe, reason.Of(err))
	}
}

// refusesToExit returns why the server might ignore a SIGTERM, or nil. Redis drops the signal while it writes its first append-only
// file, for example after a full sync. INFO does not distinguish that first write from later rewrites, so every rewrite counts.
func (s *server) refusesToExit() error {
	if s.Info.is("aof_enabled") && (s.Info.is("aof_rewrite_in_progress") || s.Info.is("aof_rewrite_scheduled")) {
		return reason.New(record.ReasonOtherWork, "it is writing a new append-only file, and may refuse to exit meanwhile").On("append-only file")
	}
	return nil
}

var errNoPersistence = reason.New(record.ReasonLosesData, "it is a primary without persistence, and would come back empty or with old data").On("persistence").
	Advise("turn on save or appendonly with CONFIG SET, and in its file; that overwrites older data files, so copy those first if you need them")

// volatileCause is the CauseID of a primary that keeps its data only in memory.
var volatileCause = errNoPersistence.Value().CauseID()

// loss returns why a primary would lose data in a restart, or nil. The argument holds the settings from the server's redis.conf.
func (s *server) loss(stored fields) error {
	switch kept := s.persistence(); {
	case kept == "none":
		return errNoPersistence
	case kept == "unknown":
		return reason.New(record.ReasonMissingRight, "the agent cannot tell whether this primary has persistence").On("CONFIG GET").
			Advise("allow CONFIG GET for the driver")
	case kept != "aof" && stored["appendonly"] == "yes":
		return reason.New(record.ReasonLosesData, "its configuration file has appendonly yes, so it would start from an empty or old append-only file").On("appendonly").
			Advise("first run CONFIG SET appendonly yes")
	case stored["replicaof"] != "" && stored["replicaof"] != "no":
		return reason.New(record.ReasonLosesData, "its configuration file makes it a replica, so it would drop its data").On("replicaof").
			Advise("remove replicaof from %s", stored["replicaof_in"])
	}
	return nil
}

// awaitedAtStop names the replica for which a server delays its shutdown, or returns nil.
func (s *server) awaitedAtStop() *reason.Reason {
	for _, replica := range s.replicas() {
		if s.Info.text("shutdown_in_milliseconds") != "" && replica.number("offset") < s.Info.number("master_repl_offset") {
			return reason.Errorf("the lagging replica %s", reason.Unfit(replica.address()))
		}
	}
	return nil
}
