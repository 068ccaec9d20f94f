//go:build outside

package patroni

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func (l *lab) Clients() []drivertest.Client {
	pool, err := pgxpool.New(context.Background(), fmt.Sprintf("host=127.0.0.1,127.0.0.1,127.0.0.1 port=%d,%d,%d target_session_attrs=read-write "+
		"user=postgres password=%s sslmode=require", l.members[0].port, l.members[1].port, l.members[2].port, adminPassword))
	l.Must(err)
	l.Cleanup(pool.Close)
	return []drivertest.Client{{Name: "pgx", Write: func(ctx context.Context, n int) error {
		_, err := pool.Exec(ctx, "INSERT INTO written VALUES ($1)", n)
		return err
	}}}
}

func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "patronictl switchover", Servers: l.Primaries(l.Context()), Restart: func(leader *drivertest.Server) {
		// patronictl can return before the switchover has begun, and fails during it. With --leader, a repeat cannot move the role twice.
		wait.For(l, "the switchover has begun", func() error {
			printed, _ := exec.Command(l.patroni+"ctl", "-c", filepath.Join(l.Dir, leader.Name, "patroni.yml"), "switchover", l.scope,
				"--leader", leader.Name, "--force").CombinedOutput()
			if _, err := l.node(leader).call(l.Context(), "GET", "/primary", ""); err == nil {
				return fmt.Errorf("%s is still the primary after patronictl has printed:\n%s", leader.Name, printed)
			}
			return nil
		})
	}}
}
