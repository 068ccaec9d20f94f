//go:build integration

package redis

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func (l *lab) Clients() []drivertest.Client {
	options := goredis.UniversalOptions{Addrs: []string{fmt.Sprint("127.0.0.1:", l.ports[0])}, Password: adminPassword, TLSConfig: l.ClientTLS()}
	switch {
	case l.slots != nil:
		options.Addrs = l.slots.Options().Addrs
	case l.sentinels != nil:
		options.Addrs, options.MasterName = nil, "orders"
		for _, sentinel := range l.sentinels {
			options.Addrs = append(options.Addrs, sentinel.Options().Addr)
		}
	}
	open := func(name string, options goredis.UniversalOptions) drivertest.Client {
		client := goredis.NewUniversalClient(&options)
		l.Cleanup(func() { _ = client.Close() })
		return drivertest.Client{Name: name, Write: func(ctx context.Context, n int) error { return client.Set(ctx, strconv.Itoa(n), 1, 0).Err() }}
	}
	patient := options
	if l.slots != nil {
		patient.MaxRedirects = 30
	} else {
		patient.MaxRetries = 30
	}
	return []drivertest.Client{open("go-redis", options), open("go-redis with 30 retries", patient)}
}

func (l *lab) ByHand() drivertest.ByHand {
	byHand := drivertest.ByHand{Name: "a plain restart", Servers: l.Primaries(l.Context()), Restart: l.Restart}
	after := func(name string, failOver func(primary *drivertest.Server) error) {
		byHand.Name, byHand.Restart = name, func(s *drivertest.Server) {
			wait.For(l, "the failover begins", func() error { return failOver(s) })
			wait.Until(l, "the old primary follows", func() bool {
				return strings.Contains(l.client(s).Info(l.Context(), "replication").Val(), "master_link_status:up")
			})
			l.Restart(s)
		}
	}
	switch {
	case l.slots != nil:
		after("CLUSTER FAILOVER", func(primary *drivertest.Server) error {
			port := fmt.Sprintf("master_port:%d\r", l.ports[slices.Index(l.servers, primary)])
			at := slices.IndexFunc(l.clients, func(c *goredis.Client) bool { return strings.Contains(c.Info(l.Context(), "replication").Val(), port) })
			return l.clients[at].ClusterFailover(l.Context()).Err()
		})
	case l.sentinels != nil:
		after("SENTINEL FAILOVER", func(*drivertest.Server) error {
			return l.sentinels[0].Do(l.Context(), "SENTINEL", "FAILOVER", "orders").Err()
		})
	}
	return byHand
}
