package holder

import (
	"fmt"
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAHolderSaysEachChangeOfWritesOnce(t *testing.T) {
	var said []string
	h := Holder{Say: func(format string, args ...any) { said = append(said, fmt.Sprintf(format, args...)) }}
	up, unknown := record.ShardWrites{State: record.WritesUp}, record.ShardWrites{State: record.WritesUnknown}
	pause := record.ShardWrites{State: record.WritesDown, Explanation: &record.Explanation{Headline: "paused"}}
	alarm := record.ShardWrites{State: record.WritesDown, Alarm: true, Explanation: &record.Explanation{Headline: "down", Advice: "Look."}}
	for _, shard := range []record.ShardWrites{unknown, up, pause, pause, alarm, alarm, up, pause, unknown} {
		h.sayWrites(&record.HoldStatus{Writes: &record.RunWrites{Shards: []record.ShardWrites{shard}}})
	}
	if want := []string{"paused", "ALARM: down. Look.", "writes are up again", "paused", "it is unknown whether writes are up again"}; !slices.Equal(said, want) {
		t.Errorf("want %q; got %q", want, said)
	}
}
