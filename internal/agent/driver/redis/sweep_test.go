//go:build integration && outside

package redis

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// single is one server with its driver, but without an agent.
type single struct {
	*drivertest.Lab
	server *drivertest.Server
	client *goredis.Client
	driver driver.Driver
	memory string // what the agent would save for the driver
	base   string // the lines that every version of the file begins with
}

// eachProgram runs a test for Redis and Valkey, or for the programs in $REDIS_SERVERS.
func eachProgram(t *testing.T, test func(t *testing.T, program string)) {
	programs := strings.Fields(os.Getenv("REDIS_SERVERS"))
	if len(programs) == 0 {
		programs = []string{testenv.Redis(t), testenv.Program(t, "valkey", "valkey-server")}
	}
	for _, program := range programs {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			test(t, program)
		})
	}
}

func startSingle(t *testing.T, program string, args ...string) *single {
	s := &single{Lab: drivertest.NewLab(t)}
	socket := filepath.Join(s.Dir, "socket")
	s.base = fmt.Sprintf("port 0\nbind 127.0.0.1\nunixsocket %s\ndir %s\nuser admin on >pw ~* &* +@all\n", socket, s.Dir)
	s.server = s.Server(&drivertest.Server{Name: "redis", Command: append([]string{program, s.write("")}, args...)})
	s.client = goredis.NewClient(&goredis.Options{Network: "unix", Addr: socket, Username: "admin", Password: "pw", MinRetryBackoff: -1, DialerRetries: 1, PoolSize: 10000})
	var err error
	s.driver, err = open(driver.Config{Login: driver.Login{Address: socket, User: "admin", Password: "pw"}, Memory: func() string { return s.memory }})
	s.Must(err)
	t.Cleanup(func() { s.driver.Close(); _ = s.client.Close() })
	s.await()
	return s
}

func (s *single) write(lines string) string { return s.WriteFile("redis.conf", s.base+lines+"\n") }

// removeSettings takes the file back to its base, but keeps the users as CONFIG REWRITE has written them.
func (s *single) removeSettings() {
	rewritten, err := os.ReadFile(s.server.Command[1])
	s.Must(err)
	users := regexp.MustCompile(`(?m)^user .*\n`)
	s.WriteFile("redis.conf", users.ReplaceAllString(s.base, "")+strings.Join(users.FindAllString(string(rewritten), -1), ""))
}

func (s *single) await() {
	wait.For(s, "the server answers", func() error { return s.client.DBSize(s.Context()).Err() })
	s.checkStatus()
	// The kernel's timestamps are coarse, so the driver would treat an edit just after the server's start as older than that start.
	own, err := readInfo(s.Context(), s.client)
	s.Must(err)
	time.Sleep(time.Until(machine.StartedExactly(own.pid()).Add(2 * clockStep)))
}

// checkStatus makes the status check that an agent makes regularly.
func (s *single) checkStatus() {
	facts, err := s.driver.Status(s.Context())
	s.Must(err)
	s.memory = facts.Memory
}

// loadModule compiles a module, and returns the directive that loads it.
func loadModule(l *drivertest.Lab) string {
	path := filepath.Join(l.Dir, "module.so")
	if printed, err := exec.CommandContext(l.Context(), testenv.Program(l, "gcc", "cc"), "-shared", "-fPIC", "-o", path, "testdata/module.c").CombinedOutput(); err != nil {
		l.Fatalf("compile the module: %v\n%s", err, printed)
	}
	return "loadmodule " + path
}

// reset starts the server with these lines in its file.
func (s *single) reset(lines string) {
	s.server.Kill()
	s.write(lines)
	s.Must(s.server.Start())
	s.await()
}

func (s *single) predict() record.StartReport {
	report, err := s.driver.(driver.Predictor).Predict(s.Context(), driver.Restart{})
	s.Must(err)
	return report.StartReport
}

func (s *single) snapshot() driver.Snapshot {
	snapshot, err := s.driver.(driver.Snapshotter).Snapshot(s.Context())
	s.Must(err)
	return snapshot
}

func (s *single) settings() map[string]string {
	all, err := s.client.ConfigGet(s.Context(), "*").Result()
	s.Must(err)
	return all
}

var newPasswordOnly = regexp.MustCompile(`^requirepass would change, [^;]*; [^;]*tasks/rotate\.md describes$`)

// checkRestart restarts the server with its current file. It compares the prediction with the driver's snapshots, and with the
// test's own CONFIG GET. It returns the names of the settings that have changed.
func (s *single) checkRestart(what string) (changed []string) {
	s.Helper()
	report, before, rawBefore := s.predict(), s.snapshot(), s.settings()
	s.server.Kill()
	s.Must(s.server.Start())
	s.await()
	observed, rawAfter := driver.Diff(before.Settings, s.snapshot().Settings), s.settings()
	for i := range report.Changes {
		report.Changes[i].File, report.Changes[i].Line = "", 0
	}
	report.Harms = slices.DeleteFunc(report.Harms, func(h record.Harm) bool { // this harm is right if the server now refuses a write
		return h.Kind == record.HarmStopsWrites && isRefusal(s.client.Del(s.Context(), "no-key").Err())
	})
	// Only a new password is reported as not checked, because the driver cannot know whether clients have it.
	checked := report.NotChecked == ""
	if password := rawAfter["requirepass"]; password != "" && password != rawBefore["requirepass"] {
		checked = newPasswordOnly.MatchString(report.NotChecked)
	}
	if !slices.Equal(report.Changes, observed) || !checked || len(report.Harms) > 0 {
		s.Errorf("%s: want the changes %v; got %v", what, observed, report)
	}
	for name, value := range rawAfter {
		named := slices.ContainsFunc(observed, func(c record.SettingChange) bool { return c.Name == name })
		asAlias := slices.ContainsFunc(observed, func(c record.SettingChange) bool {
			return rawBefore[c.Name] == rawBefore[name] && rawAfter[c.Name] == value
		})
		differs := value != rawBefore[name]
		if differs && !asAlias || !differs && named {
			s.Errorf("%s: %s went from %q to %q; got the changes %v", what, name, rawBefore[name], value, observed)
		}
		if differs {
			changed = append(changed, name)
		}
	}
	return changed
}

// otherValue returns a different valid value for a setting, and whether CONFIG SET accepts that value.
func (s *single) otherValue(name, now string) (value string, atRunTime bool) {
	special := map[string]string{
		"save": "900 2", "client-output-buffer-limit": "pubsub 1gb 1M 7", "notify-keyspace-events": "xEg", "oom-score-adj-values": "1 201 801",
		"latency-tracking-info-percentiles": "50.0 99.99", "bind": "127.0.0.1 127.0.0.2", "unixsocketperm": "0770", "maxmemory": "1GB", "maxclients": "500",
		"maxmemory-clients": "50%", "syslog-facility": "LOCAL3", "supervised": "auto", "locale-collate": "C", "tls-protocols": "TLSv1.2",
		"cluster-link-sendbuf-limit": "2mb", "port": strconv.Itoa(s.Port()), "ignore-warnings": "ARM64-COW-BUG",
		"cluster-announce-client-ipv6": "::1", "dir": filepath.Dir(s.WriteFile("other/file", "")),
	}
	number, err := strconv.Atoi(now)
	candidates := []string{"127.0.0.1"}
	switch {
	case special[name] != "":
		candidates = []string{special[name]}
	case now == "yes" || now == "no":
		candidates = []string{"yes", "no"}
	case err == nil:
		candidates = []string{strconv.Itoa(number + 1), strconv.Itoa(number - 1), strconv.Itoa(number * 2)}
	case strings.HasSuffix(name, "cpulist"):
		candidates = []string{"0-1"}
	case strings.HasSuffix(name, "file") || strings.HasSuffix(name, "name"):
		candidates = []string{"other-" + name}
	case now != "":
		_, choices, _ := strings.Cut(fmt.Sprint(s.client.ConfigSet(s.Context(), name, "other").Err()), "following: ")
		candidates = append(strings.Fields(strings.ReplaceAll(choices, ",", "")), "other")
	}
	candidates = slices.DeleteFunc(candidates, func(c string) bool { return c == now })
	for _, value := range candidates {
		if s.client.ConfigSet(s.Context(), name, value).Err() == nil {
			s.client.ConfigSet(s.Context(), name, now)
			return value, true
		}
	}
	return candidates[0], false
}

func TestTheSweepOfSettings(t *testing.T) {
	t.Parallel()
	// These settings would cut the test off from the server, or need further setup. Whole runs cover replicaof.
	skipped := strings.Fields("daemonize unixsocket unixsocketgroup replicaof slaveof cluster-enabled aclfile tls-port tls-cluster tls-replication " +
		"rdma-port rdma-bind mptcp repl-mptcp activedefrag watchdog-period")
	eachProgram(t, func(t *testing.T, program string) {
		s := startSingle(t, program)
		s.checkRestart("no change")
		all := s.settings()
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return slices.Contains(skipped, name) })
		atRunTime := 0
		for batch := range slices.Chunk(names, 20) {
			lines, settable := "", map[string]string{}
			for _, name := range batch {
				value, accepted := s.otherValue(name, all[name])
				if lines += name + " " + value + "\n"; accepted {
					settable[name] = value
				}
			}
			s.reset("")
			s.write(lines)
			changed := s.checkRestart("in the file only")
			for _, name := range batch {
				if !slices.Contains(changed, name) {
					t.Errorf("want the sweep to change %s; it is still %q", name, all[name])
				}
			}
			s.Must(s.client.ConfigRewrite(t.Context()).Err())
			s.checkRestart("after CONFIG REWRITE")
			s.removeSettings()
			s.checkRestart("removed from the file")
			for name, value := range settable {
				s.Must(s.client.ConfigSet(t.Context(), name, value).Err())
			}
			s.checkRestart("at run time only")
			atRunTime += len(settable)
		}
		t.Logf("of %d settings, %d were changed in the file, and %d at run time", len(all), len(names), atRunTime)
	})
}

func TestFilesAreReadAsTheServerReadsThem(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, program string) {
		s := startSingle(t, program)
		for name, text := range map[string]string{"save.conf": "save 7 7\nsave 8 8\n", "d/a.conf": "hz 11\ntimeout 500\n", "d/b.conf": "hz 12\n", "d/.c.conf": "databases 3\n", "my d/x": "hz 14",
			"setting/1": "hz 20", "setting/2": "timeout 300\n", "comment/1": "hz 20\n# managed", "comment/2": "timeout 300\n", "comment/3/x": "", ".d/b.conf": "databases 5\n",
			"saves/1": "include save.conf\n", "saves/2": "save 1 1\nsave 2 2\n"} {
			s.WriteFile(name, text)
		}
		s.WriteFile("users.acl", "")
		module, port := loadModule(s.Lab), strconv.Itoa(s.Port())
		keys := fmt.Sprintf("tls-port %s\ntls-cert-file %s\ntls-key-file %s\n", port, s.TLS.CertFile, s.TLS.KeyFile)
		secure := keys + "tls-ca-cert-file " + s.TLS.CAFile + "\n"
		for _, lines := range []string{
			"HZ 20\r\n\t hz '30'", "hz 0", "hz 9999", "hz 010", "hz +5", "hz 1kb", "hz", "hz 5 # five", " # it's", "hz \"5", "hz \"5\"0", "maxmemroy 1gb", "a.b c",
			`masterauth "a\x41\n\"b"`, `masterauth 'a\'b\n'`, `masterauth a"b c"`, "maxmemory 100m", "maxmemory 1.5gb", "maxmemory 1tb", "maxmemory 0100MB",
			"appendonly true", "loglevel nothing", "databases 0", "slave-priority 3\nreplica-priority 4", "oom-score-adj relative", "repl-backlog-size 1",
			"save 1 1\nsave 2 2", "save 1 1\nsave \"\"\nsave 2 2", "save 1 1 2 2", `save "1 1"`, "save 1", "save 0 1", "save",
			"save 1 1\ninclude save.conf", "include save.conf\nsave 1 1\nsave 2 2", "include d/*.conf", "include none/*.conf", "include none.conf",
			"include setting/*", "include comment/*", "include comment/[[:digit:]]", "include */b.conf", "include d/[!b].conf", "include saves/*",
			"dir d\ninclude b.conf", `include "my d/x"`, "dir none", "logfile none/log", "dbfilename a/b", "aclfile none", "loadmodule /none.so",
			"client-output-buffer-limit replica 1mb 1k 1\nclient-output-buffer-limit normal 1gb 0 0", "client-output-buffer-limit master 0 0 0",
			"notify-keyspace-events KEA", "notify-keyspace-events AKn", "notify-keyspace-events ?", "shutdown-on-sigint now nosave", "replicaof no one", "replicaof localhost x",
			"rename-command KEYS \"\"", "rename-command KEYS a\nrename-command keys b", "rename-command KEYS", "rename-command FLUSHAL \"\"",
			"user app on >pw ~* +@all # the shop", "port " + strconv.Itoa(s.Port()) + "\nbind 127.0.0.1 # local only", "list-max-ziplist-entries 5 # five", "aclfile users.acl",
			module + "\n" + module, "user admin on >pw ~* &* +@all",
			"list-max-ziplist-entries 5", "lua-replicate-commands yes", "io-threads-do-reads yes", "dynamic-hz no", "gopher-enabled no", "key-load-delay 0", "watchdog-period 0",
			"hash-max-listpack-value 5", "cluster-config-file x", "sentinel monitor a 127.0.0.1 1 1", "cluster-enabled yes\nreplicaof 127.0.0.1 1",
			"tls-replication yes\ntls-cert-file none\ntls-key-file none", "tls-replication yes", "tls-port " + port, keys, keys + "tls-auth-clients no",
			keys + "tls-auth-clients no\ntls-replication yes", secure + "port " + port, secure + "tls-protocols TLSv1.2,TLSv1.3", secure + `tls-protocols "tlsv1.2 TLSv1.3"`,
			secure + "tls-ciphers TLS_AES_256_GCM_SHA384", secure + "tls-ciphers TLS_AES_256_GCM_SHA384:HIGH", "cluster-enabled yes\nport 60000",
			"port " + port + "\nbind 127.0.0.1 127.0.0.1", "port " + port + "\nbind 127.0.0.1,127.0.0.2", "port " + port + "\nbind 127.0.0.1 127.0.0.2",
			"rename-command KEYS a\nrename-command SCAN a", "user a on pw", "user a on +nothing", "user a on +@nothing", "user a allkeys ~b", "user a &* &b", "user a ~b ~* allkeys",
			"user a ON ~* resetkeys ~a &* resetchannels &b +GET -@admin +config|get", "rename-command KEYS b\nuser a +keys",
		} {
			s.reset("")
			s.write(lines)
			report := s.predict()
			s.server.Kill()
			s.Must(s.server.Start())
			starts := false
			wait.Until(t, "the server answers or exits", func() bool {
				starts = s.client.DBSize(t.Context()).Err() == nil
				return starts || !s.server.Running()
			})
			switch refused := len(report.Harms) > 0; {
			case !refused && report.NotChecked != "":
				t.Logf("%q is not checked (starts: %t)", lines, starts)
			case refused == starts:
				t.Errorf("%q: the server starts: %t; got %+v", lines, starts, report)
			case starts:
				s.reset("")
				s.write(lines)
				s.checkRestart(strconv.Quote(lines))
			}
		}
	})
}

func TestOpaqueLinesAreNotCheckedOnlyIfTheyHaveChanged(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, program string) {
		s := startSingle(t, program)
		check := func(when, want string) {
			t.Helper()
			s.checkStatus()
			if report := s.predict(); !strings.Contains(report.NotChecked, want) || want == "" && report.NotChecked != "" || len(report.Harms) > 0 {
				t.Errorf("%s: want %q not checked; got %+v", when, want, report)
			}
		}
		lines := "user app on >pw ~* +get\nrename-command KEYS \"\"\n" + loadModule(s.Lab) + " one"
		s.reset(lines)
		check("unedited", "")
		s.write("hz 20\n" + lines)
		check("another line is edited", "")
		for change, want := range map[[2]string]string{{"+get", "+set"}: "ACL rules", {"user app", "# user app"}: "ACL rules", {"KEYS", "SAVE"}: "renamed commands", {" one", " two"}: "modules"} {
			s.write(strings.Replace(lines, change[0], change[1], 1))
			check(change[1], want)
		}
		s.write(lines)
		check("the edit is undone", "")
		s.Must(s.client.ConfigRewrite(t.Context()).Err())
		check("after CONFIG REWRITE", "")
		rewritten, err := os.ReadFile(s.server.Command[1])
		s.Must(err)
		s.WriteFile("redis.conf", strings.Replace(string(rewritten), "+get", "+set", 1))
		check("a rewritten line is edited", "ACL rules")

		const admin = "user admin on >pw ~* &* +@all\n"
		s.base = strings.Replace(s.base, admin, "", 1)
		s.reset("aclfile " + s.WriteFile("users.acl", admin))
		check("an unedited aclfile", "")
		s.WriteFile("users.acl", admin+"user app on +gett\n")
		_ = s.client.Do(t.Context(), "ACL", "LOAD").Err() // the server rejects the file
		if got := s.predict(); harmNames(got.Harms) != "file_error aclfile" {
			t.Errorf("want a harm of the faulty aclfile; got %+v", got)
		}
		s.WriteFile("users.acl", admin+"user app on +get\n")
		check("an edited aclfile", "users.acl")
		s.Must(s.client.Do(t.Context(), "ACL", "LOAD").Err())
		check("after ACL LOAD", "")
		s.Must(s.client.Do(t.Context(), "ACL", "SAVE").Err())
		check("after ACL SAVE", "")
	})
}

func TestEveryCommandOfTheServerMayBeRenamed(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, program string) {
		s := startSingle(t, program)
		commands, err := s.client.Do(t.Context(), "COMMAND").Slice()
		s.Must(err)
		lines := ""
		for _, command := range commands {
			lines += fmt.Sprintf("rename-command %s ''\n", command.([]any)[0])
		}
		s.write(lines)
		if report := s.predict(); len(report.Harms) > 0 {
			t.Errorf("want all commands in conf/commands.txt; got %+v for:\n%s", report.Harms, lines)
		}
	})
}

func TestArgumentsAreNeverTakenForChangesAtRunTime(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, program string) {
		s := startSingle(t, program, "--appendonly", "yes", "--save", "", "--hz", "20")
		s.Must(s.client.Set(t.Context(), "key", 1, 0).Err())
		if report := s.predict(); len(report.Harms)+len(report.Changes) > 0 || !strings.Contains(report.NotChecked, "appendonly") {
			t.Errorf("want hidden arguments not checked; got %+v", report)
		}
		s.reset("set-proc-title no")
		s.write("set-proc-title no\nhz 30\ntimeout 100")
		if changed := s.checkRestart("visible arguments"); !slices.Equal(changed, []string{"timeout"}) {
			t.Errorf("want only timeout changed; got %v", changed)
		}
	})
}

func TestALossIsReportedOnlyIfKeysAreLost(t *testing.T) {
	t.Parallel()
	const aof = "save \"\"\nappendonly yes\n"
	eachProgram(t, func(t *testing.T, program string) {
		for _, c := range []struct {
			before, after string
			wiped         bool // the data files are removed during the restart, which cannot be predicted
		}{
			{"", "", true}, {aof, aof, true}, {"", "", false}, {aof, aof, false}, {"", aof, false}, {aof, "", false}, {"appendonly yes", "", false},
			{"", `save ""`, false}, {"", "dbfilename b", false}, {aof, aof + "dbfilename b", false}, {aof, aof + "appendfilename b", false},
		} {
			s := startSingle(t, program)
			s.reset(c.before)
			for i := range 20 {
				s.Must(s.client.Set(t.Context(), strconv.Itoa(i), 1, 0).Err())
			}
			s.write(c.after)
			predicted, before := s.predict().Harms, s.snapshot()
			s.Must(s.server.Stop())
			for _, name := range []string{"dump.rdb", "appendonly.aof", "appendonlydir"} {
				if c.wiped {
					s.Must(os.RemoveAll(filepath.Join(s.Dir, name)))
				}
			}
			s.Must(s.server.Start())
			s.await()
			s.Must(s.client.Set(t.Context(), "new", 1, 0).Err())
			lost, observed := s.client.DBSize(t.Context()).Val() < 21, s.driver.(driver.Snapshotter).Review(before, s.snapshot())
			if (len(observed) > 0) != lost || (len(predicted) > 0) != (lost && !c.wiped) {
				t.Errorf("%#v: keys are lost: %t; got %v before and %v after", c, lost, predicted, observed)
			}
		}
	})
}
