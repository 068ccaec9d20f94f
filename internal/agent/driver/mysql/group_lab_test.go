//go:build outside

package mysql

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	multiPrimary = singlePrimary + "=OFF\ngroup_replication_enforce_update_everywhere_checks=ON\n"
	// notAtStart has the options of a member that does not join by itself.
	notAtStart    = groupAtStart + "=OFF\nsuper_read_only=ON\n"
	storeRecovery = "CHANGE REPLICATION SOURCE TO SOURCE_USER='copier', SOURCE_PASSWORD='copier-password' FOR CHANNEL 'group_replication_recovery'"
)

// groupLab is a group of Group Replication.
type groupLab struct {
	*lab
	multi bool
}

// grouped starts a member for each text of further options. As MySQL Shell does, it saves the option to join with SET PERSIST.
func grouped(in *drivertest.Lab, f flavor, options ...string) *groupLab {
	l := &groupLab{&lab{Lab: in, flavor: f}, strings.Contains(options[0], multiPrimary)}
	for range options {
		l.group = append(l.group, fmt.Sprintf("127.0.0.1:%d", l.Port()))
	}
	for i, more := range options {
		n := l.add(fmt.Sprintf("log_bin=bin\nrelay_log=relay\ngtid_mode=ON\nenforce_gtid_consistency=ON\nreport_host=127.0.0.1\nplugin_load_add=group_replication.so\n"+
			"%s=8a94f357-aab4-11df-86ab-c80aa9429562\ngroup_replication_local_address=%s\ngroup_replication_group_seeds=%s\n"+
			"group_replication_recovery_use_ssl=ON\ngroup_replication_recovery_reconnect_interval=1\n%s=OFF\n%s",
			groupName, l.group[i], strings.Join(l.group, ","), groupAtStart, more), nil)
		n.do("SET GLOBAL read_only = OFF; SET sql_log_bin = 0; %s; SET sql_log_bin = 1; %s", createCopier, storeRecovery)
		if strings.Contains(more, notAtStart) {
			n.Datastore, n.Revive = n.Datastore+", accept: ["+acceptPassiveStart+"]", n.join
		} else {
			n.do("SET PERSIST %s = ON", groupAtStart)
		}
		if i == 0 {
			n.bootstrap()
			n.createSchema(groupRights)
		} else {
			n.join()
		}
	}
	return l
}

func (n *node) bootstrap() {
	n.do("SET GLOBAL %s = ON; START GROUP_REPLICATION; SET GLOBAL %[1]s = OFF", groupBootstrap)
	wait.Until(n.lab, n.Name+" takes writes", func() bool { return n.writable(n.lab.Context()) })
}

// join starts Group Replication, and waits until the member is ONLINE.
func (n *node) join() {
	n.await()
	wait.Until(n.lab, n.Name+" is ONLINE", func() bool {
		state := n.memberState(n.lab.Context())
		if state == offline {
			_, _ = n.root.ExecContext(n.lab.Context(), "START GROUP_REPLICATION") // it fails until the group has expelled its former self
		}
		return state == online
	})
}

func (n *node) memberState(ctx context.Context) (state string) {
	_ = n.root.QueryRowContext(ctx, "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id IN (@@server_uuid, '')").Scan(&state)
	return state
}

func (l *groupLab) nodeOf(s *drivertest.Server) *node {
	return l.nodes[slices.IndexFunc(l.nodes, func(n *node) bool { return n.Server == s })]
}

func (l *groupLab) Write(ctx context.Context, n int) error {
	time.Sleep(30 * time.Millisecond) // on a busy machine, a returning member would never catch up with faster clients
	return l.writeAnywhere(ctx, n)
}

// writeAnywhere stays with one member until that fails. So a member that is wrongly writable shows up as lost writes.
func (l *groupLab) writeAnywhere(ctx context.Context, n int) (err error) {
	for range l.nodes {
		turn := l.turn.Load()
		if err = l.WriteOn(ctx, l.nodes[int(turn)%len(l.nodes)].Server, n); err == nil {
			break
		}
		l.turn.CompareAndSwap(turn, turn+1)
	}
	return err
}

func (l *groupLab) WriteOn(ctx context.Context, s *drivertest.Server, n int) error {
	_, err := l.nodeOf(s).app.ExecContext(ctx, fmt.Sprintf("INSERT INTO shop.written VALUES (%d)", n))
	return err
}

func (l *groupLab) Primaries(ctx context.Context) (primaries []*drivertest.Server) {
	for _, n := range l.nodes {
		if n.writable(ctx) && n.memberState(ctx) == online && (!l.multi || primaries == nil) {
			primaries = append(primaries, n.Server)
		}
	}
	return primaries
}

var worksAsPrimary = regexp.MustCompile(`This server is working as primary member`)

func (l *groupLab) Elections(context.Context) (count int, _ error) {
	for _, s := range l.Servers {
		count += len(worksAsPrimary.FindAllString(s.Log(), -1))
	}
	return count, nil
}

// Clients has one client, which knows all members, as a router does.
func (l *groupLab) Clients() []drivertest.Client {
	return []drivertest.Client{{Name: "go-sql-driver with all members", Write: l.writeAnywhere}}
}

func (l *groupLab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "group_replication_set_as_primary() and plain restarts", Servers: l.Servers, Restart: func(s *drivertest.Server) {
		n := l.nodeOf(s)
		if first := l.nodes[map[bool]int{true: 1}[n == l.nodes[0]]]; !l.multi && n.writable(l.Context()) {
			var uuid string
			l.Must(first.root.QueryRowContext(l.Context(), "SELECT @@server_uuid").Scan(&uuid))
			n.do("SELECT group_replication_set_as_primary('%s')", uuid)
		}
		l.Restart(s)
		n.join()
	}}
}
