package testenv_test

import (
	"os"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestAFreePortIsReturnedOnce(t *testing.T) {
	seen := map[int]bool{}
	for range 100 {
		port := testenv.FreePort(t)
		if seen[port] {
			t.Fatalf("port %d was returned twice", port)
		}
		seen[port] = true
		if port >= 32768 {
			t.Fatalf("port %d can be taken by an outgoing connection while its server restarts", port)
		}
	}
}
