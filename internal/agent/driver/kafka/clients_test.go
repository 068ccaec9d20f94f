//go:build outside

package kafka

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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

// ByHand restarts all nodes. A broker that is stopped hands its partitions over by itself. It gets them back by a preferred leader
// election, which Kafka would otherwise run up to five minutes later, outside the measurement.
func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "restarts and preferred leader elections", Servers: l.Servers, Restart: func(s *drivertest.Server) {
		l.Restart(s)
		l.until("the preferred leaders are elected", func(ctx context.Context) error {
			topics, err := l.admin.ListTopics(ctx, "numbers")
			if err != nil {
				return err
			}
			results, err := l.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, topics.TopicsSet())
			for _, result := range results["numbers"] {
				if !errors.Is(result.Err, kerr.ElectionNotNeeded) {
					err = errors.Join(err, result.Err)
				}
			}
			return err
		})
	}}
}
