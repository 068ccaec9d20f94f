package start

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

func TestOneWarningCountsTheNodesBeyondTenReasons(t *testing.T) {
	var all []policy.Met
	for i := range 13 {
		all = append(all, policy.Met{Caveat: record.Caveat{Code: record.CodeDowntime, Message: fmt.Sprint("reason ", i)}, Nodes: []string{fmt.Sprint("db-", i)}})
	}
	got := caveatWarnings(all)
	if len(got) != 11 || got[9].Data["why"] != "reason 9" || got[10].Data["node"] != "db-10" || got[10].Data["count"] != int64(3) {
		t.Errorf("want ten reasons, and one warning for three more nodes; got %v", got)
	}
}
