//go:build outside

package mysql

import (
	"context"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

// Clients connects to the first server, because the library takes only one address.
func (l *lab) Clients() []drivertest.Client {
	client := l.connect("app", "app-password", l.nodes[0].address())
	return []drivertest.Client{{Name: "go-sql-driver", Write: func(ctx context.Context, n int) error {
		_, err := client.ExecContext(ctx, "INSERT INTO shop.written VALUES (?)", n)
		return err
	}}}
}

func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "a plain restart", Servers: l.Servers[:1], Restart: func(s *drivertest.Server) {
		l.Restart(s)
		if s.Revive != nil { // the file has read_only
			s.Revive()
		}
	}}
}
