//go:build outside

package redis

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestABadLineAndItsRepairReachAChatAcrossTheLeadersDeath(t *testing.T) {
	t.Parallel()
	messages := make(chan string, 100)
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			Blocks []struct {
				Text     struct{ Text string }
				Elements []struct{ Text string }
			}
		}
		if json.NewDecoder(r.Body).Decode(&body) == nil && strings.Contains(body.Blocks[0].Text.Text, "would not start again") {
			messages <- body.Blocks[0].Text.Text + "\n" + body.Blocks[1].Elements[0].Text
		}
	}))
	defer chat.Close()
	in := drivertest.NewLab(t)
	l := replicated(in, testenv.Redis(t), "", "save \"\"\ninclude "+in.Dir+"/conf.d/*.conf")
	f := l.AttachWith(fmt.Sprintf("notify: [{name: chat, format: slack, url_file: %q, events: [cluster.finding]}]", l.WriteFile("chat.url", chat.URL)))
	defer f.ShowIfFailed()
	f.AwaitNoHarm(l.servers[0])
	hears := func(parts ...string) {
		t.Helper()
		began := time.Now()
		for heard := ""; ; {
			select {
			case heard = <-messages:
			case <-time.After(2 * time.Minute):
				t.Fatalf("want a message with %q; the last was %q", parts, heard)
			}
			if strings.Contains(heard, "ended: ") != (parts[0] == "ended: ") { // a new leader may repeat a message
				continue
			}
			t.Logf("after %s: %s", time.Since(began).Round(time.Second), heard)
			for _, part := range parts {
				if !strings.Contains(heard, part) {
					t.Errorf("want %q in the message", part)
				}
			}
			return
		}
	}
	file := l.WriteFile("conf.d/edit.conf", "hz 10\nmaxmemroy 1gb\n")
	hears("line 2 of "+file, "Correct", "/clusters/"+drivertest.ClusterID)
	f.Replicas[0].Kill()
	l.Must(os.Remove(file))
	l.Must(f.Replicas[0].Start(t.Context()))
	hears("ended: ", "It has lasted")
}
