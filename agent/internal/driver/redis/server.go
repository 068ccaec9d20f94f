package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
)

// fields are named values in an answer, such as that of INFO.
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

// number returns 0 for a field that is absent.
func (f fields) number(name string) int64 {
	n, _ := strconv.ParseInt(f[name], 10, 64)
	return n
}

func (f fields) address() string { return net.JoinHostPort(f["ip"], f["port"]) }

// server is what a server says about itself.
type server struct {
	fields              // of INFO
	settings     fields // nil if CONFIG is not allowed, or was not asked
	watched      bool   // by a Sentinel
	watchUnknown error  // why watched could not be found out
	askedAt      string // its address; only readServer sets it
}

func readInfo(ctx context.Context, client *goredis.Client) (*server, error) {
	text, err := client.Info(ctx).Result()
	if err != nil {
		return nil, err
	}
	return &server{fields: parseFields(text, "\n", ":")}, nil
}

// readServer is readInfo with the server's settings, in one round trip.
func readServer(ctx context.Context, client *goredis.Client) (*server, error) {
	const hello = "__sentinel__:hello"
	pipe := client.Pipeline()
	info, listeners := pipe.Info(ctx), pipe.PubSubNumSub(ctx, hello)
	var settings []*goredis.MapStringStringCmd
	for _, name := range []string{"save", "shutdown-on-sigterm", "min-replicas-to-write"} {
		settings = append(settings, pipe.ConfigGet(ctx, name))
	}
	if _, err := pipe.Exec(ctx); info.Err() != nil || info.Val() == "" {
		return nil, withKeys(cmp.Or(info.Err(), err, errors.New("INFO is empty")), "datastore")
	}
	s := &server{fields: parseFields(info.Val(), "\n", ":"), watched: listeners.Val()[hello] > 0, watchUnknown: listeners.Err(), askedAt: client.Options().Addr}
	if settings[0].Err() == nil {
		s.settings = fields{}
		for _, setting := range settings {
			maps.Copy(s.settings, setting.Val())
		}
	}
	return s, nil
}

// withKeys adds to a refused login the keys of the agent's file that may be wrong.
func withKeys(err error, below string) error {
	if goredis.HasErrorPrefix(err, "NOAUTH") || goredis.HasErrorPrefix(err, "WRONGPASS") {
		return fmt.Errorf("%w; check %s.user and %[2]s.password", err, below)
	}
	return err
}

func (s *server) isPrimary() bool { return s.text("role") == "master" }

// upstream returns the address of the server that a replica copies from.
func (s *server) upstream() string {
	return net.JoinHostPort(s.text("master_host"), s.text("master_port"))
}

// replicas returns the connected replicas, each with ip, port, state, offset, and lag: the seconds since it last acknowledged.
func (s *server) replicas() (all []fields) {
	for i := 0; s.text("slave"+strconv.Itoa(i)) != ""; i++ {
		all = append(all, parseFields(s.text("slave"+strconv.Itoa(i)), ",", "="))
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
	case s.is("aof_enabled"):
		return "aof"
	case s.settings == nil:
		return "unknown"
	case strings.Contains(s.settings["shutdown-on-sigterm"], "nosave"):
		return "none"
	case s.settings["save"] != "" || strings.Contains(s.settings["shutdown-on-sigterm"], "save"):
		return "rdb"
	}
	return "none"
}

func (s *server) judgePersistence(f *driver.Facts) {
	if s.text("aof_last_write_status") == "err" || s.text("rdb_last_bgsave_status") == "err" && s.persistence() == "rdb" {
		f.Degrade(wire.StatusUnhealthy, "it cannot write its data to the disk; see its log")
		f.MarkUnsafe("its data is not on the disk")
	}
	if err := s.refusesToExit(); err != nil {
		f.MarkUnsafe("%s", err)
	}
}

// refusesToExit returns why the server might ignore a SIGTERM, or nil. It does so for good during the first rewrite of its append-only file,
// as after a full copy from its primary. INFO does not tell that rewrite from later ones.
func (s *server) refusesToExit() error {
	if s.is("aof_enabled") && (s.is("aof_rewrite_in_progress") || s.is("aof_rewrite_scheduled")) {
		return errors.New("it is writing a new append-only file, and may refuse to exit meanwhile")
	}
	return nil
}

// loss returns why a primary would not come back with its data, or "".
func (s *server) loss() string {
	stored := fields{}
	readFile(s.text("config_file"), stored, 0)
	switch kept := s.persistence(); {
	case kept == "none":
		return "it is a primary without persistence, and would come back empty or with old data; turn on save or appendonly"
	case kept == "unknown":
		return "nobody knows whether this primary saves its data; allow CONFIG GET for the driver"
	case kept != "aof" && stored["appendonly"] == "yes":
		return "its file has appendonly yes, so it would start from an empty or old append-only file; first run CONFIG SET appendonly yes"
	case stored["replicaof"] != "" && stored["replicaof"] != "no":
		return "its file makes it a replica, so it would drop its data; remove replicaof from " + s.text("config_file")
	}
	return ""
}

// readFile reads the first word of each setting in a server's file, and in those that it includes. What it may not read has no settings.
func readFile(path string, into fields, depth int) {
	const maxDepth, maxSize = 5, 4 << 20
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxSize || depth > maxDepth {
		return
	}
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' {
			continue
		}
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		name, value := strings.ToLower(words[0]), strings.Trim(words[1], `"'`)
		if name != "include" {
			into[strings.Replace(name, "slaveof", "replicaof", 1)] = strings.ToLower(value)
			continue
		}
		included, _ := filepath.Glob(value)
		for _, file := range included {
			readFile(file, into, depth+1)
		}
	}
}
