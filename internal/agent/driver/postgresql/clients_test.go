//go:build outside

package postgresql

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func (l *lab) Clients() []drivertest.Client {
	pool, err := pgxpool.New(context.Background(), conninfoOf(l.members[0].address))
	l.Must(err)
	l.Cleanup(pool.Close)
	return []drivertest.Client{{Name: "pgx", Write: func(ctx context.Context, n int) error {
		_, err := pool.Exec(ctx, "INSERT INTO public.written VALUES ($1)", n)
		return err
	}}}
}

func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "a plain restart", Servers: l.Primaries(l.Context()), Restart: l.Restart}
}
