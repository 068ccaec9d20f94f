package controller_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

func TestTheAlarmOfAChildReachesItsCampaignAndTheMetrics(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "slow", `stages: [{name: s, batch: 2, health: none, steps: [{name: t, action: x/t, args: {delay: 5m}}]}]`)
		h.begin(`stages: [{name: a, run: {playbook: slow}}]`)
		h.after(moment)
		for _, state := range []record.WriteState{record.WritesDown, record.WritesUp} {
			key := h.key("k1.1")
			key.Node.Status, key.Node.Upkeep = "HEALTHY", &record.Upkeep{Driver: "redis", Writes: &record.WritesReport{State: state}}
			upkeep, _ := json.Marshal(key.Node.Upkeep)
			h.fleet.mu.Lock()
			h.fleet.reports = map[string]wire.NodeInfo{"http://k1.1": {NodeStatus: wire.FormatStatus("HEALTHY", ""), Upkeep: upkeep, OneProbe: true}}
			h.fleet.mu.Unlock()
			h.join <- membership.Update{Changes: []membership.Change{key}}
			writes := h.after(20 * time.Second).Writes
			stats, _ := h.current.Stats()
			_, counted := stats.WritesDown["k1"]
			if down := state == record.WritesDown; writes.Alarmed() != down || counted != down || down && writes.Shards[0].Shard != "k1" {
				t.Errorf("writes are %s; the campaign has %+v, and the metrics %v", state, writes, stats.WritesDown)
			}
		}
		h.want(time.Hour, "DONE: DONE")
	})
}
