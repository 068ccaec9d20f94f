package controller_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The hook rejects all notifications from the first leader.
func TestAHookIsToldOfAStartThatWasSkippedAlsoByTheNextLeader(t *testing.T) {
	h := newInstallation(t, 2, slow)
	asked, taken, takes := make(chan string, 100), make(chan string, 100), make(chan struct{})
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		select {
		case <-takes:
			taken <- string(body)
		default:
			w.WriteHeader(http.StatusBadGateway)
			asked <- string(body)
		}
	}))
	defer receiver.Close()
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte(receiver.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	var err error
	h.hooks, err = notify.New(notify.Config{Log: hclog.NewNullLogger(), Hooks: []notify.Hook{
		{Name: "chat", Format: notify.FormatSlack, URLFile: file, Clusters: []string{"*"}, On: []record.EventType{record.EventScheduleNotStarted}}}})
	if err != nil {
		t.Fatal(err)
	}
	h.lead()
	defer func() { h.kill() }()
	h.applySchedule(hourly(func(s *record.Schedule) { // the schedule has a single due time, which it misses
		s.Spec.StartWithin, s.CreatedTS, s.Spec.Cron = "1s", record.Now().Add(-time.Hour), ""
		at := record.Now().Add(-30 * time.Minute)
		s.Spec.At = &at
	}))
	h.kill()
	h.lead()
	if body := <-asked; !strings.Contains(body, "schedule s has not started test in cluster c") {
		t.Fatal(body)
	}
	h.kill()
	if untold := h.schedule().Results[0].Untold; !slices.Equal(untold, []string{"chat"}) {
		t.Fatalf("still to be told: %v", untold)
	}
	close(takes)
	h.lead()
	wait.Until(t, "the hook has been told", func() bool { return len(h.schedule().Results[0].Untold) == 0 })
	if len(taken) == 0 {
		t.Error("want the hook to have taken the event; it has taken none")
	}
}
