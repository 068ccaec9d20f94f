package postgresql

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/record"
)

func TestANewSourceIsAHarmOnlyIfAllItsServersProveIt(t *testing.T) {
	own := &server{System: "1", Started: "own", Receiver: &receiver{}}
	primary, foreign, silent := pg.Peer{System: "1", Started: "primary", Slots: []string{"a"}}, pg.Peer{System: "2"}, pg.Peer{Name: "hunter2"}
	for _, row := range []struct {
		source source
		want   record.HarmKind
	}{
		{source{removed: true}, record.HarmCannotFollow},
		{source{servers: []pg.Peer{foreign}}, record.HarmForeignSource},
		{source{servers: []pg.Peer{{System: "1", Started: "promoted"}}}, record.HarmForeignSource},
		{source{servers: []pg.Peer{{System: "1", Started: "own", Standby: true}}}, record.HarmCannotFollow},
		{source{servers: []pg.Peer{primary}, slot: "b"}, record.HarmCannotFollow},
		{source{servers: []pg.Peer{primary}, slot: "a"}, ""},
		{source{servers: []pg.Peer{{System: "1", Started: "sibling", Standby: true}}}, ""},
		{source{servers: []pg.Peer{silent, foreign}}, ""},
		{source{}, ""},
	} {
		got := new(pg.Prediction)
		judgeSource(got, own, primary, row.source)
		if cmp.Or(got.Harms...).Kind != row.want || strings.Contains(fmt.Sprint(got.StartReport), "hunter2") {
			t.Errorf("want %+v; got %+v", row, got.StartReport)
		}
	}
}
