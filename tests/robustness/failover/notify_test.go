//go:build integration

package failover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const busSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// bus is a webhook receiver for signed events. It refuses connections until listen is called.
type bus struct {
	address  string
	verifier *standardwebhooks.Webhook

	mu       sync.Mutex
	requests int
	last     map[string]int64 // sequence number of the last received event, by run
	problems []string
}

func newBus(t *testing.T) *bus {
	t.Helper()
	port, err := cluster.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	b := &bus{address: fmt.Sprintf("127.0.0.1:%d", port), last: map[string]int64{}}
	if b.verifier, err = standardwebhooks.NewWebhook(busSecret); err != nil {
		t.Fatal(err)
	}
	return b
}

// hook returns the replica configuration that sends all events to the bus.
func (b *bus) hook(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"url": "http://" + b.address + "/events", "secret": busSecret} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	types, err := json.Marshal(record.EventTypes)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("notify: [{name: bus, url_file: %q, secret_file: %q, on: %s}]", filepath.Join(dir, "url"), filepath.Join(dir, "secret"), types)
}

// listen makes the bus accept events until the test ends.
func (b *bus) listen(t *testing.T) {
	t.Helper()
	listener, err := net.Listen("tcp", b.address)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: b, ReadHeaderTimeout: time.Minute}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(listener) // returns when the server is closed
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-served
	})
}

// ServeHTTP receives an event. It sometimes drops the response on purpose.
func (b *bus) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // the sender was killed, so the event does not count as received
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	var event struct {
		ID   string
		Data struct{ Event record.Event }
	}
	if err := b.verifier.Verify(body, r.Header); err != nil {
		b.problems = append(b.problems, fmt.Sprintf("request %d: %v", b.requests, err))
	}
	if err := json.Unmarshal(body, &event); err != nil || event.ID == "" || event.ID != r.Header.Get("webhook-id") {
		b.problems = append(b.problems, fmt.Sprintf("request %d: the event %q has the id %q: %v", b.requests, event.ID, r.Header.Get("webhook-id"), err))
	}
	standard := cloudevents.NewEvent()
	if err := errors.Join(json.Unmarshal(body, &standard), standard.Validate()); err != nil {
		b.problems = append(b.problems, fmt.Sprintf("request %d is no CloudEvent: %v", b.requests, err))
	}
	e := event.Data.Event
	switch last := b.last[e.RunID]; {
	case e.Seq == last+1:
		b.last[e.RunID] = e.Seq
	case e.Seq > last:
		b.problems = append(b.problems, fmt.Sprintf("run %s: event %d arrived after event %d", e.RunID, e.Seq, last))
	}
	if b.requests%10 == 0 {
		panic(http.ErrAbortHandler)
	}
}

// arrived returns the number of received events across all runs.
func (b *bus) arrived() (events int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, last := range b.last {
		events += last
	}
	return events
}

func TestAReceiverThatIsAwayGetsEveryEvent(t *testing.T) {
	t.Parallel()
	t.Run("MongoDB", func(t *testing.T) { receiverIsAway(t, cluster.Config{Replicas: 3, LeaseTTL: 10 * time.Second}, away) })
	t.Run("SQLite", func(t *testing.T) { receiverIsAway(t, cluster.Config{Store: testenv.SQLite}, time.Second) })
}

// receiverIsAway kills the leader three times while the webhook receiver is down, and once more while the leader sends the backlog.
func receiverIsAway(t *testing.T, config cluster.Config, away time.Duration) {
	t.Parallel()
	receiver := newBus(t)
	config.Agents, config.ReplicaYAML = 3, receiver.hook(t)
	in := start(t, config)
	const kills, runsBetween = 3, 10
	var runs []string
	for range kills {
		for range runsBetween {
			runs = append(runs, in.startRun("wide", 100*time.Millisecond).ID)
			time.Sleep(away / (kills * runsBetween))
		}
		in.killLeader()
	}
	var stored int64
	for _, id := range runs {
		stored += in.awaitDone(id).Seq
	}
	waiting, err := in.Client.Notifications(t.Context(), "bus")
	in.Must(err)
	if len(waiting) != len(runs) || waiting[0].Reason == "" {
		t.Errorf("of %d runs, %d are listed as waiting for the receiver: %+v", len(runs), len(waiting), waiting)
	}

	receiver.listen(t)
	back := time.Now()
	runs = append(runs, in.startRun("wide", 100*time.Millisecond).ID) // delivering this run's events reveals that the receiver is back
	wait.Within(2*time.Minute).Until(in.T, "half of the events have arrived", func() bool { return receiver.arrived() > stored/2 })
	in.killLeader()
	wait.Within(2*time.Minute).Until(in.T, "nothing waits for the receiver", func() bool {
		if in.Run(runs[len(runs)-1]).FinishTS == nil {
			return false
		}
		waiting, err = in.Client.Notifications(t.Context(), "bus")
		return err == nil && len(waiting) == 0
	})
	receiver.mu.Lock()
	defer receiver.mu.Unlock()
	t.Logf("all events of %d runs arrived, in %d requests, within %s", len(runs), receiver.requests, time.Since(back).Round(time.Millisecond))
	for _, id := range runs {
		if run := in.Run(id); receiver.last[id] != run.Seq {
			t.Errorf("of run %s, %d events arrived, and it has %d", id, receiver.last[id], run.Seq)
		}
	}
	for _, problem := range receiver.problems {
		t.Error(problem)
	}
}
