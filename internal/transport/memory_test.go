package transport_test

import (
	"fmt"
	"io"
	"net/http"
	"runtime"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// TestAKeptConnectionTakesLittleMemory measures both ends of connections to different nodes, whose certificates are all known.
func TestAKeptConnectionTakesLittleMemory(t *testing.T) {
	const nodes, most = 200, 120 << 10
	prod := transporttest.NewAuthority(t, "prod")
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), IdlePerHost: 1})
	var urls []string
	for i := range nodes {
		address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", fmt.Sprint("redis-", i))),
			Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "x") })})
		urls = append(urls, "https://"+address)
	}
	before := inUse()
	for i, url := range urls {
		for range 3 {
			if got := ask(transport.ExpectNode(t.Context(), "orders", fmt.Sprint("redis-", i)), client, url); got != "x" {
				t.Fatal(got)
			}
		}
	}
	if each := (inUse() - before) / nodes; each > most {
		t.Errorf("a connection takes %d KiB at both ends together, more than %d", each>>10, most>>10)
	} else {
		t.Logf("a connection takes %d KiB at both ends together", each>>10)
	}
}

func inUse() uint64 {
	for range 3 { // each garbage collection shrinks the goroutine stacks further
		runtime.GC()
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc + stats.StackInuse
}
