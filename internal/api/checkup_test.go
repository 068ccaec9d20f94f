package api_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestACheckupTellsNothingOfClustersThatTheCallerMayNotRead(t *testing.T) {
	s := secure(t)
	if err := s.SaveNodes(t.Context(), s.term, []record.Node{{ClusterID: "payroll", NodeID: "vault-1", Status: record.StatusUnhealthy, AgentVersion: "7.7"}}); err != nil {
		t.Fatal(err)
	}
	must(store.Apply(t.Context(), s.Memory, s.term, record.Documents{Schedules: []record.Schedule{
		{Name: "payday", Spec: record.ScheduleSpec{Playbook: "restart", Cluster: "payroll", Cron: "0 3 * * *", TimeZone: "UTC"}}}}, &record.RequestRecord{}, nil))
	wide, narrow := ok(t, s.as(t, "wide-viewer", "GET", "/api/v1/checkup", ""), 200), ok(t, s.as(t, "viewer", "GET", "/api/v1/checkup", ""), 200)
	for _, word := range []string{"payroll", "vault-1", `"7.7"`, "payday", "UNHEALTHY"} {
		if !strings.Contains(wide.body, word) || strings.Contains(narrow.body, word) {
			t.Errorf("want %s only for the viewer of all clusters; got\n%s\nand\n%s", word, wide.body, narrow.body)
		}
	}
	if fleet := into[record.Checkup](t, narrow).Fleet; fleet.Nodes != 3 || fleet.Clusters != 1 || fleet.Schedules != 0 {
		t.Errorf("want only the cluster demo counted; got %+v", fleet)
	}
}

func TestAClusterWithoutAStoredConditionIsJudgedFromItsNodes(t *testing.T) {
	p := apitest.New(t)
	term := must(p.Term(t.Context())).Term
	var nodes []record.Node
	stored := map[string]*record.ConditionRecord{}
	for i := range 1200 {
		id := fmt.Sprint("c", i%60)
		nodes = append(nodes, record.Node{ClusterID: id, NodeID: fmt.Sprint(i), Status: record.StatusUnavailable})
		stored[id] = &record.ConditionRecord{Condition: record.Condition{Cluster: id}}
	}
	for _, c := range []struct {
		stored map[string]*record.ConditionRecord
		want   string
	}{{nil, "[1200 1200] 50"}, {stored, "[] 0"}} {
		if err := errors.Join(p.SaveNodes(t.Context(), term, nodes), store.SaveConditions(t.Context(), p.Memory, term, c.stored)); err != nil {
			t.Fatal(err)
		}
		p.Elect("core-1", "")
		alone := p.Replica("core-1", func(c *api.Config) { c.Replicas = nil })
		checkup := into[record.Checkup](t, ok(t, call(t, alone, "GET", "/api/v1/checkup", ""), 200))
		var counts []int
		for _, f := range checkup.Findings {
			counts = append(counts, f.Count)
		}
		if got := fmt.Sprint(counts, len(checkup.Conditions)); got != c.want {
			t.Errorf("with %d stored conditions: want the cases and listed clusters %s; got %s", len(c.stored), c.want, got)
		}
	}
}
