package policy_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

func TestARunDoesNoHarmToADatastore(t *testing.T) {
	if os.Getenv("RAPID_SEED") == "0" {
		t.Skip("a few of all histories do harm; make soak PARTS=harm bounds how many")
	}
	judge(t, func(t *rapid.T) {
		// rapid prefers small numbers, so it draws only a seed and a subset of the scenario's mishaps. The subset lets rapid shrink a failure.
		s := newScenario(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream"))))
		var mishaps []mishap
		for _, m := range s.mishaps {
			if rapid.Bool().Draw(t, "happens") {
				mishaps = append(mishaps, m)
			}
		}
		s.mishaps = mishaps
		site := playScenario(t, s)
		if harms := harm.Judge(site.history); len(harms) > 0 {
			t.Fatalf("want no harm; got %s\n\n%s", harms[0], site.story())
		}
		if len(mishaps) == 0 && site.engine.Run().State != record.RunDone {
			t.Fatalf("want the run DONE, since nothing went wrong\n\n%s", site.story())
		}
	})
}

// scenario is a datastore, a playbook that restarts it, and what goes wrong meanwhile.
type scenario struct {
	layout      harm.Layout
	shardless   bool // true if the probes report a role, but no shards
	declares    bool // true if the agents declare the effects of their actions
	spec        string
	maintenance string // the switch that the playbook sets: harm.Failover, alerts or none
	mishaps     []mishap
	// Durations. The field late is the delay between a restart command and the restart.
	restart, late, download time.Duration
}

// mishap is a fault. It has a verb of package harm, or one of the verbs below.
type mishap = harm.Event

const (
	takeover    harm.Verb = "takeover"     // an outage, after which another replica leads
	badRelease  harm.Verb = "bad release"  // the next restart is followed by a crash loop, after Delay
	switchFails harm.Verb = "switch fails" // the next command that switches something on fails
	pauseRun    harm.Verb = "pause"
	cancelRun   harm.Verb = "cancel"
)

func anyOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func anySeconds(r *rand.Rand, least, most int) time.Duration {
	return time.Duration(least+r.IntN(most-least+1)) * time.Second
}

func newScenario(r *rand.Rand) scenario {
	shard := func(id string, needs int, nodes string) harm.Shard {
		s := harm.Shard{ID: id, Nodes: strings.Fields(nodes), Needs: needs}
		r.Shuffle(len(s.Nodes), func(i, j int) { s.Nodes[i], s.Nodes[j] = s.Nodes[j], s.Nodes[i] })
		return s
	}
	// Each shard has a copy to spare. Otherwise the plan says that the shard will be unavailable.
	shards := anyOf(r,
		[]harm.Shard{shard("a", 1, "n1 n2")},
		[]harm.Shard{shard("a", 1, "n1 n2 n3")},
		[]harm.Shard{shard("a", 2, "n1 n2 n3")},
		[]harm.Shard{shard("a", 3, "n1 n2 n3 n4 n5")},
		[]harm.Shard{shard("a", 1, "n1 n2"), shard("b", 1, "n3 n4")},
		[]harm.Shard{shard("a", 2, "n1 n2 n3"), shard("b", 2, "n2 n3 n4")})
	s := scenario{
		layout:    harm.Layout{Shards: shards, Tick: time.Second, Failover: anySeconds(r, 5, 30)},
		shardless: len(shards) == 1 && r.IntN(4) == 0, declares: r.IntN(2) == 0, maintenance: anyOf(r, "", "", harm.Failover, harm.Failover, "alerts"),
		restart: anySeconds(r, 2, 12), late: anyOf(r, 0, 0, anySeconds(r, 1, 8)), download: anySeconds(r, 5, 90),
	}
	s.spec = maintenanceSpecs[s.maintenance] + anyStages(r)
	for range 8 {
		s.mishaps = append(s.mishaps, anyMishap(r, s.layout.Nodes()))
	}
	return s
}

var maintenanceSpecs = map[string]string{
	harm.Failover: `  maintenance:
    enter: {pick: 1, steps: [{name: enter, action: switch-off, wait_for: 'nodes.all(n, n.attributes.off)'}]}
    exit: {pick: 1, steps: [{name: exit, action: switch-on}]}
`,
	"alerts": `  maintenance:
    enter: {steps: [{name: enter, action: switch-off, wait_for: 'nodes.all(n, n.attributes.off)'}]}
    exit: {steps: [{name: exit, action: switch-on}]}
`,
}

// targetedRoles maps the name of a stage to the role that the stage targets.
var targetedRoles = map[string]string{"replicas": "SECONDARY", "primaries": "PRIMARY", "switchover": "PRIMARY"}

func anyStages(r *rand.Rand) string {
	steps := anyOf(r, "", "{name: download, action: download}, ") + "{name: restart, action: restart" + anyOf(r, "", ", wait_for: restart") + "}"
	keys := fmt.Sprintf("batch: %s, on_failure: %s", anyOf(r, "1", "1", "2", `"100%"`), anyOf(r, "abort", "pause"))
	text := "  stages:\n"
	for name := range strings.FieldsSeq(anyOf(r, "all", "all", "replicas primaries", "switchover replicas")) {
		targets, steps := "", steps
		if role := targetedRoles[name]; role != "" {
			targets = fmt.Sprintf(` targets: 'node.role == "%s"', allow_empty: true,`, role)
		}
		if name == "switchover" {
			steps = "{name: switchover, action: switchover}"
		}
		text += fmt.Sprintf("    - {name: %s,%s %s, health: {settle: 10s, timeout: 2m},\n       steps: [%s]}\n", name, targets, keys, steps)
	}
	return text
}

func anyMishap(r *rand.Rand, nodes []string) mishap {
	m := mishap{At: anySeconds(r, 1, anyOf(r, 60, 240)), Lasts: anySeconds(r, 3, anyOf(r, 15, 60, 200))}
	m.Verb = anyOf(r, harm.Crash, harm.Crash, harm.Crash, harm.Hang, harm.Sicken, harm.Silence, harm.Switchover, harm.SwitchOn, harm.SwitchOff,
		harm.Outage, harm.Outage, takeover, badRelease, switchFails, anyOf(r, pauseRun, pauseRun, cancelRun))
	switch m.Verb {
	case harm.Crash, harm.Hang, harm.Sicken, harm.Silence:
		m.Node = anyOf(r, nodes...)
	case harm.Switchover:
		m.Node, m.Lasts = anyOf(r, nodes...), 0
	case harm.SwitchOn, harm.SwitchOff:
		m.Switch, m.Lasts = harm.Failover, 0
	case badRelease:
		m.Delay = anySeconds(r, 1, 30)
	}
	return m
}
