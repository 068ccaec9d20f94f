package api_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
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
