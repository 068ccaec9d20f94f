package membership

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A new status, role or start ID is written immediately. A new lag is written at most every ten minutes, and any other change at
// most once a minute.
func TestAChangingFactCostsNoWritePerProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := Node{NodeID: "n", ClusterID: "c", JournalID: "j", Status: "HEALTHY", Role: "SECONDARY"}
		r := NewRegistrar(RegistrarConfig{Node: Node{NodeID: "n", ClusterID: "c", JournalID: "j"}, Log: hclog.NewNullLogger()})
		writes := 0
		written := func() Node { // the value that the registration would write
			t.Helper()
			synctest.Wait()
			select {
			case <-r.changed:
				writes++
			default:
			}
			var n Node
			if value, err := r.value(maxValue); err != nil || json.Unmarshal(value, &n) != nil {
				t.Fatal(err)
			}
			return n
		}
		probe := func(lag float64, status, role string) Node {
			node.Status, node.Role = status, role
			node.Shards = []Shard{{ID: "s", Lag: &Lag{Value: lag, Unit: "s"}}}
			r.Update(node)
			return written()
		}
		if got := probe(0, "HEALTHY", "SECONDARY"); got.Status != "HEALTHY" || writes != 1 {
			t.Fatalf("the first facts: %+v after %d writes", got, writes)
		}
		for _, c := range []struct {
			name   string
			change func(i int)
			period time.Duration
		}{
			{"a lag", func(int) {}, lagPeriod},
			{"a lag and an attribute", func(i int) { node.Attributes = map[string]any{"keys": i} }, quietPeriod},
			{"a lag again", func(int) {}, lagPeriod},
		} {
			begun, before := time.Now(), writes
			for i := range 720 { // an hour
				time.Sleep(5 * time.Second)
				c.change(i)
				probe(float64(i), "HEALTHY", "SECONDARY")
			}
			want := int(time.Since(begun) / c.period)
			if got := writes - before; got < want-1 || got > want+1 {
				t.Errorf("%s: %d writes in an hour, want %d", c.name, got, want)
			}
		}
		for i, change := range [][2]string{{"UNHEALTHY", "SECONDARY"}, {"UNHEALTHY", "PRIMARY"}, {"HEALTHY", "PRIMARY"}} {
			before := writes
			if got := probe(1000+float64(i), change[0], change[1]); got.Status != change[0] || got.Role != change[1] || got.Shards[0].Lag.Value != 1000+float64(i) || writes != before+1 {
				t.Errorf("%v: %+v after %d writes", change, got, writes-before)
			}
		}
		for name, restart := range map[string]func(){
			"the datastore": func() { node.StartID += "2" }, "the machine": func() { node.BootID += "2" },
		} {
			before := writes
			restart()
			if got := probe(1002, "HEALTHY", "PRIMARY"); got.StartID != node.StartID || got.BootID != node.BootID || writes != before+1 {
				t.Errorf("%s has started again: %+v after %d writes", name, got, writes-before)
			}
		}
		for _, c := range []struct {
			unsafe string
			hangs  bool
			writes int
		}{{"backup at 1%", false, 1}, {"backup at 2%", false, 0}, {"", false, 1}, {"", true, 1}, {"", false, 1}} {
			before := writes
			node.UnsafeToStop, node.Hangs = c.unsafe, c.hangs
			if probe(1002, "HEALTHY", "PRIMARY"); writes != before+c.writes {
				t.Errorf("want %+v; got %d writes", c, writes-before)
			}
		}
		probe(7, "HEALTHY", "PRIMARY")
		if got := written(); got.Shards[0].Lag.Value != 1002 {
			t.Errorf("another lag was written at once: %+v", got)
		}
		time.Sleep(farPeriod)
		if got := written(); got.Shards[0].Lag.Value != 7 {
			t.Errorf("want a node that has caught up written soon; got %+v", got)
		}
		probe(8, "HEALTHY", "PRIMARY")
		time.Sleep(lagPeriod)
		if got := written(); got.Shards[0].Lag.Value != 8 {
			t.Errorf("the last lag was never written: %+v", got)
		}
	})
}
