package api_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

const planeFindingsPath = "/api/v1/checkup/control-plane"

func TestTheFindingsOfTheControlPlaneFollowTheRightsOfEachCaller(t *testing.T) {
	s := secure(t)
	s.Know(record.Node{ClusterID: "demo", NodeID: "sick", Status: record.StatusUnavailable})
	must(store.Apply(t.Context(), s.Memory, s.term, record.Documents{Schedules: []record.Schedule{
		{Name: "payday", Spec: record.ScheduleSpec{Playbook: "absent", Cluster: "payroll", Cron: "0 3 * * *", TimeZone: "UTC"}}}}, &record.RequestRecord{}, nil))
	s.handler = s.Replica("core-1", func(c *api.Config) {
		c.Directory, c.Login, c.Replicas = s.directory, api.LoginRequired, nil
		c.Etcd = func(context.Context) record.EtcdState { return record.EtcdState{Disagreement: "a and b"} }
	})
	for _, token := range []string{"wide-viewer", "viewer", "wide-viewer"} {
		found := into[record.Checkup](t, ok(t, s.as(t, token, "GET", planeFindingsPath, ""), 200)).Findings
		if !found.Has(record.FindingEtcdDisagrees) || found.Has(record.FindingServerDown) || found.Has(record.FindingScheduleBroken) != (token == "wide-viewer") {
			t.Errorf("%s: want etcd's finding, none of a cluster, and the schedule only for who sees everything; got %+v", token, found)
		}
	}
}

func TestManyPagesShareOneCheckupThatReadsNoNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checkups atomic.Int64
		p := apitest.New(t)
		p.Elect("core-1", "")
		h := p.Replica("core-1", func(c *api.Config) {
			c.Replicas, c.Store = nil, &store.Interceptor{Store: c.Store, Call: func(_ context.Context, call string, do func() error) error {
				if call == "Nodes" {
					t.Error("the checkup reads nodes")
				}
				return do()
			}}
			c.Etcd = func(context.Context) record.EtcdState {
				time.Sleep(time.Second)
				return record.EtcdState{Disagreement: strings.Repeat("!", int(checkups.Add(1)))}
			}
		})
		for _, c := range []struct {
			after time.Duration
			want  int64
		}{{0, 1}, {20 * time.Second, 1}, {20 * time.Second, 2}, {time.Hour, 3}} {
			time.Sleep(c.after)
			var pages sync.WaitGroup
			for range 10 {
				pages.Go(func() {
					a := call(t, h, "GET", planeFindingsPath, "")
					if a.status != 200 || c.after == time.Hour && !strings.Contains(a.body, "!!!") {
						t.Errorf("after %s: want recent findings; got %d %s", c.after, a.status, a.body)
					}
				})
			}
			if pages.Wait(); checkups.Load() != c.want {
				t.Errorf("after %s: want %d checkups so far; got %d", c.after, c.want, checkups.Load())
			}
		}
	})
}
