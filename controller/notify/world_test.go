package notify_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"
	"github.com/hashicorp/go-hclog"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
)

const (
	secret    = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	oldSecret = "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD"
)

// world is an in-memory test setup with a store, a leader's notifier, and the receivers of its hooks.
type world struct {
	t      *testing.T
	dir    string
	store  *storetest.Memory
	hooks  *notify.Hooks
	reads  func(store.Store) store.Store // optionally wraps the store that leaders use
	log    strings.Builder
	logged sync.Mutex

	term     int64
	notifier *notify.Notifier
	writes   store.Store
	stop     context.CancelFunc
	ended    chan error

	receivers sync.Map // by host
	heads     map[string]record.Run
}

func newWorld(t *testing.T, hooks ...notify.Hook) *world {
	w := &world{t: t, dir: t.TempDir(), store: storetest.NewMemory(), heads: map[string]record.Run{}}
	w.hooks = w.with(hooks...)
	return w
}

// with builds a replica's Hooks from the given hooks.
func (w *world) with(hooks ...notify.Hook) *notify.Hooks {
	w.t.Helper()
	for i := range hooks {
		w.complete(&hooks[i])
	}
	made, err := notify.New(notify.Config{Hooks: hooks, URL: "https://core-1",
		Log: hclog.New(&hclog.LoggerOptions{Output: w, Level: hclog.Trace})})
	w.must(err)
	made.Through(w)
	return made
}

// Write appends to the captured log.
func (w *world) Write(text []byte) (int, error) {
	w.logged.Lock()
	defer w.logged.Unlock()
	return w.log.Write(text)
}

// logs is the log so far.
func (w *world) logs() string {
	w.logged.Lock()
	defer w.logged.Unlock()
	return w.log.String()
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// file writes a file and returns its name.
func (w *world) file(name, text string) string {
	w.t.Helper()
	name = filepath.Join(w.dir, name)
	w.must(os.WriteFile(name, []byte(text), 0o600))
	return name
}

// complete fills in a hook's files and filters with defaults.
func (w *world) complete(h *notify.Hook) {
	h.URLFile = w.file(h.Name+".url", "https://"+h.Name+"/services/T0/path-that-is-secret\n")
	if h.Format == "" {
		h.Format = notify.FormatCloudEvents
	}
	switch h.Format {
	case notify.FormatCloudEvents:
		h.SecretFile = w.file(h.Name+".secret", secret+"\n")
	case notify.FormatPagerDuty:
		h.SecretFile = w.file(h.Name+".secret", "R0UT1NGKEY\n")
	}
	if h.On == nil {
		h.On = []record.EventType{record.EventRunFinished, record.EventRunWaiting}
	}
	if h.Clusters == nil {
		h.Clusters = []string{"*"}
	}
}

// lead begins a term.
func (w *world) lead() {
	w.t.Helper()
	term, err := w.store.BeginTerm(w.t.Context(), 0)
	w.must(err)
	w.term = term.Term
	var seen store.Store = w.store
	if w.reads != nil {
		seen = w.reads(seen)
	}
	w.notifier = w.hooks.Lead(seen, term, record.StartClock(), hclog.New(&hclog.LoggerOptions{Output: w, Level: hclog.Trace}))
	w.writes = w.notifier.Store()
	ctx, stop := context.WithCancel(context.Background())
	w.stop, w.ended = stop, make(chan error, 1)
	go func(n *notify.Notifier, ended chan<- error) { ended <- n.Run(ctx) }(w.notifier, w.ended)
}

// kill ends the term abruptly, without finishing work in progress.
func (w *world) kill() {
	w.t.Helper()
	w.stop()
	if err := <-w.ended; err != nil {
		w.t.Errorf("the notifier ended with %v", err)
	}
}

// takeOver kills the leader, and starts a new leader that claims the runs.
func (w *world) takeOver() {
	w.t.Helper()
	w.kill()
	w.lead()
	w.claim()
}

// claim claims all runs for the current leader.
func (w *world) claim() {
	w.t.Helper()
	for id := range w.heads {
		run, _, err := w.writes.Claim(w.t.Context(), w.term, id)
		if errors.Is(err, store.ErrNotFound) {
			delete(w.heads, id)
			continue
		}
		w.must(err)
		if w.heads[id] = run; run.FinishTS != nil {
			w.must(w.writes.StampFinished(w.t.Context(), w.term, id))
		}
	}
}

// start creates a run.
func (w *world) start(id string, changes ...func(*record.Run)) {
	w.t.Helper()
	now := record.Now()
	run := record.Run{ID: id, Cluster: "orders", Playbook: record.PlaybookCopy{Name: "restart", Revision: 3}, State: record.RunRunning, Term: w.term,
		Seq: 1, Rev: 1, CommitID: id + ".1", CreatedTS: now, UpdateTS: now, RequestedBy: "alice", Concurrency: record.Exclusive}
	for _, change := range changes {
		change(&run)
	}
	w.must(w.writes.Create(w.t.Context(), w.term, record.Commit{ID: run.CommitID, Run: run,
		Events: []record.Event{{RunID: id, Seq: 1, TS: now, Type: record.EventRunCreated}}}))
	w.heads[id] = run
}

// commit adds events to a run. The optional callback can modify the commit.
func (w *world) commit(id string, change func(*record.Commit), events ...record.Event) error {
	head := w.heads[id]
	commit := record.Commit{ID: fmt.Sprintf("%s.%d", id, head.Rev+1), After: head.CommitID, Run: head}
	commit.Run.Rev, commit.Run.CommitID = head.Rev+1, commit.ID
	for _, e := range events {
		commit.Run.Seq++
		e.RunID, e.Seq, e.TS = id, commit.Run.Seq, record.Now()
		commit.Events = append(commit.Events, e)
	}
	if change != nil {
		change(&commit)
	}
	err := w.writes.Commit(w.t.Context(), w.term, commit)
	if err == nil {
		w.heads[id] = commit.Run
	}
	return err
}

// waits sets a run's wait reason. An empty reason ends the wait.
func (w *world) waits(id string, reason record.WaitReason) {
	w.t.Helper()
	w.must(w.commit(id, func(c *record.Commit) {
		if c.Run.Waiting = nil; reason != "" {
			c.Run.Waiting = &record.Wait{For: reason, Since: record.Now()}
		}
	}, waiting(reason)))
}

func waiting(reason record.WaitReason) record.Event {
	e := record.Event{Type: record.EventRunWaiting, Data: record.Document{}}
	if reason != "" {
		e.Data["for"], e.Data["message"] = string(reason), "it waits for "+string(reason)
	}
	return e
}

// finish ends a run.
func (w *world) finish(id string, state record.RunState) {
	w.t.Helper()
	now := record.Now()
	w.must(w.commit(id, func(c *record.Commit) {
		c.Run.State, c.Run.EndTS, c.Run.FinishTS, c.Run.Waiting = state, &now, &now, nil
		c.Run.Counts = map[record.NodeState]int{record.NodeDone: 2, record.NodeFailed: 1}
	}, record.Event{Type: record.EventRunFinished, Data: record.Document{"state": string(state), "message": "1 node <failed> & *so* on"}}))
	w.must(w.writes.StampFinished(w.t.Context(), w.term, id))
}

// delivery returns the stored delivery for a run and a hook, or nil.
func (w *world) delivery(id, hook string) *record.Delivery {
	w.t.Helper()
	found, err := w.store.Delivery(w.t.Context(), id, hook)
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	w.must(err)
	return &found
}

// request is a request that a receiver has recorded.
type request struct {
	*http.Request
	body []byte
}

// answer produces a receiver's response. An error simulates no response.
type answer func(*http.Request, []byte) (status int, header http.Header, body string, err error)

// receiver records the requests that it accepts.
type receiver struct {
	mu     sync.Mutex
	answer answer
	taken  []request
	tries  int
}

// at returns the receiver of a hook.
func (w *world) at(hook string) *receiver {
	found, _ := w.receivers.LoadOrStore(hook, &receiver{})
	return found.(*receiver)
}

// RoundTrip passes a request to its receiver.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return w.at(r.URL.Host).take(r, body)
}

func (r *receiver) take(call *http.Request, body []byte) (*http.Response, error) {
	r.mu.Lock()
	r.tries++
	answer := r.answer
	r.mu.Unlock()
	status, header, text := 200, http.Header{}, "ok"
	if answer != nil {
		var err error
		if status, header, text, err = answer(call, body); err != nil {
			return nil, err
		}
	}
	if status/100 == 2 {
		r.mu.Lock()
		r.taken = append(r.taken, request{call, body})
		r.mu.Unlock()
	}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(text)), Request: call}, nil
}

// answers sets how the receiver responds. With nil, it accepts everything.
func (r *receiver) answers(with answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = with
}

func (r *receiver) requests() []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.taken)
}

func (r *receiver) tried() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tries
}

// away simulates an unreachable receiver.
func away(*http.Request, []byte) (int, http.Header, string, error) {
	return 0, nil, "", errors.New("connection refused")
}

func answering(status int, header http.Header, body string) answer {
	return func(*http.Request, []byte) (int, http.Header, string, error) { return status, header, body, nil }
}

// events decodes a receiver's requests with the official SDKs, and returns them by run as "seq type". It drops consecutive duplicates.
func (w *world) events(hook string) map[string][]string {
	w.t.Helper()
	verifier, err := standardwebhooks.NewWebhook(secret)
	w.must(err)
	found := map[string][]string{}
	for _, r := range w.at(hook).requests() {
		w.must(verifier.VerifyIgnoringTimestamp(r.body, r.Header))
		event := cloudevents.NewEvent()
		w.must(json.Unmarshal(r.body, &event))
		w.must(event.Validate())
		var data struct {
			Event record.Event `json:"event"`
			Run   record.Run   `json:"run"`
		}
		w.must(event.DataAs(&data))
		if event.ID() != r.Header.Get("webhook-id") || data.Run.ID != data.Event.RunID || event.Type() != "io.replicante."+string(data.Event.Type) ||
			!event.Time().Equal(data.Event.TS) || event.Extensions()["sequence"] != fmt.Sprintf("%012d", data.Event.Seq) {
			w.t.Errorf("the event %s does not fit to its data %+v", event, data)
		}
		line := fmt.Sprint(data.Event.Seq, " ", data.Event.Type)
		if before := found[data.Run.ID]; len(before) == 0 || before[len(before)-1] != line {
			found[data.Run.ID] = append(before, line)
		}
	}
	return found
}

func settle(d time.Duration) { time.Sleep(d) } // fake time, inside a synctest bubble
