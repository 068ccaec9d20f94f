package etcd

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// TestAnOutageNamesEachReasonOnce also checks that errors with changing numbers do not flood the log.
func TestAnOutageNamesEachReasonOnce(t *testing.T) {
	var printed bytes.Buffer
	outage := OutageLog{Log: hclog.New(&hclog.LoggerOptions{Output: &printed}), Down: "down", Up: "up"}
	for range 2 {
		for range 3 {
			outage.Failed(errors.New("no answer"))
			outage.Failed(errors.New("refused"))
		}
		outage.Succeeded()
	}
	for i := range 100 {
		outage.Failed(fmt.Errorf("%d", i))
	}
	for text, want := range map[string]int{"no answer": 2, "refused": 2, "up": 2, "down": 4 + reasonsLogged} {
		if got := strings.Count(printed.String(), text); got != want {
			t.Errorf("%q was printed %d times, want %d:\n%s", text, got, want, &printed)
		}
	}
}
