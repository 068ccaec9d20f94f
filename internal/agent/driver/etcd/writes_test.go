package etcd

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestWritesNeedALeaderWithAQuorumAndNoAlarm(t *testing.T) {
	for recording, want := range map[string]string{
		"leader": "up", "follower": "up", "single": "up", "follower-with-voter-down": "up", "cut-off": "up",
		"learner": "", "leader-down": "",
		"no-quorum": "down…2 of 3 voters…etcd-1, etcd-3", "alarm": "down…NOSPACE",
	} {
		got := ""
		if w := judge(recorded.Load[answers](t, recording)).Writes; w != nil {
			got = string(w.State) + w.Cause
		}
		recorded.Text(t, "the writes of "+recording, got, want)
	}
}

func TestAnOutageIncludesTheWaitForVotersThatHang(t *testing.T) {
	a := recorded.Load[answers](t, "no-quorum")
	a.OwnAge = 4 * time.Second
	if w := judge(a).Writes; w.ForMS != 4000 {
		t.Errorf("want writes down for 4s; got %+v", w)
	}
}

func TestAFullQuotaIsAClusterFaultOnlyIfTheMemberHasNoOtherProblem(t *testing.T) {
	for _, row := range []struct {
		recording, alarms string
		want              bool
	}{
		{"follower", "alarm:NOSPACE alarm:NOSPACE", true},
		{"follower", "", false},
		{"follower", "alarm:CORRUPT", false},
		{"follower", "alarm:NOSPACE alarm:CORRUPT", false},
		{"follower", "alarm:NOSPACE alarm:OTHER", false},
		{"cut-off", "alarm:NOSPACE", false},
		{"learner-lags", "alarm:NOSPACE", false},
	} {
		a := recorded.Load[answers](t, row.recording)
		a.Own.Errors = strings.Fields(row.alarms)
		if got := judge(a).ClusterFault; got != row.want {
			t.Errorf("want %+v; got %v", row, got)
		}
	}
}

const oneSnapshot = `grpc_server_handled_total{grpc_code="Canceled",grpc_method="Snapshot"} 1
grpc_server_handled_total{grpc_code="OK",grpc_method="Snapshot"} 2
grpc_server_msg_sent_total{grpc_method="Snapshot"} 1e+06
grpc_server_started_total{grpc_method="Snapshot"} 4
grpc_server_started_total{grpc_method="Watch"} 9
process_start_time_seconds 1.7e+09
`

func TestASnapshotIsUnderWayUntilItsCallHasEnded(t *testing.T) {
	if got, err := parseMetrics(strings.NewReader(oneSnapshot)); err != nil || got != (metrics{"1.7e+09", 1}) {
		t.Errorf("want the start time and one snapshot; got %+v, %v", got, err)
	}
}

func FuzzMetrics(f *testing.F) {
	f.Add(oneSnapshot)
	f.Fuzz(func(t *testing.T, text string) {
		if m, _ := parseMetrics(strings.NewReader(text)); m.snapshots < 0 {
			t.Errorf("want no negative count; got %+v", m)
		}
	})
}
