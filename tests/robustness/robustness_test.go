//go:build integration

package robustness_test

import (
	"os"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAMinuteOfFaultsBreaksNoRule(t *testing.T) {
	summary := runChaos(t, robustness.Config{Seed: 7, Duration: time.Minute})
	if summary.Starts < 50 || summary.Runs["DONE"] == 0 || summary.Takeovers == 0 {
		t.Errorf("too little has happened: %+v", summary)
	}
}

// Three of ten holders give up or are killed early on purpose, and some still wait when the test ends.
func TestRunsAndHoldsGetDoneBetweenFaults(t *testing.T) {
	summary := runChaos(t, robustness.Config{Seed: 7, Duration: 3 * time.Minute, Calm: true})
	if summary.Grants < max(10, summary.Holds/3) || summary.Runs["DONE"] <= summary.Grants || summary.Takeovers == 0 {
		t.Errorf("want a third of the holds granted, other runs done, and a takeover; got %+v", summary)
	}
}

// runChaos injects faults into an installation of the usual size, and reports each broken rule.
func runChaos(t *testing.T, config robustness.Config) robustness.Summary {
	config.Mongod, config.SettleTimeout, config.LeaseTTL, config.Log = testenv.Mongod(t), 6*time.Minute, 3*time.Second, t.Output()
	config.Replicas, config.Etcds, config.Mongods, config.Agents = 3, 3, 3, 20
	var err error
	if config.Dir, err = os.MkdirTemp("", "robustness-"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("logs, executions and evidence.json are in %s", config.Dir)
		} else {
			_ = os.RemoveAll(config.Dir)
		}
	})
	summary, err := robustness.Run(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range summary.Violations {
		t.Error(v)
	}
	t.Logf("%d starts, %d takeovers, %d of %d holds granted, runs %v, faults %v", summary.Starts, summary.Takeovers, summary.Grants, summary.Holds, summary.Runs, summary.Faults)
	return summary
}
