//go:build outside

package postgresql

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAFileThatHangsKeepsOnlyOneBackend(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, m *member) {
		for file, line := range map[string]string{"postgresql.conf": "include 'pipe'", "pg_hba.conf": "host all @pipe 127.0.0.1/32 reject"} {
			pipe := filepath.Join(m.data, "pipe") // stands in for a mount that hangs
			good, err := os.ReadFile(filepath.Join(m.data, file))
			l.Must(err)
			l.Must(syscall.Mkfifo(pipe, 0o644))
			m.add(file, line)
			const backends = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'replicante' AND state = 'active'"
			var seen statustest.Watcher
			wait.For(t, "a backend hangs", func() error {
				for range 3 {
					seen = m.driver()
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					_, err := seen.Driver.(driver.Predictor).Predict(ctx, restartOf(seen))
					cancel()
					if !errors.Is(err, context.DeadlineExceeded) {
						t.Fatalf("%s: want a timeout; got %v", file, err)
					}
				}
				if m.sql(backends) == "0" {
					return errors.New("none does")
				}
				return nil
			})
			m.awaitSQL(backends, "1")
			seen.Await("is healthy", statustest.Free)

			l.WriteFile(m.Name+"/"+file, string(good))
			writer, err := os.OpenFile(pipe, os.O_WRONLY, 0)
			l.Must(errors.Join(err, os.Remove(pipe)))
			l.Must(writer.Close())
			if report := predict(t, seen); report.NotChecked != "" {
				t.Errorf("%s: want a whole prediction once the file answers; got %+v", file, report)
			}
		}
	})
}
