//go:build soak

package mongo_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestALargeCopySurvivesKillsInBoundedMemory(t *testing.T) {
	const runs, nodes, maxMiB = 1000, 100, 200
	program, path := filepath.Join(testenv.Programs(t), "replicore"), populatedFile(t)
	withFile(t, path, func(s store.Store) {
		for i := range runs {
			id := fmt.Sprint("run-", i)
			commit := record.Commit{ID: id, Run: record.Run{ID: id, Rev: 1, Seq: nodes}}
			event := storetest.Filled[record.Event]()
			for n := range nodes {
				event.RunID, event.Seq = id, int64(n+1)
				commit.Nodes, commit.Events = append(commit.Nodes, record.RunNode{RunID: id, Node: fmt.Sprint("db-", n)}), append(commit.Events, event)
			}
			must(t, s.Create(t.Context(), 1, commit))
		}
	})
	target, db := emptyTarget(t, store.Config{})
	for life := 20 * time.Millisecond; ; life *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), life) // ends the process with SIGKILL
		defer cancel()
		command := exec.CommandContext(ctx, program, "store", "copy", "--from", path, "--store-url", testenv.Mongo(t), "--store-database", db.Name())
		begun := time.Now()
		printed, err := command.CombinedOutput()
		if err == nil {
			used := command.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10
			t.Logf("the copy took %s and %d MiB", time.Since(begun), used)
			if used > maxMiB {
				t.Errorf("want at most %d MiB", maxMiB)
			}
			break
		}
		if ctx.Err() == nil {
			t.Fatalf("%v\n%s", err, printed)
		}
		withFile(t, path, func(s store.Store) {
			if target.Ping(t.Context()) == nil && s.Ping(t.Context()) == nil {
				t.Fatalf("want at most one usable store after a kill at %s; got both", life)
			}
		})
	}
	for _, name := range []string{"playbook_run_agents", "playbook_run_events"} {
		if count, err := db.Collection(name).CountDocuments(t.Context(), bson.M{"run_id": bson.M{"$regex": "^run-"}}); err != nil || count != runs*nodes {
			t.Errorf("want %d records in %s; got %d, %v", runs*nodes, name, count, err)
		}
	}
}
