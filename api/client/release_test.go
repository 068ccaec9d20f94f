package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func TestAServerThatIsTooOldGetsNoWrite(t *testing.T) {
	for version, tooOld := range map[string]bool{"0.0.0+2088.g1f2129f": true, "0.0.0+2287.gdf978fb": false, "devel": false} {
		var writes atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				writes.Add(1)
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"version": %q, "id": "r", "state": "RUNNING", "cluster": "c"}`, version)
		}))
		c, err := client.New(client.Config{Servers: []string{server.URL}, Version: "test"})
		if err != nil {
			t.Fatal(err)
		}
		_, write := c.Command(t.Context(), "r", record.Command{Verb: record.VerbPause})
		_, read := c.Run(t.Context(), "r")
		for _, err := range []error{write, read} {
			refusal, _ := errors.AsType[*client.Error](err)
			if tooOld != (err != nil) || tooOld && (refusal == nil || !refusal.TooOld || !strings.Contains(refusal.Message, "Stop all replicore processes")) {
				t.Errorf("%s: want a refusal with the way to upgrade: %t; got %v", version, tooOld, err)
			}
		}
		if got := writes.Load(); (got == 0) != tooOld {
			t.Errorf("%s: the server got %d writes", version, got)
		}
		server.Close()
	}
}
