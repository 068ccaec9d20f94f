//go:build outside

package mysql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// forMovers runs a test on MariaDB and MySQL, and in the full matrix on a second series of each.
func forMovers(t *testing.T, test func(*testing.T, flavor)) {
	t.Parallel()
	flavors := map[string]func(*testing.T) flavor{"MariaDB 10.11": mariaDB, "MariaDB 11.8": newerMariaDB,
		"MySQL 8.4": func(t *testing.T) flavor { return mySQL(t, "8.4") }, "MySQL 8.0": func(t *testing.T) flavor { return mySQL(t, "8.0") }}
	for _, name := range slices.Concat(testenv.Versions("MariaDB 10.11", "MariaDB 11.8"), testenv.Versions("MySQL 8.4", "MySQL 8.0")) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, flavors[name](t))
		})
	}
}

// keepWriting offers each number to the servers in turn, until one acknowledges it. The result ends that, and checks that all servers
// have all acknowledged numbers.
func (s *shard) keepWriting() (judge func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var acknowledged []int
	var longest time.Duration
	var writing sync.WaitGroup
	writing.Go(func() {
		last := time.Now()
		for n, turn := 1000, 0; ctx.Err() == nil; n++ {
			if s.nodes[turn%len(s.nodes)].write(n) != nil {
				turn++
			} else {
				acknowledged, longest, last = append(acknowledged, n), max(longest, time.Since(last)), time.Now()
			}
			time.Sleep(2 * time.Millisecond) // this sleep only saves CPU time
		}
	})
	return func() {
		s.Helper()
		cancel()
		writing.Wait()
		s.Logf("%s: the client's longest pause in %d writes was %s", s.name, len(acknowledged), longest.Round(time.Millisecond))
		wait.For(s, "all servers have all acknowledged writes", func() error {
			stored, err := s.Written(s.Context())
			if lost := slices.IndexFunc(acknowledged, func(n int) bool { return !stored[n] }); err == nil && lost >= 0 {
				return fmt.Errorf("the write %d is lost", acknowledged[lost])
			}
			return err
		})
	}
}

// leads checks that a server is the only primary, and that no driver finds a fault or predicts a change.
func (s *shard) leads(primary *shardMember, semiSync bool) {
	s.Helper()
	for _, m := range s.members {
		if writable := m.writable(s.Context()); writable != (m == primary) {
			s.Fatalf("want only %s writable; got %t for %s", primary.Name, writable, m.Name)
		}
		facts := (&watcher{Driver: m.driver, node: m.node}).sees(healthy, "lasting=[]", map[bool]string{true: "role=PRIMARY", false: "role=SECONDARY"}[m == primary])
		facts.PID, _ = m.driver.config.Listener(m.address())
		next, err := m.driver.Predict(s.Context(), driver.Restart{Facts: facts, HandsOver: m == primary})
		s.Must(err)
		if len(next.Harms)+len(next.Changes) > 0 || next.Unsure || strings.Contains(next.NotChecked, "read_only") {
			s.Errorf("want no prediction for %s; got %+v", m.Name, next.StartReport)
		}
	}
	if semiSync {
		prefix := s.choose("rpl_semi_sync_master_", "rpl_semi_sync_source_")
		wait.Until(s, primary.Name+" waits for two replicas", func() bool {
			return primary.status(s.Context(), prefix+"clients") == "2" && primary.status(s.Context(), prefix+"status") == "ON"
		})
		if unacknowledged := primary.status(s.Context(), prefix+"no_tx"); unacknowledged != "0" {
			s.Errorf("want no commit without an acknowledgement; got %s", unacknowledged)
		}
	}
}

// restartAll stops all servers, and starts them without the driver's help.
func (s *shard) restartAll() {
	for _, n := range s.nodes {
		s.Must(n.Stop())
	}
	for _, n := range s.nodes {
		s.Must(n.Start())
	}
	for _, n := range s.nodes {
		n.await()
	}
}

func TestTheRoleMovesUnderLoadAndOutlastsARestart(t *testing.T) {
	forMovers(t, func(t *testing.T, f flavor) {
		s := movable(drivertest.NewLab(t), f, true, true).shard()
		first, second, third := s.members[0], s.members[1], s.members[2]
		s.verifyTLS()
		s.leads(first, true)
		for _, m := range []*shardMember{first, third} {
			found, err := m.driver.FindMembers(s.Context())
			if want := slices.Sorted(slices.Values(m.file.Members)); err != nil || !slices.Equal(found, want) {
				t.Errorf("want %s to find the members %v; got %v, %v", m.Name, want, found, err)
			}
		}
		judge := s.keepWriting()
		first.handOver(second)
		s.leads(second, true)
		second.handOver(first)
		first.handOver(third)
		judge()
		s.leads(third, true)
		for _, m := range s.members {
			if said := m.watch().foresee(); strings.Contains(said, "after a crash") {
				t.Errorf("want no warning about the role of %s; got %s", m.Name, said)
			}
		}
		if link := first.link(); !link.is("source_ssl_verify_server_cert") || link["connect_retry"] != "1" {
			t.Errorf("want the old primary to verify its source, and to retry as the others do; got %v", link)
		}
		s.restartAll()
		s.leads(third, true)
		s.Must(third.write(1))
		first.awaitRow("shop.written", 1)
	})
}

func TestDelayedAndCascadingReplicasKeepTheirPlaces(t *testing.T) {
	forMovers(t, func(t *testing.T, f flavor) {
		l := movable(drivertest.NewLab(t), f, false, false)
		below := l.add("log_bin=bin\nrelay_log=relay\n"+f.choose("gtid_strict_mode\nread_only=ON\n", "gtid_mode=ON\nenforce_gtid_consistency=ON\nread_only=ON\n"), nil)
		below.follow(l.nodes[1], true, "")
		s := l.shard()
		first, second, delayed := s.members[0], s.members[1], s.members[2]
		s.Must(first.write(1))
		delayed.awaitRow("shop.written", 1)
		below.awaitRow("shop.written", 1)
		delayed.change("MASTER_DELAY=3600")
		s.Must(first.write(2))
		first.refuses(delayed, "it is a delayed replica")
		if _, problems := first.check(s.members[3]); len(problems) == 0 {
			t.Error("want a cascading replica to be no successor")
		}

		first.handOver(second)
		s.Must(second.write(3))
		first.awaitRow("shop.written", 3)
		below.awaitRow("shop.written", 3)
		if link := delayed.link(); link["sql_delay"] != "3600" || link["source_server_id"] != "2" || delayed.value("SELECT max(n) FROM shop.written") != "1" {
			t.Errorf("want the delayed replica to follow the new primary with its delay; got %v", link)
		}

		// The role cannot move back once the old primary has purged what the delayed replica lacks.
		wait.Until(s, "the old primary has purged its logs", func() bool {
			first.do("FLUSH LOCAL BINARY LOGS; PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
			_, problems := second.check(first)
			return len(problems) > 0
		})
		second.refuses(first, "the binary logs of db-1 do not cover the delay of db-3")
		delayed.change("MASTER_DELAY=0")
		delayed.awaitRow("shop.written", 3)
		second.mayHandOver(first)

		s.Restart(second.Server)
		second.await()
		if second.writable(s.Context()) {
			t.Error("want the new primary to start read-only, as the old one would have")
		}
	})
}

func TestAFenceWaitsBrieflyForWritesAndIsLiftedWithoutATrace(t *testing.T) {
	forMovers(t, func(t *testing.T, f flavor) {
		s := movable(drivertest.NewLab(t), f, false, true).shard()
		first, second := s.members[0], s.members[1]
		ctx, server := s.Context(), first.driver.Moving()
		move := first.mayHandOver(second)

		// A write that waits for a row lock outlasts the fence's timeout.
		release := first.hold("BEGIN; INSERT INTO shop.written VALUES (1)")
		written := make(chan error)
		go func() { written <- first.write(1) }()
		if !first.refuses(second, "is running a long write").Passing {
			t.Error("want a long write to postpone the hand-over")
		}
		if _, err := server.Fence(ctx, move); err == nil || !strings.Contains(err.Error(), "has not ended within 2s") {
			t.Fatalf("want the fence to give up; got %v", err)
		}
		s.Must(server.Lift(ctx, move))
		release()
		s.Must(<-written)

		// The fence of an agent that has died must not take effect after it was lifted.
		release = first.hold("BEGIN; INSERT INTO shop.written VALUES (2)")
		go func() { written <- first.write(2) }()
		first.awaitStatement("INSERT INTO shop.written VALUES (2)")
		fenced := make(chan error)
		go func() {
			_, err := first.root.ExecContext(ctx, "DO GET_LOCK('replicante.hand_over', 0); SET GLOBAL read_only = ON")
			fenced <- err
		}()
		first.awaitStatement("SET GLOBAL read_only = ON")
		s.Must(server.Lift(ctx, move))
		release()
		s.Must(<-written)
		if err := <-fenced; err == nil || !first.writable(ctx) {
			t.Fatalf("want the stale fence ended; got %v", err)
		}

		// A fence stops an open transaction, and holds across a restart, even against Finish.
		open, err := first.app.BeginTx(ctx, nil)
		s.Must(err)
		_, err = open.ExecContext(ctx, "INSERT INTO shop.written VALUES (3)")
		s.Must(err)
		w := &watcher{Driver: first.driver, node: first.node}
		s.Must(w.Prepare(ctx, w))
		position, err := server.Fence(ctx, move)
		s.Must(err)
		if open.Commit() == nil {
			t.Fatal("want no commit after the fence")
		}
		first.driver.config.Fenced = func() bool { return true }
		s.Restart(first.Server)
		first.await()
		w.finish("")
		if first.writable(ctx) {
			t.Fatal("want the fence to outlast a restart")
		}

		// Configuration management removes the fence.
		if f.maria {
			s.Must(os.WriteFile(first.roleFile(), []byte("[mysqld]\nread_only=OFF\n"), 0o644))
		}
		first.do("%s", f.choose("SET GLOBAL read_only = OFF", "RESET PERSIST; SET GLOBAL read_only = OFF"))
		s.Must(server.KeepFence(ctx, move, position))
		if _, err := os.Stat(first.roleFile()); first.write(4) == nil || err == nil {
			t.Fatal("want the fence restored")
		}

		// An administrator writes past the fence.
		first.do("%s", f.choose("", "SET GLOBAL super_read_only = OFF; ")+"INSERT INTO shop.written VALUES (5)")
		for _, err := range []error{server.KeepFence(ctx, move, position), server.Follow(ctx, move, second.address(), position)} {
			if !errors.Is(err, handover.ErrExtraWrites) || first.link() != nil {
				t.Fatalf("want the extra write reported, and no source; got %v", err)
			}
		}

		s.Must(server.Lift(ctx, move))
		s.Must(server.Lift(ctx, move))
		s.Must(first.write(6))
		if !f.maria && first.value("SELECT count(*) FROM performance_schema.persisted_variables") != "0" {
			t.Error("want no persisted setting after the fence was lifted")
		}
		s.Restart(first.Server)
		first.await()
		s.leads(first, false)
	})
}

func (n *node) awaitStatement(statement string) {
	n.lab.Helper()
	wait.Until(n.lab, n.Name+" runs "+statement, func() bool {
		return n.value("SELECT count(*) FROM information_schema.processlist WHERE info = '"+statement+"'") != "0"
	})
}

func TestAHandOverIsRefusedOnlyWhileItWouldLoseSomething(t *testing.T) {
	forMovers(t, func(t *testing.T, f flavor) {
		s := movable(drivertest.NewLab(t), f, false, true).shard()
		first, second, third := s.members[0], s.members[1], s.members[2]
		// refused stages a fault, and then each of its cures in turn.
		refused := func(text string, fault func(), cures ...func()) {
			t.Helper()
			for _, cure := range cures {
				fault()
				first.refuses(second, text)
				cure()
				first.mayHandOver(second)
				first.file.Accept = nil
			}
		}
		on := func(m *shardMember, statements string) func() { return func() { m.do("%s", statements) } }
		accept := func(word string) func() { return func() { first.file.Accept = []string{word} } }
		stop, start := f.choose("STOP SLAVE; ", "STOP REPLICA; "), f.choose("; START SLAVE", "; START REPLICA")
		first.mayHandOver(second)

		refused("db-3: it is a replica, but takes writes", on(third, "SET GLOBAL read_only = OFF"), on(third, "SET GLOBAL "+f.choose("", "super_")+"read_only = ON"))
		refused("db-3: its replication is stopped", on(third, stop+"DO 0"), on(third, "DO 0"+start))
		refused("db-2 is less durable than db-1: its sync_binlog is 0", on(first, "SET GLOBAL sync_binlog = 1"), on(first, "SET GLOBAL sync_binlog = 0"))
		refused("does not find its position by GTIDs", func() { third.change(f.choose("MASTER_USE_GTID=no", "MASTER_AUTO_POSITION=0")) },
			func() { third.change(f.choose("MASTER_USE_GTID=slave_pos", "MASTER_AUTO_POSITION=1")) })
		filter := f.choose("SET GLOBAL replicate_ignore_db = '%s'", "CHANGE REPLICATION FILTER replicate_ignore_db = (%s)")
		refused("db-2: it has a replication filter", on(second, stop+fmt.Sprintf(filter, "other")+start), on(second, stop+fmt.Sprintf(filter, "")+start))
		refused("so it would miss writes as a replica", on(first, fmt.Sprintf(filter, "other")), on(first, fmt.Sprintf(filter, "")))
		refused("the replica with server_id 3 has no agent", func() { third.absent = true }, accept("consumer:3"), accept("consumer:copier"), func() { third.absent = false })
		refused("it has a prepared XA transaction", func() { first.hold("XA START 'x'; INSERT INTO shop.written VALUES (1); XA END 'x'; XA PREPARE 'x'")() }, func() {
			wait.For(s, "the transaction is rolled back", func() error {
				_, err := first.root.ExecContext(s.Context(), "XA ROLLBACK 'x'")
				return err
			})
		})
		first.do("SET GLOBAL event_scheduler = ON; CREATE DEFINER = app EVENT shop.nightly ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DISABLE DO DO 1")
		refused("scheduled events would not run on the new primary: shop.nightly", on(first, "ALTER DEFINER = app EVENT shop.nightly ENABLE"),
			accept("events"), on(first, "DROP EVENT shop.nightly"))

		login := &third.file.Replication
		refused("db-3 could not replicate from db-2: the replication login is refused", func() { login.Password = password("wrong") },
			func() { login.Password = password("copier-password") })
		refused("the user app lacks the privilege REPLICATION SLAVE", func() { login.User, login.Password = "app", password("app-password") },
			func() { login.User, login.Password = "copier", password("copier-password") })
		refused("another server answers at the administrative socket", func() { third.file.Admin.Address = filepath.Join(s.Dir, "db-2/sock") },
			func() { third.file.Admin.Address = filepath.Join(s.Dir, "db-3/sock") })
		options := filepath.Join(s.Dir, "db-1/my.cnf")
		original, err := os.ReadFile(options)
		s.Must(err)
		edit := func(old, replacement string) func() {
			return func() {
				s.Must(os.WriteFile(options, []byte(strings.Replace(string(original), old, replacement, 1)), 0o644))
			}
		}
		refused("could make the server writable", edit("log_bin=bin", "log_bin=bin\ninit_file=/init.sql"), edit("", ""))

		if f.maria {
			refused("the server would start writable without", edit("read_only=ON", ""), edit("", ""))
			refused("or a later option overrides it", edit("conf.d\n", "conf.d\nread_only=ON\n"), edit("", ""))
			refused("makes the server a semi-synchronous source", edit("read_only=ON", "read_only=ON\nrpl_semi_sync_master_enabled"), edit("", ""))
			refused("db-2: MariaDB needs an option file", func() { second.file.OptionFile = "" }, func() { second.file.OptionFile = second.roleFile() })
			refused("a hand-over would delete the option", func() { s.WriteFile("db-2/"+roleFileName, "[mysqld]\nmax_connections=99\n") },
				func() { s.Must(os.Remove(second.roleFile())) })
			refused("gtid_strict_mode is off", on(third, "SET GLOBAL gtid_strict_mode = OFF"), on(third, "SET GLOBAL gtid_strict_mode = ON"))
			refused("would not stop the account app@%", on(first, "GRANT READ_ONLY ADMIN ON *.* TO app"), accept("account:app"), on(first, "REVOKE READ_ONLY ADMIN ON *.* FROM app"))
			first.do("CREATE ROLE inner_role, outer_role; GRANT READ_ONLY ADMIN ON *.* TO inner_role; GRANT inner_role TO outer_role")
			refused("would not stop the account app@%", on(first, "GRANT outer_role TO app"), on(first, "REVOKE outer_role FROM app"))
			first.do("CREATE USER backup@localhost; GRANT ALL ON *.* TO backup@localhost; CREATE PROCEDURE shop.count_rows() SELECT count(*) FROM shop.written")
			first.mayHandOver(second)
			session := s.connect("backup", "", filepath.Join(s.Dir, "db-1/sock"))
			refused("would not stop the account backup@localhost", func() { s.Must(session.Ping()) }, func() { s.Must(session.Close()) })
			refused("the procedures that run as root@localhost: shop.add_row", on(first, "CREATE OR REPLACE PROCEDURE shop.add_row() INSERT INTO shop.written VALUES (2)"),
				accept("account:root"), on(first, "ALTER PROCEDURE shop.add_row SQL SECURITY INVOKER"))
			refused("db-2 has a transaction that its primary never had", on(second, "SET STATEMENT gtid_domain_id = 7 FOR CREATE DATABASE local"),
				on(second, stop+"RESET MASTER"+start))
		} else {
			uuid := third.value("SELECT @@server_uuid")
			refused("db-3 has a transaction that its primary never had (GTID "+uuid+":1)",
				on(third, "SET GLOBAL super_read_only = OFF; CREATE DATABASE local; SET GLOBAL super_read_only = ON"),
				on(first, "SET gtid_next = '"+uuid+":1'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC"))
		}

		// The privileges that set-up prints are enough.
		for _, m := range s.members {
			m.file.Admin.User, m.file.Admin.Password = "mover", password("PASSWORD")
		}
		_, grants, _ := strings.Cut(handOverRights(first.file), "changes its own server\n")
		create, grants, _ := strings.Cut(grants, "-- MariaDB")
		ofMaria, ofMySQL, _ := strings.Cut(grants, "-- MySQL")
		first.do("%s", create)
		first.refuses(second, "the administrative user")
		first.do("%s", f.choose("-- "+ofMaria, ofMySQL))
		first.file.Accept = []string{"account:root"} // the test's own sessions
		first.handOver(second)
		s.Must(second.write(3))
		first.awaitRow("shop.written", 3)
		third.awaitRow("shop.written", 3)
	})
}

func TestTheFenceOfMariaDBEndsASessionThatHasKeptItsPrivilege(t *testing.T) {
	t.Parallel()
	s := movable(drivertest.NewLab(t), mariaDB(t), false, true).shard()
	first, second := s.members[0], s.members[1]
	first.do("GRANT READ_ONLY ADMIN ON *.* TO app")
	session, err := first.app.Conn(s.Context())
	s.Must(err)
	defer session.Close()
	first.do("REVOKE READ_ONLY ADMIN ON *.* FROM app")
	_, err = first.driver.Moving().Fence(s.Context(), first.mayHandOver(second))
	s.Must(err)
	if _, err := session.ExecContext(s.Context(), "INSERT INTO shop.written VALUES (1)"); err == nil {
		t.Fatal("want no write after the fence")
	}
}
