package playbook_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// TestAStatusThatNoNodeHasIsRefused covers typos. The guard nodes.all(n, n.status != "UNREACHEABLE") would always be true.
func TestAStatusThatNoNodeHasIsRefused(t *testing.T) {
	for expression, want := range map[string]string{
		`node.status == "healthy"`:                 `there is no status "healthy"; did you mean HEALTHY?`,
		`nodes.all(n, n.status != "UNREACHEABLE")`: `there is no status "UNREACHEABLE"; did you mean UNREACHABLE?`,
		`"Healthy" == node.status`:                 `there is no status "Healthy"; did you mean HEALTHY?`,
		`node.status in ["HEALTHY", "LEAVNG"]`:     `there is no status "LEAVNG"; did you mean LEAVING?`,
		`node.status in ["HEALTHY ", "JOINING"]`:   `there is no status "HEALTHY "; did you mean HEALTHY?`,
		`node.status == "DOWN"`:                    `there is no status "DOWN"; write node.status in ["UNAVAILABLE", "UNREACHABLE"]`,
		`node.status != "offline"`:                 `there is no status "offline"; write !(node.status in ["UNAVAILABLE", "UNREACHABLE"])`,
		`node.status in ["DOWN"]`:                  `there is no status "DOWN"; write UNAVAILABLE and UNREACHABLE`,
		`nodes.exists(x, x.status == "UP")`:        `there is no status "UP"; write HEALTHY`,
		`node.status == "READY"`:                   `there is no status "READY"; write HEALTHY`,
		`node.status == "ONLINE"`:                  `there is no status "ONLINE"; write HEALTHY`,
		`node.status == "PRIMARY"`:                 `there is no status "PRIMARY"; a role is in node.role`,
		`node.status != ""`:                        `a status is never empty; write has(node.status) to ask whether it is known`,
		`node.status == "purple"`:                  `there is no status "purple"; expected one of HEALTHY, UNHEALTHY, UNAVAILABLE, JOINING, LEAVING, NOT_IN_CLUSTER, UNKNOWN, UNREACHABLE`,
		`"DWN" in nodes.map(n, n.status)`:          `there is no status "DWN"; expected one of`,
		`nodes.map(n, n.id != "", n.status).distinct().exists(s, s == "healthy")`: `there is no status "healthy"`,
		`(has(node.status) ? node.status : "none") == "nonne"`:                    `there is no status "nonne"`,
		`{"HEALTHY": 0, "down": 1}[node.status] == 0`:                             `there is no status "down"`,
		`node.role == "PRIMARY" && (node.id == "a" || !(node.status == "up"))`:    `there is no status "up"`,
	} {
		const key = "      targets: '"
		_, err := playbook.Parse("x.yaml", []byte(expand("STAGE\n"+key+expression+"'\n")))
		var problems record.Problems
		if !errors.As(err, &problems) || len(problems) != 1 || problems[0].Code != "unknown_status" || !strings.HasPrefix(problems[0].Message, "targets: "+want) {
			t.Errorf("%s: %v, want %s", expression, err, want)
			continue
		}
		place := expression[max(0, problems[0].Column-len(key)-1):]
		if !strings.HasPrefix(place, `"`) || strings.HasPrefix(place, `"HEALTHY"`) {
			t.Errorf("%s: the place is that of %s", expression, place)
		}
	}
}

func TestWhatANodeCanHaveIsAccepted(t *testing.T) {
	for _, expression := range []string{
		`node.status == "HEALTHY" || node.status in ["NOT_IN_CLUSTER", "UNKNOWN", "UNREACHABLE", "UNAVAILABLE", "UNHEALTHY", "JOINING", "LEAVING"]`,
		`(has(node.status) ? node.status : "none") == "none"`,
		`node.status.lowerAscii() == "healthy"`, `node.status.startsWith("UN")`, `node.status == node.role`,
		`node.attributes.status == "green"`, `params.text == "up"`, `node.shards.exists(s, s.role == "up")`,
		`nodes.map(n, n.status).exists(s, s == "HEALTHY") && nodes.map(n, n.id).exists(s, s == "up")`,
		`[node.status, "up"].exists(s, s == "up")`, `nodes.map(n, n.status == "HEALTHY" ? "up" : "down").exists(s, s == "up")`,
		`nodes.exists(status, status.id == "up")`, `node.status in params.items`,
	} {
		condition(t, expression)
	}
}

func TestWhatWasStoredWithAStatusThatNoNodeHasIsLoadedWithAWarning(t *testing.T) {
	p := parse(t, `STEP
          when: 'node.status == "HEALTHY"'
      guard: 'nodes.all(n, n.status != "UNREACHABLE")'
`)[0]
	if w := p.Spec.Warnings(); len(w) > 0 {
		t.Errorf("warnings of a good playbook: %v", w)
	}
	p.Document["stages"].([]any)[0].(map[string]any)["guard"] = `nodes.all(n, n.status != "UNREACHEABLE")`
	loaded, err := playbook.Load(p.Document)
	if err != nil {
		t.Fatal(err)
	}
	want := record.Problems{{Path: "spec.stages[0].guard", Code: "unknown_status",
		Message: `guard: there is no status "UNREACHEABLE"; did you mean UNREACHABLE?`}}
	if diff := cmp.Diff(want, loaded.Warnings()); diff != "" {
		t.Error(diff)
	}

	const where = `node.status != "DOWN"`
	if _, problems := loaded.Where(where); len(problems) > 0 {
		t.Errorf("a where that is stored is refused: %v", problems)
	}
	if _, problems := loaded.ParseWhere(where); len(problems) != 1 || problems[0].Code != "unknown_status" ||
		!strings.HasPrefix(problems[0].Message, `where, character 16: there is no status "DOWN"; write !(`) {
		t.Errorf("a where that is given: %+v", problems)
	}
	s := schedule(t, "  {playbook: x, cluster: c, cron: '@daily', where: 'node.status == \"up\"'}\n")
	if problems := s.Check(loaded); len(problems) != 1 || problems[0].Line != 5 {
		t.Errorf("a schedule that is applied: %+v", problems)
	}
}

func TestRolesWithWhichAPlaybookCompares(t *testing.T) {
	spec := parse(t, `STEP
          when: 'node.role == "PRIMRAY" || node.role == "PRIMRAY"'
          args: {primary: '${nodes.filter(n, has(n.role) && n.role in ["PRIMARY", "master"])[0].id}'}
      order_by: 'has(node.role) ? node.role : "none"'
      guard: 'nodes.map(n, n.role).exists(r, r == "LEADER") && nodes.all(n, n.shards.all(s, s.role != "x"))'
`)[0].Spec
	want := []playbook.ComparedRole{
		{Role: "LEADER", Path: "spec.stages[0].guard"}, {Role: "PRIMARY", Path: "spec.stages[0].steps[0].args.primary"},
		{Role: "master", Path: "spec.stages[0].steps[0].args.primary"}, {Role: "PRIMRAY", Path: "spec.stages[0].steps[0].when"},
	}
	if diff := cmp.Diff(want, spec.Roles()); diff != "" {
		t.Error(diff)
	}
	where, _ := spec.Where(`node.role != "SECONDARY" && node.status == "HEALTHY"`)
	if diff := cmp.Diff([]string{"SECONDARY"}, where.Roles()); diff != "" {
		t.Error(diff)
	}
}
