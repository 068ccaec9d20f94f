package membership_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/etcdtest"
)

func TestTheNewestConnectionOfAnAgentWinsWhicheverRegistersLast(t *testing.T) {
	client, _ := etcdtest.Dial(t, etcdtest.Start(t, 1))
	relay := membership.NewRelay(client, "/test", etcdtest.Log(t, "relay"))
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	// register returns the relay's first response, and the connection number that the key has afterwards.
	register := func(number int64, journal string) (string, int64) {
		agent, replica := net.Pipe()
		context.AfterFunc(ctx, func() { _ = agent.Close() })
		serving.Go(func() {
			_ = relay.ServeTunnel(ctx, replica, membership.Connection{Number: number}, func() time.Duration { return time.Hour }, func(*membership.Node) error { return nil })
		})
		// The relay must ignore the connection that the agent itself claims.
		_, _ = fmt.Fprintf(agent, `{"ttl": 60, "node": {"cluster_id": "c", "node_id": "n", "journal_id": %q, "connection": {"number": 99}}}`+"\n", journal)
		lines := bufio.NewScanner(agent)
		lines.Scan()
		answer := lines.Text()
		serving.Go(func() {
			for lines.Scan() {
			}
		})
		key, err := relay.Read(ctx, "c", "n")
		if err != nil {
			t.Fatal(err)
		}
		return answer, key.Connection.Number
	}
	for _, c := range []struct {
		number, wins    int64
		journal, answer string
	}{{2, 2, "j", `"registered":true`}, {1, 2, "j", "a newer one"}, {3, 3, "j", `"registered":true`}, {4, 3, "other", "another journal"}} {
		if answer, wins := register(c.number, c.journal); wins != c.wins || !strings.Contains(answer, c.answer) {
			t.Errorf("connection %d of journal %s gets %s, and the key names %d", c.number, c.journal, answer, wins)
		}
	}
}
