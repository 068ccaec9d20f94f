//go:build outside

package kafka

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func (l *lab) Clients() []drivertest.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(slices.DeleteFunc(slices.Clone(l.brokers), func(a string) bool { return a == "" })...),
		kgo.DefaultProduceTopic("numbers"), kgo.DialTLSConfig(l.ClientTLS()), kgo.SASL(plain.Auth{User: "admin", Pass: "admin-password"}.AsMechanism()))
	l.Must(err)
	l.Cleanup(client.Close)
	return []drivertest.Client{{Name: "franz-go", Write: func(ctx context.Context, n int) error {
		time.Sleep(50 * time.Millisecond) // faster clients would leave a starting JVM no processor time
		return client.ProduceSync(ctx, kgo.KeyStringRecord(strconv.Itoa(n), strconv.Itoa(n))).FirstErr()
	}}}
}

// ByHand restarts all nodes. A broker that is stopped hands its partitions over by itself.
func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "plain restarts", Servers: l.Servers, Restart: l.Restart}
}
