package outage

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestAPrimaryExplainsAnOutageThatOnlyItsReplicaCanProve(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1000+second, 0) }
	down := func(node string, since, asked int64) Reporter {
		return Reporter{Node: node, Primary: node == "primary",
			Evidence: Evidence{Report: &record.WritesReport{State: record.WritesDown}, DownSince: at(since), At: at(asked)}}
	}
	for name, c := range map[string]struct {
		members []Reporter
		want    string
	}{
		"both say down":                  {[]Reporter{down("primary", 0, 8), down("replica", 3, 9)}, "primary"},
		"the primary's report is older":  {[]Reporter{down("primary", 0, 1), down("replica", 3, 9)}, "replica"},
		"the primary has fallen silent":  {[]Reporter{down("primary", 0, 8), down("replica", 3, 30)}, "replica"},
		"only a refuted report is there": {[]Reporter{down("primary", 0, 8)}, ""},
	} {
		if got, _ := Weigh(&record.ShardWrites{}, at(2), c.members); got.Node != c.want || c.want != "" && !got.Since.Equal(at(3)) {
			t.Errorf("%s: want the cause from %q, and the replica's time; got %+v", name, c.want, got)
		}
	}
}

func TestOnlyAnotherPrimaryRefutesAPrimaryThatIsStuck(t *testing.T) {
	began := time.Unix(1000, 0)
	stuck := Reporter{Primary: true, Evidence: Evidence{Report: &record.WritesReport{State: record.WritesDown, Stuck: true}, DownSince: began, At: began}}
	for primary, want := range map[bool]record.WriteState{false: record.WritesDown, true: record.WritesUp} {
		other := Reporter{Primary: primary, Evidence: Evidence{Report: &record.WritesReport{State: record.WritesUp}, At: began.Add(time.Second)}}
		got, _ := Weigh(&record.ShardWrites{}, time.Time{}, []Reporter{stuck, other})
		got.Continue(&record.ShardWrites{}, false, began)
		if got.State != want || got.Alarm != (want == record.WritesDown) {
			t.Errorf("beside a primary: %t: want %s, and an alarm at once if that is down; got %+v", primary, want, got)
		}
	}
}
