package inspect

import "testing"

func TestAMessageNamesNoKeyOfAnAgentsFile(t *testing.T) {
	for message, want := range map[string]string{
		"no answer within 5s; see datastore.timeout":          "no answer within 5s",
		"It is down (see datastore.unit). Start it.":          "It is down. Start it.",
		"Give it a unit. Or set replace.restart. Then wait.":  "Give it a unit. Then wait.",
		"add x to datastore.accept (the line is accept: [x])": "add x to --accept",
		"the agent cannot read /etc/my.cnf":                   "this command cannot read /etc/my.cnf",
	} {
		if got := withoutKeys(message); got != want {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
