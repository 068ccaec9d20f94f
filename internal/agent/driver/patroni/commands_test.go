package patroni

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
)

// RoundTrip answers a driver's queries from the recording.
func (r *recording) RoundTrip(request *http.Request) (*http.Response, error) {
	answer := map[string]any{"/patroni": r.Own, "/cluster": r.Cluster, "/config": r.Settings}[request.URL.Path]
	for _, m := range r.Cluster.Members {
		if m.URL == request.URL.String() {
			answer = r.Statuses[m.Name]
		}
	}
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(answer)
	return w.Result(), err
}

func TestAfterASwitchoverOnlyAFormerLeaderThatDoesNotStreamMayRestart(t *testing.T) {
	for _, row := range []struct {
		name     string
		change   func(*recording)
		harmless bool
		want     string
	}{
		{"it does not stream", func(r *recording) { r.Statuses["pg-1"].Streams = nil }, true, "pg-2 does not stream"},
		{"there is no leader", loseLeaderLock, false, "leader"},
		{"it is still starting", func(r *recording) { r.Own.State = "starting" }, false, "starting"},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := recorded.Load[*recording](t, "replica")
			row.change(r)
			p := &patroni{api: &api{own: "http://own", client: &http.Client{Transport: r}}}
			err := p.Finish(t.Context(), statustest.Notes{noteAsked: time.Now().Format(time.RFC3339)})
			statustest.Fails(t, err, row.want)
			if driver.IsHarmless(err) != row.harmless {
				t.Errorf("want harmless to be %t; got %v", row.harmless, err)
			}
		})
	}
}

func TestPatroniChoosesTheSuccessorOnlyIfEachChoiceHasPassedTheChecks(t *testing.T) {
	a, b, behind := &member{Name: "a"}, &member{Name: "b"}, &member{Name: "behind"}
	preferred := &member{Name: "preferred", Tags: map[string]any{"failover_priority": 2}}
	barred := &member{Name: "barred", Tags: map[string]any{"nofailover": true}}
	for _, row := range []struct {
		name               string
		mode               any
		successors, others []*member
		want               string
	}{
		{"all are ready", "quorum", []*member{a, b}, nil, ""},
		{"the rest cannot be promoted", "quorum", []*member{a, b}, []*member{barred}, ""},
		{"one is not ready", "quorum", []*member{a, b}, []*member{behind}, "a"},
		{"the run wants one", "quorum", []*member{b}, []*member{a}, "b"},
		{"the priorities differ", "quorum", []*member{preferred, a}, nil, "preferred"},
		{"no commit waits", nil, []*member{a, b}, nil, "a"},
	} {
		c := &cluster{Members: slices.Concat(row.successors, row.others), settings: settings{Synchronous: row.mode}}
		if got := c.candidate(row.successors); got != row.want {
			t.Errorf("%s: want the candidate %q; got %q", row.name, row.want, got)
		}
	}
}

// slowSwitchover is a Patroni that accepts a switchover, and whose leader gives up its role only after a time.
type slowSwitchover struct {
	leader, replica *recording
	movesAt         time.Time
}

func (s slowSwitchover) RoundTrip(request *http.Request) (*http.Response, error) {
	switch {
	case request.Method == http.MethodPost:
		time.Sleep(20 * time.Second)
		w := httptest.NewRecorder()
		http.Error(w, "Switchover status unknown", http.StatusServiceUnavailable)
		return w.Result(), nil
	case time.Now().Before(s.movesAt):
		return s.leader.RoundTrip(request)
	}
	return s.replica.RoundTrip(request)
}

func TestAnAcceptedSwitchoverIsAwaitedAndNeverCalledFailed(t *testing.T) {
	leader, replica := recorded.Load[*recording](t, "leader"), recorded.Load[*recording](t, "replica")
	for takes, unknown := range map[time.Duration]bool{80 * time.Second: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			p := &patroni{api: &api{own: "http://own", client: &http.Client{Transport: slowSwitchover{leader, replica, time.Now().Add(takes)}}}}
			err := p.requestSwitchover(t.Context(), statustest.Notes{}, "pg-1", "pg-2")
			if (err != nil) != unknown || driver.IsUnconfirmed(err) != unknown {
				t.Errorf("after a switchover that takes %s, want an unknown result: %t; got %v", takes, unknown, err)
			}
		})
	}
}
