//go:build outside

package mongodb

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	client := l.connect(options.Client().SetHosts([]string{l.address(s)}).SetDirect(true).SetAuth(root))
	defer disconnect(client)
	return (&lab{set: client}).Written(ctx)
}

func (l *lab) withOptionalRights() *lab {
	l.do(l.Servers[0], &root, "grantPrivilegesToRole", "replicante",
		bson.M{"writeConcern": bson.M{"w": 2},
			"privileges": bson.A{bson.M{"resource": bson.M{"cluster": true}, "actions": bson.A{"getParameter", "serverStatus", "listDatabases"}}}})
	return l
}

func TestARestartOfMongoDBHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	edited := drivertest.EditedFile(func(l *drivertest.Lab) drivertest.Copies { return replicated(l, nil, nil, nil) },
		".conf", "operationProfiling: {slowOpThresholdMs: 250}", "operationProfiling.slowOpThresholdMs")
	edited.Changes = map[string]string{"operationProfiling.slowOpThresholdMs": "250"}
	drivertest.RunDrifts(t, edited, drivertest.Drift{Name: "untouched", Then: drivertest.AllCompared,
		Start: func(l *drivertest.Lab) drivertest.Copies { return replicated(l, nil, nil, nil).withOptionalRights() }})
}

// restartAndReview restarts a server, and compares the first snapshot that succeeds with the snapshot before the stop.
func (l *lab) restartAndReview(s *drivertest.Server, wipe bool) record.StartReport {
	m := l.open(s).(*mongodb)
	wait.Until(l, s.Name+" serves", func() bool {
		own, err := m.hello(l.Context(), l.address(s))
		return err == nil && own.serves()
	})
	snapshot := func() (taken driver.Snapshot) {
		wait.For(l, "a snapshot of "+s.Name, func() (err error) {
			taken, err = m.Snapshot(l.Context())
			return err
		})
		return taken
	}
	before := snapshot()
	l.Must(s.Stop())
	if at := slices.Index(s.Command, "--dbpath") + 1; wipe {
		s.Command[at] = filepath.Join(s.Command[at], "empty")
		l.Must(os.Mkdir(s.Command[at], 0o700))
	}
	l.Must(s.Start())
	after := snapshot()
	return record.StartReport{Changes: after.ChangesSince(&before), Harms: m.Review(before, after), NotChecked: after.NotChecked}
}

func TestSnapshotsShowAsMuchAsTheRightsAllow(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, bson.M{"priority": 0}, arbiter)
	secondary := l.Servers[1]
	if got := l.restartAndReview(l.Servers[2], false); got.Changes != nil || got.Harms != nil || strings.Contains(got.NotChecked, "getCmdLineOpts") {
		t.Errorf("want the arbiter unchanged; got %+v", got)
	}
	if got := l.restartAndReview(secondary, false); got.Changes != nil || got.Harms != nil || !strings.Contains(got.NotChecked, "getParameter and serverStatus") {
		t.Errorf("want only the optional rights named; got %+v", got)
	}
	l.withOptionalRights().do(secondary, &root, "setParameter", 1, bson.M{"cursorTimeoutMillis": 5000})
	want := []record.SettingChange{{Name: "cursorTimeoutMillis", Before: "5000", After: "600000"}}
	if got := l.restartAndReview(secondary, false); !slices.Equal(got.Changes, want) || got.Harms != nil || got.NotChecked != "" {
		t.Errorf("want only %+v; got %+v", want, got)
	}
	if got := l.restartAndReview(secondary, true); len(got.Harms) != 1 {
		t.Errorf("want the empty start reported; got %+v", got)
	}
}
