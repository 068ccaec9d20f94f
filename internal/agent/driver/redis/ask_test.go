package redis

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// justFailedOver answers for the server at its address, or for a Sentinel that does not know the run IDs yet. The old primary hangs.
type justFailedOver struct {
	renames
	address string
}

func (s justFailedOver) ProcessHook(goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, command goredis.Cmder) error {
		if s.address == "old:1" {
			<-ctx.Done()
		}
		switch c := command.(type) {
		case *goredis.StringCmd:
			c.SetVal("role:master\nrun_id:" + s.address)
		case *goredis.MapStringStringSliceCmd:
			c.SetVal(map[any][]map[string]string{
				"MASTERS":  {{"ip": "new", "port": "1"}},
				"REPLICAS": {{"ip": "old", "port": "1"}, {"ip": "replica", "port": "1"}},
			}[c.Args()[1]])
		}
		return ctx.Err()
	}
}

func TestAHungMemberDoesNotHideThatSentinelNamesTheNewPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &redis{}
		r.servers.Open = func(address string) *goredis.Client {
			client := newClient(r.config, driver.Login{Address: address}, nil)
			client.AddHook(justFailedOver{address: address})
			t.Cleanup(func() { _ = client.Close() })
			return client
		}
		r.sentinel = &sentinel{client: r.servers.Open("sentinel:1")}
		primary := &server{Info: fields{"role": "master", "run_id": "new:1"}}
		for entry, own := range map[int]*server{0: primary, 2: {Info: fields{"role": "slave", "run_id": "replica:1"}}} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if got := r.askSentinel(ctx, &answers{Own: own, Primary: primary}, wire.StatusHealthy); got.OwnEntry != entry || got.OtherPrimary {
				t.Errorf("want entry %d, and no other primary; got %+v", entry, got)
			}
			cancel()
		}
	})
}
