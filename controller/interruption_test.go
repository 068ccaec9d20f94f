package controller_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// memoryNote is a controller.NoteStore in memory.
type memoryNote struct {
	mu   sync.Mutex
	note []byte
}

func (n *memoryNote) Read(context.Context) ([]byte, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.note, nil
}

func (n *memoryNote) Write(_ context.Context, note []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.note = note
	return nil
}

const minutes = "  stages: [{name: a, health: none, steps: [{name: a, action: x/a, args: {delay: 1m}}]}]\n"

func TestOpenRunsPauseOnceIfTheStoreLacksTheLastCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 3, minutes)
		h.lastCommit = &memoryNote{}
		h.lead()
		defer func() { h.kill() }()
		first := h.start(record.Request{}, record.RunRequest{}).ID
		h.await(first, record.RunRunning)
		h.kill()
		h.lead() // a takeover alone must not count as a restore
		time.Sleep(90 * time.Second)
		h.await(first, record.RunRunning)
		later := h.start(record.Request{}, record.RunRequest{}).ID
		time.Sleep(time.Second)
		h.kill()
		h.memory.Delete(later) // simulate restoring a backup that is older than this run

		h.lead()
		if run := h.await(first, record.RunPaused); run.Error.Code != record.CodeRestored {
			t.Fatalf("want the run paused because of the restore; got %+v", run.Error)
		}
		if _, err := h.current.Command(t.Context(), record.Request{}, first, record.Command{Verb: record.VerbResume}); err != nil {
			t.Fatal(err)
		}
		h.kill()
		h.lead()
		h.await(first, record.RunDone)
		h.onceEach()
	})
}

// silentNote is a controller.NoteStore whose writes never succeed.
type silentNote struct{ memoryNote }

func (*silentNote) Write(ctx context.Context, _ []byte) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestANoteStoreThatHangsDoesNotProlongATerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, minutes)
		h.lastCommit = &silentNote{}
		h.lead()
		h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunRunning)
		begun := time.Now()
		if h.kill(); time.Since(begun) > 500*time.Millisecond {
			t.Errorf("want the term to end at once; it took %s", time.Since(begun))
		}
	})
}

func TestAStoreThatHangsFailsNoHealthCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  stages: [{name: a, health: {timeout: 30s, settle: 20s}, steps: [{name: a, action: x/a, args: {delay: 10s}}]}]\n")
		h.lead()
		defer func() { h.kill() }()
		id := h.start(record.Request{}, record.RunRequest{}).ID
		time.Sleep(5 * time.Second)
		back := time.Now().Add(55 * time.Second)
		h.memory.Intercept(func(_ string, do func() error) error {
			time.Sleep(time.Until(back))
			return do()
		})
		if run := h.await(id, record.RunDone); run.EndTS.Sub(back) < 19*time.Second {
			t.Errorf("want the node watched for its settle time after the outage; the run ended after %s", run.EndTS.Sub(back))
		}
	})
}
