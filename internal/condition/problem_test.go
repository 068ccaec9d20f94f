package condition

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestOneCauseIsOneFindingEvenIfEachNodeHasItsOwnAdvice(t *testing.T) {
	f := sound(2)
	harm := func(node int, advice string) {
		f.Nodes[node].Upkeep.NextStart.Harms = []record.Harm{{Kind: record.HarmLosesData, Setting: "maxmemory", Cause: "It would evict keys.", Advice: advice}}
	}
	harm(0, "Edit line 1.")
	harm(1, "Edit line 1.")
	c := after(f, record.ConditionRecord{}, time.Minute)
	if got := c.Findings[0]; len(c.Findings) != 1 || got.Data["advice"] != "Edit line 1." || got.CauseOn("n1") != "It would evict keys." {
		t.Errorf("want one finding with the common advice; got %+v", c.Findings)
	}
	harm(1, "Edit line 2.")
	c = Judge(f, &c)
	if got := c.Findings[0]; len(c.Findings) != 1 || got.Data["advice"] != nil || got.CauseOn("n1") != "It would evict keys. Edit line 2." {
		t.Errorf("want one finding, with each node's advice after its cause; got %+v", c.Findings)
	}
}
