//go:build outside

package mongodb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// refusedByServer appears in the error message of every command that lab.refuse makes fail.
const refusedByServer = "failCommand"

// commandFailed is the error code of a refused command.
const commandFailed = 125

// refuse makes a server reject one of the driver's commands until lift() is called. The argument "obeyed" is the number of calls
// that succeed before the first rejection.
func (l *lab) refuse(s *drivertest.Server, command string, obeyed int) (lift func()) {
	l.do(s, &root, "configureFailPoint", "failCommand", bson.M{"mode": bson.M{"skip": obeyed},
		"data": bson.M{"failCommands": bson.A{command}, "errorCode": commandFailed, "appName": "repliagent"}})
	return func() { l.failPoint(s, "failCommand", "off") }
}

func (l *lab) awaitPrimary(s *drivertest.Server) {
	l.Helper()
	wait.Until(l, s.Name+" is the only primary", func() bool {
		now := l.Primaries(l.Context())
		return len(now) == 1 && now[0] == s
	})
}

func TestAStepDownOrAFreezeThatFailsIsReported(t *testing.T) {
	t.Parallel()
	l, ctx := replicated(drivertest.NewLab(t), bson.M{"priority": 2}, nil, arbiter), t.Context()
	s, other := l.Servers[0], l.Servers[1]
	d := l.open(s)
	l.await(d, "it leads", leading)

	t.Log("the user lacks the right to step down")
	right := privilege("replSetStateChange")
	l.do(s, &root, "revokePrivilegesFromRole", "replicante", right)
	notes := statustest.Notes{}
	statustest.Fails(t, d.HandOver(ctx, notes), "replSetStepDown", "not authorized")
	l.Must(d.Finish(ctx, notes))
	l.Must(l.Write(ctx, 1))
	l.do(s, &root, "grantPrivilegesToRole", "replicante", right)

	t.Log("somebody has frozen the only successor")
	l.do(other, &root, "replSetFreeze", 600, nil)
	l.await(d, "it leads", leading)
	time.Sleep(2 * time.Second) // wait for a heartbeat to tell the primary about the freeze; no command shows when that has happened
	statustest.Fails(t, d.HandOver(ctx, notes), "replSetStepDown", "No electable secondaries")
	l.Must(l.Write(ctx, 2))

	t.Log("it has lost its role, and nobody has got it")
	l.do(s, &root, "replSetStepDown", 600, bson.M{"force": true, "secondaryCatchUpPeriodSecs": 0})
	soon, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	statustest.Fails(t, d.HandOver(soon, notes), "no other member has taken over")
	lift := l.refuse(s, "replSetFreeze", 0)
	statustest.Fails(t, d.Finish(ctx, notes), "unfreeze the member", refusedByServer)
	lift()
	l.Must(d.Finish(ctx, notes))
	l.awaitPrimary(s)
	l.do(other, &root, "replSetFreeze", 0, nil)
	l.await(d, "it leads", leading)
	l.Must(d.HandOver(ctx, statustest.Notes{}))
	l.awaitPrimary(other)

	t.Log("the freeze before the stop is refused")
	lift = l.refuse(s, "replSetFreeze", 0)
	notes = statustest.Notes{}
	statustest.Fails(t, d.Prepare(ctx, notes), "replSetFreeze", refusedByServer)
	l.Must(d.Finish(ctx, notes)) // nothing is frozen
	lift()
	l.Must(d.Prepare(ctx, notes))
	l.Must(d.Finish(ctx, notes))
	l.awaitPrimary(s)
}

// The set has a long election timeout, because MongoDB's priority takeover would otherwise end these cases early.
func TestAReturnOfTheRoleThatFailsIsReported(t *testing.T) {
	t.Parallel()
	l, ctx := replicated(drivertest.NewLab(t), bson.M{"priority": 2}, nil, nil), t.Context()
	s := l.Servers[0]
	d := l.open(s)
	l.await(d, "it leads", leading)
	var current struct{ Config bson.M }
	l.Must(bson.Unmarshal(l.do(s, &root, "replSetGetConfig", 1, nil), &current))
	current.Config["version"], current.Config["settings"] = 100, bson.M{"electionTimeoutMillis": 600_000, "heartbeatIntervalMillis": 500}
	l.do(s, &root, "replSetReconfig", current.Config, nil)

	// restarted makes mongo-2 the primary, and returns the notes that mongo-1 has after its restart.
	primary, rival := l.Servers[1], l.Servers[2]
	restarted := func() statustest.Notes {
		for _, member := range l.Servers {
			_, _ = l.try(member, &root, 5*time.Second, bson.D{{Key: "replSetFreeze", Value: 0}}) // a primary refuses this command
			l.Must(d.(*mongodb).loggedIn.Get(l.address(member)).run(ctx, nil, "ping", 1))        // log in now, because a freeze times out after a second
		}
		l.do(primary, &root, "replSetStepUp", 1, nil)
		l.awaitPrimary(primary)
		l.await(d, "it follows", func(f driver.Facts) bool { return free(f) && f.Role == roleSecondary })
		return statustest.Notes{noteStopping: "an earlier start"}
	}
	finishSays := func(notes statustest.Notes, texts ...string) {
		t.Helper()
		wait.For(t, "the role is asked for", func() error {
			if err := d.Finish(ctx, notes); notes[noteHandedBack] == "" {
				return fmt.Errorf("the driver says %v", err)
			}
			return nil
		})
		statustest.Fails(t, d.Finish(ctx, notes), texts...) // a later call must still report the failure
	}

	t.Log("the primary refuses to step down, until the driver gives up")
	notes := restarted()
	lift := l.refuse(primary, "replSetStepDown", 0)
	finishSays(notes, "replSetStepDown on "+l.address(primary), refusedByServer)
	l.Must(l.Write(ctx, 1))
	notes[noteReturnBy] = time.Now().Add(-time.Second).Format(time.RFC3339)
	l.Must(d.Finish(ctx, notes))
	notes.Warned(t, "has not become the primary again", refusedByServer)
	lift()

	for _, refused := range []struct {
		what   string
		obeyed int
	}{{"freeze", 0}, {"thaw", 1}} {
		t.Log("a rival refuses its", refused.what)
		notes = restarted()
		lift = l.refuse(rival, "replSetFreeze", refused.obeyed)
		wait.For(t, "the start is finished", func() error { return d.Finish(ctx, notes) })
		l.awaitPrimary(s)
		notes.Warned(t, refused.what+" "+l.address(rival), refusedByServer)
		lift()
	}

	t.Log("the member refuses to call an election")
	notes = restarted()
	// The primary also sends this command when it steps down, so refuse it from everybody.
	l.do(s, &root, "configureFailPoint", "failCommand", bson.M{"mode": "alwaysOn",
		"data": bson.M{"failCommands": bson.A{"replSetStepUp"}, "errorCode": commandFailed, "failInternalCommands": true}})
	finishSays(notes, "replSetStepUp", refusedByServer)
	l.failPoint(s, "failCommand", "off")
	if !strings.Contains(primary.Log(), "Handing off election") {
		t.Fatal("want the primary to have stepped down")
	}
	for _, member := range l.Servers[1:] {
		l.do(member, &root, "replSetStepUp", 1, nil) // proves that the member is no longer frozen
	}

	notes = restarted()
	wait.For(t, "the start is finished", func() error { return d.Finish(ctx, notes) })
	l.awaitPrimary(s)
	notes.Warned(t)
}

func TestAHandOverRefusesOnlyWorkThatTheAgentHasNotSeen(t *testing.T) {
	t.Parallel()
	l := startForDumps(drivertest.NewLab(t)).(directLab)
	d, notes := l.open(l.Servers[0]), statustest.Notes{}
	l.await(d, "it leads", leading)
	finish := l.dump(l.Servers[0])
	if err := d.HandOver(t.Context(), notes); !errors.As(err, new(*driver.NotBegunError)) || !strings.Contains(err.Error(), "mongodump") {
		t.Fatalf("want the hand-over to wait for the dump; got %v", err)
	}
	l.await(d, "it reports the dump", func(f driver.Facts) bool { return f.OtherWork() != nil })
	l.do(l.Servers[0], &root, "configureFailPoint", "failCommand", bson.M{"mode": bson.M{"times": 1},
		"data": bson.M{"failCommands": bson.A{"aggregate"}, "blockConnection": true, "blockTimeMS": 4000, "appName": "repliagent"}})
	if f, err := l.status(d); err != nil || f.OtherWork() == nil {
		t.Fatalf("want the dump still reported after a timeout; got %+v, %v", f, err)
	}
	l.Must(d.HandOver(t.Context(), notes))
	_ = finish() // the override accepts that the dump may break
}
