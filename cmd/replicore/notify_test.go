//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// told are the events that the hook of the test is for.
var told = []string{"run.created", "run.started", "stage.started", "batch.started", "batch.finished", "stage.finished", "run.finished"}

// TestAHookIsToldOfEveryEventThoughItIsAwayAndLeadersAreKilled runs the real programs. The receiver refuses everything while a run goes to its
// end and leaders are killed; then it takes what comes.
func TestAHookIsToldOfEveryEventThoughItIsAwayAndLeadersAreKilled(t *testing.T) {
	dir := t.TempDir()
	testenv.Build(t, dir, "replicore", "repliagent")
	etcd, err := embedded.Start(t.Context(), filepath.Join(dir, "etcd"), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(etcd.Close)

	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	refused, taken, takes := 0, []string{}, false
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if !takes {
			refused++
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		body, err := io.ReadAll(r.Body)
		event := cloudevents.NewEvent()
		if err == nil {
			err = verifier.Verify(body, r.Header)
		}
		if err == nil {
			err = json.Unmarshal(body, &event)
		}
		if err == nil {
			err = event.Validate()
		}
		if err != nil {
			t.Errorf("the event is not valid: %v: %s", err, body)
		}
		if len(taken) == 0 || taken[len(taken)-1] != event.ID() { // the last one may come again
			taken = append(taken, event.ID())
		}
	}))
	defer receiver.Close()
	for name, text := range map[string]string{"hook.url": receiver.URL, "hook.secret": secret} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	program(t, dir, "repliagent", fmt.Sprintf(`
node: {id: n, cluster: c}
api: {listen: %s}
etcd: {endpoints: [%s], lease_ttl: 5s}
data_dir: %s
actions: {append: {command: [/bin/true]}}
probe: {command: [/bin/echo, '{"status": "HEALTHY"}'], interval: 1s}
`, freeAddress(t), etcd.Endpoint, filepath.Join(dir, "n")), "agent")
	listen := freeAddress(t)
	on, _ := json.Marshal(told)
	core := func() *exec.Cmd {
		return program(t, dir, "replicore", fmt.Sprintf(`
name: core-1
api: {listen: %s}
etcd: {endpoints: [%s], lease_ttl: 2s}
store: {url: "sqlite://%s/core.db"}
notify: [{name: hook, url_file: %s/hook.url, secret_file: %s/hook.secret, on: %s}]
`, listen, etcd.Endpoint, dir, dir, dir, on), "core", "server")
	}
	running := core()
	api, err := client.New(client.Config{Servers: []string{"http://" + listen}, Patience: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the control plane knows the node", func() bool {
		nodes, err := api.Nodes(t.Context(), "c")
		return err == nil && len(nodes) == 1
	})
	if _, err := api.Apply(t.Context(), []client.File{{Name: "append.yaml", Data: []byte(appendPlaybook(1, 2))}}); err != nil {
		t.Fatal(err)
	}
	run, err := api.Start(t.Context(), record.RunRequest{Playbook: "append", Cluster: "c"})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		mu.Lock()
		before := refused
		mu.Unlock()
		await(t, "this leader tries", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return refused > before
		})
		_ = running.Process.Kill()
		_ = running.Wait()
		running = core()
	}
	await(t, "the run ends", func() bool {
		run, err = api.Run(t.Context(), run.ID)
		return err == nil && run.State == record.RunDone
	})
	mu.Lock()
	takes = true
	mu.Unlock()
	await(t, "the hook was told of everything", func() bool {
		left, err := api.Notifications(t.Context(), "hook")
		return err == nil && len(left) == 0
	})
	events, err := api.Events(t.Context(), run.ID, 0)
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, e := range events {
		if slices.Contains(told, string(e.Type)) {
			want = append(want, fmt.Sprintf("%s-%d", run.ID, e.Seq))
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if len(want) < len(told) || !slices.Equal(want, taken) {
		t.Errorf("arrived is %v, and not %v", taken, want)
	}
}
