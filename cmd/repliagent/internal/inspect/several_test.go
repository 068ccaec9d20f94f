package inspect

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/datastore"
)

func TestTheWorstServerComesFirst(t *testing.T) {
	var reports []*Report
	for _, state := range []State{OK, Unknown, Warning, Critical} {
		reports = append(reports, &Report{Name: "db\n" + string(state), State: state, Summary: "headline", driver: "redis"})
		if got := summarize(reports); got.State != state || len(got.Servers) != len(reports) {
			t.Errorf("want the state %s, and %d servers; got %+v", state, len(reports), got)
		}
	}
	var printed strings.Builder
	if err := summarize(reports).Print(&printed); err != nil {
		t.Fatal(err)
	}
	const want = `CRITICAL  db\nCRITICAL  redis  headline
WARNING   db\nWARNING   redis  headline
UNKNOWN   db\nUNKNOWN   redis  headline
OK        db\nOK        redis  headline

== db\nCRITICAL ==
CRITICAL: headline
`
	if !strings.HasPrefix(printed.String(), want) {
		t.Errorf("want\n%s\ngot\n%s", want, &printed)
	}
}

func TestAHungServerHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := slices.Repeat(severalServers{{Driver: "redis", Address: "sound"}}, 100)
		servers[0].Address = "hung"
		began, running := time.Now(), make(chan struct{}, maxParallel)
		report := servers.inspect(t.Context(), func(ctx context.Context, server datastore.Found) *Report {
			select {
			case running <- struct{}{}:
				defer func() { <-running }()
			default:
				t.Errorf("want at most %d inspections at a time", maxParallel)
			}
			if server.Address == "hung" {
				<-ctx.Done()
				return failed(ctx.Err())
			}
			time.Sleep(time.Second)
			if took := time.Since(began); took > 10*time.Second {
				t.Errorf("want a sound server checked within 10 s; got %s", took)
			}
			return &Report{State: OK}
		})
		var got struct {
			State            State
			Servers, Choices []any
		}
		encoded, _ := json.Marshal(report)
		if err := json.Unmarshal(encoded, &got); err != nil || got.State != Unknown || len(got.Servers) != 100 || len(got.Choices) != 100 {
			t.Errorf("want UNKNOWN, with 100 servers and choices; got %v, %s", err, encoded)
		}
	})
}
