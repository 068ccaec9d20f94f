package transport_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// BenchmarkConnections measures the combined CPU time of client and server for one request. It compares a reused connection, a
// resumed TLS session and a full handshake.
func BenchmarkConnections(b *testing.B) {
	prod := transporttest.NewAuthority(b, "prod")
	url := "https://" + listen(b, transport.ServerConfig{TLS: prod.Credentials(b, prod.Node("orders", "redis-1"))})
	ctx := transport.ExpectNode(b.Context(), "orders", "redis-1")
	for _, kind := range []string{"kept", "resumed", "new"} {
		b.Run(kind, func(b *testing.B) {
			config := transport.ClientConfig{TLS: prod.Credentials(b, prod.Controller("core-1")), IdlePerHost: 1, NewConnections: kind != "kept"}
			client := clientOf(b, config)
			ask(ctx, client, url)
			used := processorTime()
			for b.Loop() {
				if kind == "new" {
					config.TLS = prod.Credentials(b, prod.Controller("core-1"))
					client = clientOf(b, config)
				}
				ask(ctx, client, url)
			}
			b.ReportMetric(float64((processorTime()-used).Microseconds())/float64(b.N), "processor-µs/op")
		})
	}
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
