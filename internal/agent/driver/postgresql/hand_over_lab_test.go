//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"os/user"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// plainLab is a lab whose agents have primary: hand_over.
type plainLab struct {
	*lab
	clients sync.Map // by server
}

// newPlainLab starts a primary with standbys that use slots. The settings apply to all of them.
func newPlainLab(in *drivertest.Lab, programs string, standbys int, settings string) *plainLab {
	l := &plainLab{lab: newLab(in, programs, settings)}
	primary := l.members[0]
	owner := "nobody"
	if current, _ := user.Current(); current.Uid != "0" {
		owner = current.Username
	}
	l.WriteFile("pg-1/pg_hba.conf", "local all all peer\nhostssl all,replication all 127.0.0.0/8 scram-sha-256\n")
	primary.reload()
	primary.sql(fmt.Sprintf(`SET synchronous_commit = local; CREATE ROLE "%s" LOGIN SUPERUSER; CREATE ROLE replicator LOGIN REPLICATION PASSWORD '%s'`, owner, drivertest.Password))
	for range standbys {
		l.standby(primary.address, true, settings)
	}
	return l
}

const findPrimary = "clients: find_primary"

// handingOver gives each member an agent. The argument more has further keys of the section hand_over.
func (l *plainLab) handingOver(more string) *plainLab {
	var addresses []string
	for _, m := range l.members {
		addresses = append(addresses, m.address)
	}
	for _, m := range l.members {
		m.Datastore = fmt.Sprintf("driver: postgresql, address: '%s', user: replicante, %s, primary: hand_over, hand_over: {members: ['%s'], "+
			"replication: {user: replicator, password: {file: %s}}, %s}", m.address, l.Secured(), strings.Join(addresses, "', '"), l.PasswordFile, more)
	}
	return l
}

func (l *plainLab) WriteTo(ctx context.Context, s *drivertest.Server, n int) error {
	m := l.member(s)
	clients, known := l.clients.Load(s)
	if !known {
		two := make(chan *pg.Client, 2)
		for range cap(two) {
			two <- pg.NewClient(l.config(m.address, "postgres", adminPassword), m.address)
		}
		clients, _ = l.clients.LoadOrStore(s, two)
	}
	client := <-clients.(chan *pg.Client)
	defer func() { clients.(chan *pg.Client) <- client }()
	_, err := client.Run(ctx, fmt.Sprintf("INSERT INTO public.written VALUES (%d)", n))
	return err
}

func (l *plainLab) Follows(ctx context.Context, s, primary *drivertest.Server) error {
	_, port, _ := strings.Cut(l.member(primary).address, ":")
	got, err := l.member(s).admin.Run(ctx, `SELECT format('port %s, %s slots', (SELECT sender_port FROM pg_stat_wal_receiver WHERE status = 'streaming'),
		(SELECT count(*) FROM pg_replication_slots))`)
	if want := "port " + port + ", 0 slots"; err == nil && string(got) != want {
		return fmt.Errorf("want %s; got %s", want, got)
	}
	return err
}
