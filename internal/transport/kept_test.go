package transport_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

func TestServersThatHaveAConnectionKeepItWhereMoreAreAskedInTurn(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), IdlePerHost: 1, IdleTimeout: time.Hour, Servers: 2})
	nodes := []string{"redis-1", "redis-2", "redis-3"}
	urls := map[string]string{}
	for _, node := range nodes {
		urls[node] = "https://" + listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", node))})
	}
	first := map[string]string{}
	for round := range 3 {
		for _, node := range nodes {
			got := ask(transport.ExpectNode(t.Context(), "orders", node), client, urls[node])
			if !strings.Contains(got, "/controller/core-1 from ") {
				t.Fatal(got)
			}
			switch {
			case round == 0:
				first[node] = got
			case node == "redis-3" && (got == first[node] || !strings.HasSuffix(got, " resumed")):
				t.Errorf("a server without a kept connection: %q, then %q", first[node], got)
			case node != "redis-3" && got != first[node]:
				t.Errorf("a server with a kept connection: %q, then %q", first[node], got)
			}
		}
	}
}

func TestAServerThatIsNoLongerAskedGivesItsConnectionToAnother(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), IdlePerHost: 1, IdleTimeout: time.Nanosecond, Servers: 1})
	for _, node := range []string{"redis-1", "redis-2"} {
		url := "https://" + listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", node)), Handler: saysClose})
		if got := ask(transport.ExpectNode(t.Context(), "orders", node), client, url); got != "false" {
			t.Errorf("%s is asked to close the connection: %s", node, got)
		}
	}
}

// saysClose answers whether the client closes the connection after the request.
var saysClose = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, r.Close) })
