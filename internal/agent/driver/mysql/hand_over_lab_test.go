//go:build outside

package mysql

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// movable starts three servers that are set up for a hand-over. The primary starts writable, unless the site starts every server read-only.
func movable(in *drivertest.Lab, f flavor, semiSync, startsWritable bool) *lab {
	var primary, replica string
	if f.maria {
		replica = "gtid_strict_mode\nread_only=ON\nrpl_semi_sync_master_timeout=86400000\n" + onlyIf(semiSync, "rpl_semi_sync_slave_enabled=ON\n") + roleFileMark
		primary = replica + onlyIf(startsWritable, "read_only=OFF\n") + onlyIf(semiSync, "rpl_semi_sync_master_enabled=ON\n")
	} else {
		plugins := "plugin_load_add=semisync_source.so;semisync_replica.so\nrpl_semi_sync_source_timeout=86400000\n"
		replica = "super_read_only=ON\n" + onlyIf(semiSync, plugins+"rpl_semi_sync_replica_enabled=ON\n")
		primary = onlyIf(!startsWritable, "read_only=ON\n") + onlyIf(semiSync, plugins+"rpl_semi_sync_source_enabled=ON\n")
	}
	l := replicated(in, f, true, primary, replica, replica)
	if f.maria { // the installer adds this account, which may log in from another machine
		l.nodes[0].do("EXECUTE IMMEDIATE CONCAT('DROP USER IF EXISTS root@', QUOTE(@@hostname))")
	}
	return l
}

func onlyIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func (n *node) roleFile() string {
	return n.lab.choose(filepath.Join(n.lab.Dir, n.Name, roleFileName), "")
}

// value returns the first column of a query's first row.
func (n *node) value(query string) (value string) {
	n.lab.Helper()
	n.lab.Must(n.root.QueryRowContext(n.lab.Context(), query).Scan(&value))
	return value
}

// link returns the server's replication status, or nil.
func (n *node) link() fields {
	n.lab.Helper()
	rows, err := (&server{client: n.root}).query(n.lab.Context(), n.lab.choose("SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS"))
	n.lab.Must(err)
	if len(rows) == 0 {
		return nil
	}
	return rows[0]
}

// change alters a replica's connection. The options are in MariaDB's spelling.
func (n *node) change(options string) {
	n.lab.Helper()
	n.do(n.lab.choose("STOP SLAVE; CHANGE MASTER TO %s; START SLAVE", "STOP REPLICA; CHANGE REPLICATION SOURCE TO %s; START REPLICA"),
		n.lab.choose(options, strings.ReplaceAll(options, "MASTER", "SOURCE")))
}

// shard runs the hand-over's protocol for the servers of a lab, without agents and without a control plane.
type shard struct {
	*lab
	members []*shardMember
}

type shardMember struct {
	*node
	protocol *handover.Member
	driver   *mysql
	file     *driver.HandOverConfig
	absent   bool // true if the node has no agent
}

func password(text string) func() (string, error) { return func() (string, error) { return text, nil } }

func (l *lab) shard() *shard {
	s := &shard{lab: l}
	var addresses []string
	for _, n := range l.nodes {
		addresses = append(addresses, n.address())
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, n := range l.nodes {
		m := &shardMember{node: n, file: &driver.HandOverConfig{Members: addresses, OptionFile: n.roleFile(),
			Admin: driver.LazyLogin{Password: password("")}, Replication: driver.LazyLogin{User: "copier", Password: password("copier-password")}}}
		d, err := Kind.Open(driver.Config{Login: driver.Login{Address: n.address(), User: "replicante", Password: drivertest.Password},
			TLS: l.ClientTLS(), MaxLag: 5 * time.Second, HandOver: m.file, Fenced: func() bool { return m.protocol.State().Fenced }})
		l.Must(err)
		l.Cleanup(d.Close)
		m.driver = d.(*mysql)
		m.protocol = handover.New(handover.Config{Node: n.Name, Address: n.address(), Members: addresses, Dir: l.TempDir(), Server: m.driver.Moving(),
			Post: s.postFrom(n.Name), Complete: func(context.Context, *handover.Profile, bool) {}, WhileIdle: func(do func() error) error { return do() },
			Changed: func() {}, Log: hclog.NewNullLogger()})
		s.members = append(s.members, m)
		running.Go(func() { m.protocol.Run(ctx) })
	}
	l.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return s
}

func (s *shard) postFrom(sender string) handover.Post {
	return func(ctx context.Context, to, kind string, body any) ([]wire.MemberAnswer, error) {
		request, _ := json.Marshal(body)
		return driver.Each(slices.DeleteFunc(slices.Clone(s.members), func(m *shardMember) bool {
			return m.absent || m.Name == sender || to != "" && m.Name != to
		}), func(m *shardMember) wire.MemberAnswer {
			result, err := m.protocol.Answer(ctx, sender, kind, request)
			if err != nil {
				return wire.MemberAnswer{Node: m.Name, Error: err.Error()}
			}
			answer, _ := json.Marshal(result)
			return wire.MemberAnswer{Node: m.Name, Body: answer}
		}), nil
	}
}

// verifyTLS makes all members replicate with the lab's certificates.
func (s *shard) verifyTLS() {
	config := s.ClientTLS()
	for _, m := range s.members {
		m.file.ReplicationTLS = &driver.ReplicationTLS{CAFile: s.TLS.CAFile, CertFile: s.TLS.CertFile, KeyFile: s.TLS.KeyFile,
			Load: func() (*tls.Config, error) { return config, nil }}
	}
}

// check returns a hand-over, and the reasons against it.
func (m *shardMember) check(to *shardMember) (move handover.Move, problems []handover.Problem) {
	outlook := m.protocol.Check(m.lab.Context(), false)
	for _, choice := range outlook.Choices {
		if choice.Names(to.Name) {
			return choice.Move, slices.Concat(outlook.Problems, choice.Problems)
		}
	}
	return move, append(outlook.Problems, handover.Delay("%s is no choice", to.Name))
}

// mayHandOver waits until nothing speaks against a hand-over.
func (m *shardMember) mayHandOver(to *shardMember) (move handover.Move) {
	m.lab.Helper()
	wait.For(m.lab, m.Name+" may hand over to "+to.Name, func() error {
		var problems []handover.Problem
		if move, problems = m.check(to); len(problems) > 0 {
			return fmt.Errorf("%+v", problems)
		}
		return nil
	})
	return move
}

// refuses waits for a problem with a text and a cure, and returns it.
func (m *shardMember) refuses(to *shardMember, text string) (found handover.Problem) {
	m.lab.Helper()
	wait.For(m.lab, "a hand-over is refused with "+text, func() error {
		_, problems := m.check(to)
		at := slices.IndexFunc(problems, func(p handover.Problem) bool { return strings.Contains(p.Cause, text) && p.Advice != "" })
		if at < 0 {
			return fmt.Errorf("the problems are %+v", problems)
		}
		found = problems[at]
		return nil
	})
	return found
}

// handOver moves the role, and waits until all members follow.
func (m *shardMember) handOver(to *shardMember) {
	l := m.lab
	l.Helper()
	wait.For(l, m.Name+" releases its role", func() error {
		m.mayHandOver(to)
		err := m.protocol.HandOver(l.Context(), to.Name, false)
		if _, notBegun := err.(*handover.NotBegunError); !notBegun { //nolint:errorlint // it is not wrapped
			l.Must(err)
		}
		return err
	})
	wait.For(l, m.Name+" ends its hand-over", func() error {
		if why := m.protocol.State().Why; why != nil {
			return why
		}
		return nil
	})
	result, err := m.protocol.AwaitOthers(l.Context(), time.Minute)
	l.Must(err)
	l.Logf("%s: %s has handed over to %s, with a pause of %s", l.name, m.Name, to.Name, result.Pause.Round(time.Millisecond))
}

// write inserts a number as the application.
func (n *node) write(number int) error {
	ctx, cancel := context.WithTimeout(n.lab.Context(), time.Minute)
	defer cancel()
	_, err := n.app.ExecContext(ctx, fmt.Sprintf("INSERT INTO shop.written VALUES (%d)", number))
	return err
}
