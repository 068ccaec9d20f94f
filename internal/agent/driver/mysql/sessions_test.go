//go:build outside

package mysql

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAQueryThatHangsKeepsOnlyTwoThreads(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), mariaDB(t), true, "")
	n := l.nodes[0]
	n.do("GRANT SELECT ON shop.* TO replicante; INSERT INTO shop.written VALUES (1)")
	release := n.hold("BEGIN; DELETE FROM shop.written") // a thread that waits for a row does not notice that its client is gone
	w := n.watch()
	own, err := w.Driver.(*mysql).read(t.Context(), n.address())
	l.Must(err)
	const hanging = "SET STATEMENT innodb_lock_wait_timeout = 1000 FOR SELECT n FROM shop.written LOCK IN SHARE MODE"
	threads := 0
	wait.Until(t, "two threads hang", func() bool {
		for range 4 {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			err := own.exec(ctx, hanging)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("want a timeout; got %v", err)
			}
		}
		l.Must(n.root.QueryRowContext(t.Context(), "SELECT count(*) FROM information_schema.processlist WHERE user = 'replicante' AND command = 'Query'").Scan(&threads))
		return threads >= 2
	})
	if threads > 2 {
		t.Errorf("want two threads of the driver; got %d", threads)
	}
	w.sees(healthy)
	release()
	l.Must(own.exec(t.Context(), hanging))
}
