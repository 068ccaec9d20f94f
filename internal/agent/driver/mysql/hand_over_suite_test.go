//go:build outside

package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// plainLab is a lab whose agents have primary: hand_over.
type plainLab struct{ *lab }

func (l *lab) handingOver() plainLab {
	var addresses []string
	for _, n := range l.nodes {
		addresses = append(addresses, n.address())
	}
	password := l.WriteFile("copier.password", "copier-password\n")
	for _, n := range l.nodes {
		n.Datastore = fmt.Sprintf("driver: mysql, address: '%s', user: replicante, %s, primary: hand_over, hand_over: {members: ['%s'], clients: find_primary, "+
			"replication: {user: copier, password: {file: %s}}%s}", n.address(), l.Secured(), strings.Join(addresses, "', '"), password, onlyIf(l.maria, ", option_file: "+n.roleFile()))
	}
	return plainLab{l}
}

func (l plainLab) node(s *drivertest.Server) *node {
	return l.nodes[slices.IndexFunc(l.nodes, func(n *node) bool { return n.Server == s })]
}

func (l plainLab) WriteTo(ctx context.Context, s *drivertest.Server, n int) error {
	_, err := l.node(s).app.ExecContext(ctx, fmt.Sprintf("INSERT INTO shop.written VALUES (%d)", n))
	return err
}

func (l plainLab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	return (&lab{nodes: []*node{l.node(s)}}).Written(ctx)
}

func (l plainLab) Follows(ctx context.Context, s, primary *drivertest.Server) error {
	n := l.node(s)
	links, err := (&server{client: n.root}).query(ctx, l.choose("SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS"))
	switch {
	case err != nil:
		return err
	case len(links) != 1 || links[0].number("source_port") != int64(l.node(primary).port) || !links[0].is("replica_io_running") || !links[0].is("replica_sql_running"):
		return fmt.Errorf("its replication is %v", links)
	case n.writable(ctx) || n.status(ctx, l.choose("rpl_semi_sync_master_status", "rpl_semi_sync_source_status")) == "ON":
		return fmt.Errorf("%s is writable, or a semi-synchronous source", s.Name)
	}
	return nil
}

func TestAPlainPrimaryHandsOverWithoutALoss(t *testing.T) {
	t.Parallel()
	run := func(name string, server func(*testing.T) flavor, semiSync, faults bool) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := server(t)
			drivertest.RunHandOvers(t, drivertest.HandOvers{Faults: faults, Start: func(in *drivertest.Lab) drivertest.PlainCluster {
				return movable(in, f, semiSync, true).handingOver()
			}})
		})
	}
	mysql84 := func(t *testing.T) flavor { return mySQL(t, "8.4") }
	full := testenv.FullMatrix()
	run("MariaDB asynchronous", mariaDB, false, full)
	run("MariaDB semi-synchronous", mariaDB, true, true)
	run("MySQL semi-synchronous", mysql84, true, full)
	if full {
		run("MySQL asynchronous", mysql84, false, true)
		run("MySQL 8.0", func(t *testing.T) flavor { return mySQL(t, "8.0") }, true, false)
		run("MariaDB 11.8", newerMariaDB, true, false)
	}
}

func TestAnOldPrimaryThatRelaysNothingIsNotBlamedForItsFormerReplicas(t *testing.T) {
	t.Parallel()
	l := movable(drivertest.NewLab(t), mariaDB(t), false, true).handingOver()
	first := l.nodes[0]
	first.addOptions("log_slave_updates=OFF")
	l.Restart(first.Server)
	first.addOptions("log_slave_updates")
	h := l.Attach().WithWriters(l)
	defer h.ShowIfFailed()
	h.SwitchTo(l.nodes[1].Server)
	if events := h.Do("run", "events", "last"); strings.Contains(events, "log_slave_updates") {
		t.Errorf("want no advice to rebuild the replicas; got:\n%s", events)
	}
	h.Judge()
}
