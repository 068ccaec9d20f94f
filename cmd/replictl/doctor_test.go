package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

const day = 24 * time.Hour

// installation is a test control plane that is healthy until a test breaks it.
type installation struct {
	*operator
	etcd         record.EtcdState
	certificates []record.Certificate
	others       []election.Leader
	changes      []func(*api.Config)
	servers      []string // additional server URLs to pass to replictl
}

// examine serves the installation, and runs the doctor.
func (p *installation) examine(args ...string) result {
	server := p.Serve("core-1", append([]func(*api.Config){func(c *api.Config) {
		c.StoreKind, c.Replicas = "sqlite", func() []election.Leader { return p.others }
		c.Etcd = func(context.Context) record.EtcdState { return p.etcd }
		c.Certificates = func() ([]record.Certificate, error) { return p.certificates, nil }
	}}, p.changes...)...)
	return p.run(append([]string{"doctor", "--server", strings.Join(append(p.servers, server.URL), ",")}, args...)...)
}

func (p *installation) with(change func(*api.Config)) { p.changes = append(p.changes, change) }

// replica adds a replica to the election.
func (p *installation) replica(version string, handler http.Handler) *httptest.Server {
	server := httptest.NewServer(handler)
	p.t.Cleanup(server.Close)
	p.others = append(p.others, election.Leader{Name: "core-2", Instance: "2", Version: version, Advertise: server.URL})
	return server
}

// nodes stores nodes db-1, db-2 and so on in the cluster "orders". Each function modifies one initially healthy node.
func (p *installation) nodes(changes ...func(*record.Node)) {
	nodes := make([]record.Node, len(changes))
	for i, change := range changes {
		nodes[i] = record.Node{ClusterID: "orders", NodeID: fmt.Sprint("db-", i+1), Present: true, Status: record.StatusHealthy, AgentVersion: "test"}
		change(&nodes[i])
	}
	term, _ := p.Term(p.t.Context())
	if err := p.SaveNodes(p.t.Context(), term.Term, nodes); err != nil {
		p.t.Fatal(err)
	}
}

// schedule stores a valid schedule after applying change() to it.
func (p *installation) schedule(change func(*record.Schedule)) {
	p.ok("apply", "-f", p.file)
	p.write(p.file, "apiVersion: replicante.io/v1\nkind: Schedule\nmetadata: {name: nightly}\nspec: {playbook: restart, cluster: demo, cron: 0 3 * * *}\n")
	p.ok("apply", "-f", p.file)
	term, _ := p.Term(p.t.Context())
	stored, err := store.Schedule(p.t.Context(), p.Memory, "nightly")
	change(&stored)
	stored.Rev++
	if err := errors.Join(err, store.SaveSchedule(p.t.Context(), p.Memory, term.Term, stored, nil)); err != nil {
		p.t.Fatal(err)
	}
}

// lasting returns a certificate with the given total and remaining lifetime.
func lasting(life, left time.Duration) *record.Certificate {
	return &record.Certificate{Name: "a.crt", Authority: life > 365*day, NotBefore: record.Now().Add(left - life), NotAfter: record.Now().Add(left)}
}

// memberOf makes a node report its own datastore member id, and the ids of the other members.
func memberOf(mark, id string, others ...string) func(*record.Node) {
	return func(n *record.Node) {
		n.Upkeep = &record.Upkeep{Driver: "redis", Marks: strings.Fields(mark), MemberID: id, MemberCount: len(others) + 1}
		for _, other := range others {
			n.Upkeep.Members = append(n.Upkeep.Members, record.Member{ID: other, Address: other + ":6379"})
		}
	}
}

func gone(n *record.Node) {
	n.Present, n.GoneTS, n.Status, n.StatusReason = false, new(record.Now()), record.StatusUnreachable, "its agent has stopped"
}

// checked is a store whose Check returns a fixed result.
type checked struct {
	store.Store
	problems []string
	err      error
}

func (c checked) Check(context.Context) ([]string, error) { return c.problems, c.err }

func rejectedFor(code string) func(*record.Schedule) {
	return func(s *record.Schedule) {
		s.Results = []record.ScheduleResult{{DueTS: record.Now(), TS: record.Now(), State: record.FiringRejected,
			Reason: &record.Error{Code: code, Data: record.Document{"error": "no room"}}}}
	}
}

func TestTheDoctorFindsEachProblemAndSaysWhatToDo(t *testing.T) {
	for _, c := range []struct {
		name, codes string
		exit        int
		shown       string
		harm        func(*installation)
	}{
		{"all is well", "", 0, "no problems found", func(p *installation) {
			p.replica("test", p.Replica("core-2"))
			p.certificates = []record.Certificate{*lasting(7*day, 2*day+8*time.Hour), *lasting(3650*day, 200*day)}
			p.nodes(memberOf("old", "a", "b", "c"), memberOf("old new", "b", "a", "c"), memberOf("new", "c", "a", "b"))
			p.schedule(rejectedFor(record.CodeFrozen))
		}},
		{"a server is down", "server_unreachable", 1, "http://***@127.0.0.1", func(p *installation) {
			broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
			p.t.Cleanup(broken.Close)
			p.servers = []string{strings.Replace(broken.URL, "//", "//me:secret@", 1)}
		}},
		{"the token has expired", "replica_not_ready login_refused", 1, "replictl login", func(p *installation) {
			p.with(func(c *api.Config) {
				c.Login, c.Directory = api.LoginRequired, api.NewDirectory(p.Memory, record.Access{}, hclog.NewNullLogger())
				c.NotReady = func(context.Context) []string { return []string{"etcd: no answer"} }
			})
		}},
		{"the server is older, and its clock is ahead", "incomplete clock_differs", 1, "ahead of that of this machine", func(p *installation) {
			old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Date", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
				if r.URL.Path != "/readyz" {
					http.NotFound(w, r)
					return
				}
				p.Replica("core-0").ServeHTTP(w, r)
			}))
			p.t.Cleanup(old.Close)
			p.servers = []string{old.URL}
		}},
		{"nobody leads", "no_leader", 1, "no replicore process leads", func(p *installation) { p.Elect("", "") }},
		{"another replica answers at the address", "replica_unreachable", 1, "replicore process core-3 answers at", func(p *installation) { p.replica("test", p.Replica("core-3")) }},
		{"a replica is not ready", "replica_not_ready", 1, "core-2: file descriptors", func(p *installation) {
			p.replica("test", p.Replica("core-2", func(c *api.Config) {
				c.NotReady = func(context.Context) []string { return []string{"file descriptors: none left", api.NoLeaderKnown} }
			}))
		}},
		{"a replica is older", "replica_versions", 1, "core-2: 0.9", func(p *installation) {
			p.replica("0.9", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"name": "core-2", "version": "0.9"}`) }))
		}},
		{"a replica is too old", "replica_not_ready replica_versions", 1, "too old to run beside this version", func(p *installation) {
			p.replica("0.0.0+2088.g1f2129f", http.NotFoundHandler())
		}},
		{"a replica's clock is behind", "clock_differs", 1, "behind that of core-1", func(p *installation) {
			p.replica("test", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintf(w, `{"name": "core-2", "version": "test", "ts": %q}`, time.Now().Add(-time.Hour).Format(time.RFC3339))
			}))
		}},
		{"one replica on MongoDB", "single_replica", 0, "note: only one", func(p *installation) { p.with(func(c *api.Config) { c.StoreKind = "mongodb" }) }},
		{"etcd is unhealthy", "etcd_unreachable etcd_alarm etcd_nearly_full certificate_expires etcd_not_compacted", 1, "90.0 MiB of 100.0 MiB", func(p *installation) {
			p.etcd = record.EtcdState{Uncompacted: 20_000, Members: []record.EtcdMember{{Error: "no answer"}, {Alarms: []string{"NOSPACE"}},
				{Bytes: 90 << 20, Quota: 100 << 20}, {Certificate: lasting(365*day, 20*day)}}}
		}},
		{"the embedded etcd is full", "etcd_alarm", 1, "systemctl restart replicore", func(p *installation) {
			p.etcd = record.EtcdState{Embedded: true, Uncompacted: 20_000, Members: []record.EtcdMember{{Alarms: []string{"NOSPACE"}}}}
		}},
		{"etcd's members disagree", "etcd_members_disagree", 1, "apply --rebuild", func(p *installation) { p.etcd.Disagreement = "a and b differ" }},
		{"the store's FCV lags", "store_fcv_lags", 1, "replicore store raise-fcv", func(p *installation) { p.withMongod("7.0", "8.0.4") }},
		{"mongod skips a series", "mongod_cannot_open_store", 1, "mongod 8.0.4, and the store's FCV is 6.0", func(p *installation) { p.withMongod("6.0", "8.0.4") }},
		{"a replacement has not finished", "store_member_down", 1, "Repeat replicore apply", func(p *installation) {
			p.withMongod("7.0", "7.0.9")
			p.with(func(c *api.Config) {
				c.EtcdVoters = func(context.Context) (record.EtcdState, []record.Voter, error) { return record.EtcdState{}, nil, nil }
				c.StoreVoters = func(context.Context) ([]record.Voter, error) {
					return nil, &store.PassiveMemberError{Address: "core-4:16021"}
				}
			})
		}},
		{"a member keeps restarting", "store_member_restarts", 1, "core-3:16021: it has restarted 4 times", func(p *installation) {
			p.with(func(c *api.Config) {
				c.StoreRestarts = func() map[string]int { return map[string]int{"core-2:16021": 2, "core-3:16021": 4} }
			})
		}},
		{"disks fill up", "disk_full disk_nearly_full", 1, "the disk of /a has 4.0 MiB free", func(p *installation) {
			p.with(func(c *api.Config) {
				c.Disks = func() []record.Disk {
					return []record.Disk{{Path: "/a", Bytes: 10 << 30, FreeBytes: 4 << 20}, {Path: "/b", Bytes: 10 << 30, FreeBytes: 500 << 20}}
				}
			})
		}},
		{"a large disk has a small share left", "", 0, "no problems found", func(p *installation) {
			p.with(func(c *api.Config) {
				c.Disks = func() []record.Disk { return []record.Disk{{Path: "/a", Bytes: 1000 << 30, FreeBytes: 20 << 30}} }
			})
		}},
		{"the hooks agree", "", 0, "no problems found", func(p *installation) {
			p.with(withHooks(record.HookState{Name: "chat", Receiver: "a"}))
			p.replica("test", p.Replica("core-2", withHooks(record.HookState{Name: "chat", Receiver: "a"})))
		}},
		{"a replica lacks a hook", "hooks_differ", 1, "chat: it is missing on core-2", func(p *installation) {
			p.with(withHooks(record.HookState{Name: "chat"}))
			p.replica("test", p.Replica("core-2", withHooks()))
		}},
		{"a replica has another key", "hooks_differ", 1, "another URL or key on core-1 than on core-2", func(p *installation) {
			p.with(withHooks(record.HookState{Name: "chat", Receiver: "a"}))
			p.replica("test", p.Replica("core-2", withHooks(record.HookState{Name: "chat", Receiver: "b"})))
		}},
		{"a hook fails", "hook_fails", 1, "replictl notify test chat", func(p *installation) {
			p.with(withHooks(record.HookState{Name: "chat", Failure: "it answers 410 Gone"}))
		}},
		{"mongod is too old", "mongod_cannot_open_store", 1, "mongod 6.0.9", func(p *installation) { p.withMongod("7.0", "6.0.9") }},
		{"the store is down", "store_unreachable", 1, "cannot be reached", func(p *installation) {
			p.with(func(c *api.Config) {
				c.Store = checked{Store: c.Store, err: store.ErrUnavailable}
				c.NotReady = func(context.Context) []string { return []string{"the primary store: no answer"} }
			})
		}},
		{"the store has a problem", "store_problem", 1, "make room on it", func(p *installation) {
			p.with(func(c *api.Config) { c.Store = checked{Store: c.Store, problems: []string{"make room on it"}} })
		}},
		{"certificates end", "certificate_expired authority_expired certificate_expires authority_expires", 1, "a.crt of core-1: expires at", func(p *installation) {
			p.certificates = []record.Certificate{*lasting(7*day, -day), *lasting(3650*day, -day), *lasting(7*day, day), *lasting(3650*day, 100*day)}
		}},
		{"the authority is gone", "authority_unusable", 1, "no such file", func(p *installation) {
			p.with(func(c *api.Config) {
				c.Certificates = func() ([]record.Certificate, error) { return nil, errors.New("no such file") }
			})
		}},
		{"certificates of nodes end", "node_certificate_expired node_certificate_expires", 1, "node invite --node db-2 -c orders", func(p *installation) {
			p.nodes(func(n *record.Node) { n.Certificate = lasting(7*day, day) }, func(n *record.Node) { gone(n); n.Certificate = lasting(7*day, -day) })
			if shown := p.ok("node", "get", "db-2", "--cluster", "orders"); !strings.Contains(shown, "its certificate expired at ") {
				p.t.Errorf("want node get to name the certificate; got:\n%s", shown)
			}
		}},
		{"many nodes are gone", "node_unreachable", 1, "db-10 and 1490 more", func(p *installation) { p.nodes(slices.Repeat([]func(*record.Node){gone}, 1500)...) }},
		{"nodes are unhealthy", "server_down node_unhealthy node_without_health agent_version node_disabled node_claimed_twice", 1, "node enable db-4 -c orders", func(p *installation) {
			p.nodes(func(n *record.Node) { n.Status = record.StatusUnavailable }, func(n *record.Node) { n.NoProbe = true },
				func(n *record.Node) { n.AgentVersion = "0.9" }, func(n *record.Node) { gone(n); n.Disabled = true },
				func(n *record.Node) { n.Refused = []record.RefusedAgent{{Machine: "clone"}} })
		}},
		{"a reload has failed", "node_warns", 1, "the last reload has failed", func(p *installation) {
			p.nodes(func(n *record.Node) { n.StatusReason = "the last reload has failed" })
		}},
		{"dpkg has not finished", "unfinished_packages", 1, "Cause: package a is not configured", func(p *installation) {
			p.nodes(func(n *record.Node) { n.Upkeep = &record.Upkeep{UnfinishedPackages: "package a is not configured"} })
		}},
		{"a node is in another datastore", "node_foreign", 1, "It is not in the datastore of db-2", func(p *installation) {
			p.nodes(memberOf("y", "x", "z"), memberOf("m", "a", "b"), memberOf("m", "b", "a"))
		}},
		{"a node has another driver", "node_foreign", 1, "Its driver is mongodb", func(p *installation) {
			p.nodes(memberOf("m", "a"), func(n *record.Node) { n.Upkeep = &record.Upkeep{Driver: "mongodb"} })
		}},
		{"a cluster has two datastores", "several_datastores", 0, "db-1 and db-3", func(p *installation) {
			p.nodes(memberOf("m", "a", "b"), memberOf("m", "b", "a"), memberOf("n", "c", "d"), memberOf("n", "d", "c"))
		}},
		{"a member has no agent", "member_without_agent", 1, "1 of 3 members: c:6379", func(p *installation) {
			p.nodes(memberOf("m", "a", "b", "c"), memberOf("m", "b", "a", "c"))
		}},
		{"a node that is gone is still a member's", "node_unreachable", 1, "node forget db-2 -c orders", func(p *installation) {
			p.nodes(memberOf("m", "a", "b"), func(n *record.Node) { memberOf("old", "b", "a")(n); gone(n) })
		}},
		{"a schedule lacks its playbook", "schedule_cannot_start", 1, "nightly: there is no playbook other", func(p *installation) {
			p.schedule(func(s *record.Schedule) { s.Spec.Playbook = "other" })
		}},
		{"a schedule lacks its cluster", "schedule_cannot_start", 1, "did you mean demo", func(p *installation) {
			p.schedule(func(s *record.Schedule) { s.Spec.Cluster = "demos" })
		}},
		{"a schedule does not fit", "schedule_cannot_start", 1, "colour", func(p *installation) {
			p.schedule(func(s *record.Schedule) { s.Spec.Params = record.Document{"colour": "red"} })
		}},
		{"a schedule has run ahead", "schedule_cannot_start", 1, "suspend and resume it", func(p *installation) {
			p.schedule(func(s *record.Schedule) { s.SinceTS = record.Now().Add(100 * day) })
		}},
		{"a start was rejected", "schedule_rejected", 1, "no room", func(p *installation) { p.schedule(rejectedFor(record.CodeScheduleError)) }},
		{"a schedule is suspended", "schedule_suspended", 0, "schedule resume nightly", func(p *installation) {
			p.schedule(func(s *record.Schedule) { s.Spec.Suspended = true })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &installation{operator: newOperator(t)}
			c.harm(p)
			if got := p.examine(); got.code != c.exit || !strings.Contains(got.out, c.shown) || strings.Contains(got.out, "secret") {
				t.Errorf("want exit %d and %q; got %d:\n%s%s", c.exit, c.shown, got.code, got.out, got.err)
			}
			var codes []string
			for _, f := range read[record.Checkup](t, p.examine("-o", "json").out).Findings {
				codes = append(codes, string(f.Code))
				if f.Severity == "" || f.Message == "" || f.Advice == "" || len(f.Cases) > 10 {
					t.Errorf("want a severity, sentences and at most ten cases; got %+v", f)
				}
			}
			if got := strings.Join(codes, " "); got != c.codes {
				t.Errorf("want the findings %q; got %q", c.codes, got)
			}
		})
	}
}

func TestTheDoctorSaysWhatToDoIfNoServerAnswers(t *testing.T) {
	d := newOperator(t)
	server := apitest.New(t).Serve("core-2")
	server.Close()
	got := d.run("doctor", "--server", server.URL)
	if got.code != 1 || !strings.Contains(got.out, "connection refused") || !strings.Contains(got.out, "systemctl status replicore") {
		t.Errorf("want exit 1, the reason and the cure; got %+v", got)
	}
}

// No leader keeps the conditions here, as during an upgrade.
func TestEachViewShowsTheSameFindings(t *testing.T) {
	p := &installation{operator: newOperator(t)}
	reports := func(u record.Upkeep) func(*record.Node) {
		return func(n *record.Node) { u.Driver, n.Upkeep, n.ObservedTS = "redis", &u, new(record.Now().Add(-3*day)) }
	}
	p.nodes(reports(record.Upkeep{Writes: &record.WritesReport{State: record.WritesDown, Cause: "Commits hang.", Advice: "Start the standby."}}),
		reports(record.Upkeep{NextStart: &record.NextStart{Harms: []record.Harm{{Kind: record.HarmFileError, Cause: "Line 41 is wrong."}}}}),
		reports(record.Upkeep{Certificates: []record.Certificate{*lasting(365*day, 9*day+time.Hour)}, Lasting: []record.Obstacle{{Kind: record.ObstacleUnsafe, Cause: "failover is paused"}}}))
	const all = `writes are down \(writes_down, for 3 days\).*Commits hang.*Start the standby.*db-2 would not start again.*Line 41.*db-3 expires in 9 days.*would wait.*failover is paused`
	for command, want := range map[string]string{
		"doctor":                  `^4 problems found\n\norders +error: ` + all + `.*demo +no findings\s+Settings are not checked on node-1, node-2, node-3.*exit 1`,
		"doctor -c orders":        all + `.*3 nodes in 1 cluster.*exit 1`,
		"doctor -c demo":          `^no problems found\n.*exit 0`,
		"doctor -c ordres":        `did you mean orders.*exit 1`,
		"cluster get orders":      all,
		"cluster list":            `orders +3 +3 +writes are down \(\+3\) +redis +\S+\n`,
		"node list -c orders":     `db-2 +HEALTHY [^\n]* writes are down \(\+1\)\n`,
		"node get db-2 -c orders": `^db-2 of orders: HEALTHY.*\nerror: node db-2 would not start again`,
	} {
		args, run := strings.Fields(command), p.run
		if args[0] == "doctor" {
			args, run = args[1:], p.examine
		}
		got := run(args...)
		if printed := fmt.Sprint(got.out, "exit ", got.code); !regexp.MustCompile("(?s)" + want).MatchString(printed) {
			t.Errorf("%s: want %s; got\n%s", command, want, printed)
		}
	}
}

func withHooks(hooks ...record.HookState) func(*api.Config) {
	return func(c *api.Config) {
		c.Hooks = func() []record.HookState { return append([]record.HookState{}, hooks...) }
	}
}

func (p *installation) withMongod(fcv, installed string) {
	p.with(func(c *api.Config) {
		c.StoreFCV = func(context.Context) (string, error) { return fcv, nil }
		c.Mongod = func(context.Context) (string, error) { return installed, nil }
	})
}
