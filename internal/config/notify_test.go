package config_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
)

func TestWhatIsWrongWithAHookIsReported(t *testing.T) {
	for hook, want := range map[string]string{
		`{url_file: /u, secret_file: /s}`:                                                    "notify[0].name",
		`{name: a b, url_file: /u, secret_file: /s}`:                                         `"a b" is not a valid id`,
		`{name: a, secret_file: /s}`:                                                         "notify[0].url_file: is missing",
		`{name: a, url_file: u, secret_file: /s}`:                                            "notify[0].url_file: is not an absolute path",
		`{name: a, url_file: /u}`:                                                            "notify[0].secret_file: is missing",
		`{name: a, url_file: /u, secret_file: /s, format: teams}`:                            `must be one of cloudevents, slack, pagerduty, alertmanager, not "teams"`,
		`{name: a, url_file: /u, secret_file: /s, url: "https:x"}`:                           "url",
		`{name: a, url_file: /u, secret_file: /s, on: [run.ended]}`:                          `"run.ended" is not an event type`,
		`{name: a, url_file: /u, secret_file: /s, clusters: ["[a]"]}`:                        "not a valid pattern",
		`{name: a, url_file: /u, secret_file: /s, addresses: [10.1.0]}`:                      "not a network",
		`{name: a, url_file: /u, secret_file: /s, matchers: {a: b}}`:                         "applies only to the alertmanager format",
		`{name: a, url_file: /u, secret_file: /s, format: slack}`:                            "whose URL is the secret",
		`{name: a, url_file: /u, format: slack, min_rank: writes}`:                           "add cluster.finding to events",
		`{name: a, url_file: /u, format: slack, events: [cluster.finding], min_rank: high}`:  "must be one of writes, redundancy",
		`{name: a, url_file: /u, format: slack, events: [cluster.finding_ended]}`:            "only ends a finding",
		`{name: a, url_file: /u, format: pagerduty}`:                                         "integration key",
		`{name: a, url_file: /u, secret_file: /s, format: pagerduty, on: [node.state]}`:      "node.state cannot open or resolve",
		`{name: a, url_file: /u, format: alertmanager, matchers: {a: b}}`:                    "all alerts would be silenced",
		`{name: a, url_file: /u, secret_file: /s, events: [node.state], on: [node.state]}`:   "notify[0].on: means the same as events",
		`{name: a, url_file: /u, format: alertmanager, matchers: {"a-b": "{node}"}}`:         "not a valid label name",
		`{name: a, url_file: /u, format: alertmanager, matchers: {a: "{node}("}}`:            "not a regular expression",
		`{name: a, url_file: /u, format: alertmanager, on: [x], matchers: {a: "{node}"}}`:    "does not apply to an Alertmanager hook",
		`{name: a, url_file: /u, secret_file: /s}, {name: a, url_file: /u, secret_file: /s}`: "another hook is already named a",
	} {
		_, err := config.LoadCore(write(t, minimal+"notify: ["+hook+"]\n"), nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, and not %q", hook, err, want)
		}
	}
}

// TestTheEventsOfAHookCanHaveTheirEarlierName covers the key "on", and the key "true", because YAML 1.1 tools convert "on" to true.
func TestTheEventsOfAHookCanHaveTheirEarlierName(t *testing.T) {
	for _, key := range []string{"events", "on", `"on"`, "true", `"true"`} {
		core, err := config.LoadCore(write(t, minimal+"notify: [{name: a, url_file: /u, secret_file: /s, "+key+": [node.state]}]\n"), nil)
		if err != nil || len(core.Notify[0].Events) != 1 || core.Notify[0].Events[0] != "node.state" {
			t.Errorf("%s: %v, %+v", key, err, core.Notify)
		}
	}
	if _, err := config.LoadCore(write(t, minimal+"true: a\n"), nil); err == nil || !strings.Contains(err.Error(), "a key must be a string") {
		t.Error(err)
	}
}
