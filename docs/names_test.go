package docs_test

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// TestHooksCanBeForEveryTypeOfEvent checks the list of event types that config files are validated against.
func TestHooksCanBeForEveryTypeOfEvent(t *testing.T) {
	var listed []string
	for _, event := range record.EventTypes {
		listed = append(listed, string(event))
	}
	slices.Sort(listed)
	if known := constants("../record/event.go", "EventType")(t); !slices.Equal(listed, known) {
		t.Errorf("record.EventTypes has %v, and not %v", listed, known)
	}
}

func TestTheDocumentOfProbesNamesEveryStatus(t *testing.T) {
	listed := firstColumn(read(t, "reference/probes.md"))
	for _, status := range constants("../record/node.go", "Status")(t) {
		if !slices.Contains(listed, status) {
			t.Errorf("reference/probes.md does not list the status %s", status)
		}
	}
}

// TestEveryCodeOfAnAnswerIsDescribed checks the error codes that appear in the source without a documented constant.
func TestEveryCodeOfAnAnswerIsDescribed(t *testing.T) {
	used := constants("../agent/wire/wire.go", "Code")(t)
	for _, pattern := range []string{"../internal/api/*.go", "../internal/api/*/*.go", "../internal/transport/*.go"} {
		inspect(t, pattern, func(n ast.Node) {
			if call, ok := n.(*ast.CallExpr); ok && slices.Contains([]string{"problem.New", "New"}, types.ExprString(call.Fun)) && len(call.Args) > 1 {
				used = append(used, literals(call.Args[1])...)
			} else if c, ok := n.(*ast.CompositeLit); ok && len(c.Elts) > 1 {
				if name, ok := c.Type.(*ast.Ident); ok && name.Name == "Refusal" {
					used = append(used, literals(c.Elts[1])...)
				}
			}
		})
	}
	described := codes(t)
	for _, code := range used {
		if !slices.ContainsFunc(described, func(c constant) bool { return c.value == code }) {
			t.Errorf("the code %s has no constant with a comment in internal/api/problem/codes.go or record/code.go", code)
		}
	}
}

// TestTheReferenceNamesTheDataOfEvents takes its events from the policy's test transcripts, which contain most data keys.
func TestTheReferenceNamesTheDataOfEvents(t *testing.T) {
	common, table, _ := strings.Cut(read(t, "reference/events.md"), "<!-- generated")
	event, key := regexp.MustCompile(`(?m)^  ([a-z]+\.[a-z]+)( .*)?$`), regexp.MustCompile(` ([a-z_]+)=`)
	seen := map[string]bool{}
	for _, file := range matching(t, "../controller/policy/testdata/*.txt") {
		for _, m := range event.FindAllStringSubmatch(read(t, file), -1) {
			_, row, _ := strings.Cut(table, "\n| `"+m[1]+"` ")
			row, _, _ = strings.Cut(row, "\n")
			for _, k := range key.FindAllStringSubmatch(m[2], -1) {
				if !seen[m[1]+" "+k[1]] && !strings.Contains(common+row, "`"+k[1]+"`") {
					t.Errorf("the comment of the event %s does not name %s", m[1], k[1])
				}
				seen[m[1]+" "+k[1]] = true
			}
		}
	}
	if len(seen) < 10 {
		t.Errorf("only %d kinds of data were found", len(seen))
	}
}

var names = regexp.MustCompile("`([A-Za-z0-9_.]+)`")

func TestDocumentsAlertsAndDashboardsUseMetricsThatExist(t *testing.T) {
	known := ansibleVariables(t)
	for _, m := range metrics(t) {
		known = append(known, m.name)
	}
	count := 0
	for _, file := range append(files(t), "../deploy/prometheus/alerts.yaml", "../deploy/prometheus/alerts_test.yaml", "../deploy/grafana/control-plane.json",
		"../deploy/grafana/runs.json") {
		for _, name := range regexp.MustCompile(`replicante_[a-z_]+`).FindAllString(read(t, file), -1) {
			count++
			base := strings.TrimSuffix(strings.TrimSuffix(strings.TrimSuffix(name, "_bucket"), "_count"), "_sum")
			if !slices.Contains(known, base) {
				t.Errorf("%s names %s, which is neither a metric nor a variable of the role for Ansible", file, name)
			}
		}
	}
	if count < 10 {
		t.Errorf("only %d metrics were found", count)
	}
}

// ansibleVariables returns the names of the Ansible roles, and the variables of the roles and of the playbook, which could be mistaken for metric names.
func ansibleVariables(t *testing.T) []string {
	found := regexp.MustCompile(`replicante_inspect_[a-z_]+`).FindAllString(read(t, "../deploy/ansible/inspect.yml"), -1)
	for _, role := range []string{"replicante_agent", "replicante_hold", "replicante_restart"} {
		found = append(found, role)
		found = append(found, regexp.MustCompile(role+`_[a-z_]+`).FindAllString(read(t, "../deploy/ansible/roles/"+role+"/meta/argument_specs.yml"), -1)...)
	}
	return found
}

// firstColumn returns the names in the first column of each Markdown table.
func firstColumn(text string) []string {
	var found []string
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		cells := strings.Split(line, "|")
		if len(cells) < 3 || strings.HasPrefix(lines[i+1], "|---") {
			continue
		}
		for _, m := range names.FindAllStringSubmatch(cells[1], -1) {
			found = append(found, m[1])
		}
	}
	return found
}
