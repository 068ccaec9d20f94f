//go:build integration

package main

import (
	"encoding/json"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
)

// The command fails unless each failed node has its findings. The test judges no time, because that depends on the machine.
func TestABadDayShowsEachFailedNode(t *testing.T) {
	for _, clusters := range []string{"1", "20"} {
		t.Run(clusters, func(t *testing.T) {
			t.Parallel()
			out, err := execute(t, "bad-day", "--nodes", "205", "--failing", "60", "--clusters", clusters, "--healthy", "3", "--samples", "1", "-o", "json")
			if err != nil {
				t.Fatal(err)
			}
			var got bench.BadDayResult
			if err := json.Unmarshal([]byte(out), &got); err != nil {
				t.Fatalf("%v in %s", err, out)
			}
			if got.Failing != 60 || len(got.Waves) != 3 || got.LateS <= 0 ||
				len(got.Doctor.GoodS) != 1 || len(got.Doctor.BadS) != 1 || len(got.Run.GoodS) != 3 || len(got.Run.BadS) == 0 {
				t.Errorf("want three waves of findings, and times for both days; got %s", out)
			}
			if got.Paged == 0 || got.ChatMessages == 0 || got.ChatMessages > bench.TargetMessages {
				t.Errorf("want incidents, and a few messages in the chat; got %s", out)
			}
		})
	}
}
