package holder_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/holder"
	"github.com/replicante-io/playbooks/record"
)

func TestAHolderWarnsOnceOfAHoldThatCannotBeReplacedAndKeepsAsking(t *testing.T) {
	var replacements atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("granted") {
			replacements.Add(1)
		}
		w.Header().Set("Connection", "close") // an idle connection would stop the clock of synctest
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"status": 404, "title": "Not Found", "detail": "no such hold"}`)
	}))
	defer server.Close()

	synctest.Test(t, func(t *testing.T) {
		api, err := client.New(client.Config{Servers: []string{server.URL}, Direct: true})
		if err != nil {
			t.Fatal(err)
		}
		var said []string
		h := holder.Holder{Client: api, Cluster: "cache", Node: "r1", Say: func(format string, args ...any) {
			said = append(said, fmt.Sprintf(format, args...))
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		h.KeepAlive(ctx, "lost")

		const cure = "replictl node hold r1 -c cache"
		if len(said) != 1 || !strings.Contains(said[0], cure) {
			t.Errorf("want one warning with %q; got %q", cure, said)
		}
		if n := replacements.Load(); n < 2 {
			t.Errorf("want the holder to keep asking for a replacement; got %d requests", n)
		}
	})
}

func TestTheReportOfAHeldCommandIsRepeatedUnlessItIsRefused(t *testing.T) {
	const outage, commandLasts = 30 * time.Second, time.Minute
	for name, c := range map[string]struct {
		first, later int // the server's status during the outage, and after it
		ends         time.Duration
	}{
		"the control plane recovers":   {http.StatusServiceUnavailable, http.StatusOK, outage},
		"the control plane stays down": {http.StatusServiceUnavailable, http.StatusServiceUnavailable, commandLasts},
		"the hold has ended":           {http.StatusNotFound, http.StatusOK, 0},
	} {
		var status atomic.Int64
		status.Store(int64(c.first))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if got := r.URL.Query().Get("pid"); got != "4711" {
				t.Errorf("%s: want the process 4711; got %q", name, got)
			}
			w.Header().Set("Connection", "close") // an idle connection would stop the clock of synctest
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(int(status.Load()))
			fmt.Fprint(w, `{"run_id": "run", "state": "RUNNING"}`)
		}))
		synctest.Test(t, func(t *testing.T) {
			api, err := client.New(client.Config{Servers: []string{server.URL}, Direct: true})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), commandLasts)
			defer cancel()
			defer time.AfterFunc(outage, func() { status.Store(int64(c.later)) }).Stop()
			begun := time.Now()
			(&holder.Holder{Client: api, Cluster: "cache", Node: "r1"}).NoteCommand(ctx, "run", 4711)
			if took := time.Since(begun); took < c.ends || took > c.ends+10*time.Second {
				t.Errorf("%s: want the attempts to end after %s; got %s", name, c.ends, took)
			}
		})
		server.Close()
	}
}

func TestARequestThatHasLostItsHoldDoesNotWorkUnderAnotherOfItsUser(t *testing.T) {
	for name, want := range map[string]error{"": holder.ErrBusy, "job": nil} {
		answers := []string{`"run_id": "own", "state": "RUNNING", "hold": {"state": "WAITING"}`,
			`"run_id": "own", "state": "CANCELLED", "hold": {"state": "WAITING"}, "error": {"code": "hold_withdrawn", "data": {"why": "silent"}}`,
			`"run_id": "other", "state": "RUNNING", "hold": {"state": "GRANTED"}`}
		var asked atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, "{%s}", answers[min(asked.Add(1)-1, 2)])
		}))
		defer server.Close()
		api, err := client.New(client.Config{Servers: []string{server.URL}, Direct: true})
		if err != nil {
			t.Fatal(err)
		}
		h := holder.Holder{Client: api, Cluster: "cache", Node: "r1", Name: name, Say: t.Logf}
		if _, err := h.Acquire(t.Context(), record.HoldRequest{}, 0, false, func(record.HoldStatus) error { return nil }); !errors.Is(err, want) {
			t.Errorf("holder %q: want %v; got %v", name, want, err)
		}
	}
}
