package redis

import (
	"testing"
	"time"
)

func TestOnlyAReplicaThatHasSeenItsShardGainSlotsMayDropThem(t *testing.T) {
	owning := func(slots string) *cluster {
		c := &cluster{Nodes: []string{"a 10.0.0.1:1@2 myself,master - 0 0 1 connected " + slots}}
		if err := c.parse(); err != nil {
			t.Fatal(err)
		}
		return c
	}
	now := time.Now()
	for name, c := range map[string]struct {
		before, after   string
		told            bool
		version, uptime string
		refused         bool
	}{
		"gained":                  {"0-99", "0-100", false, "7.0.15", "7200", true},
		"gained a range":          {"0-99", "0-99 500", false, "7.2.3", "7200", true},
		"filled":                  {"", "500", true, "7.0.13", "7200", true},
		"restarted since":         {"0-99", "0-100", true, "7.0.15", "60", false},
		"before the defect":       {"0-99", "0-100", true, "7.0.12", "7200", false},
		"after the fix":           {"0-99", "0-100", true, "7.2.4", "7200", false},
		"gave slots away":         {"0-99", "0-9 50-99", true, "7.0.15", "7200", false},
		"never resharded":         {"", "0-99", false, "7.0.15", "7200", false},
		"moved to another shard":  {"0-99", "100-199", false, "7.0.15", "7200", false},
		"without slots meanwhile": {"0-99", "", true, "7.0.15", "7200", false},
	} {
		slots := shardSlots{}.with(owning(c.before), false, now.Add(-3*time.Hour)).with(owning(c.after), c.told, now.Add(-time.Hour))
		replica := &server{Info: fields{"redis_version": c.version, "uptime_in_seconds": c.uptime}}
		if err := slots.with(owning(c.after), c.told, now).check(replica, "r", now); (err != nil) != c.refused {
			t.Errorf("%s: want a refusal: %t; got %v", name, c.refused, err)
		}
	}
}
