package wait_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/tests/wait"
)

// ended is a fake testing.TB that records the failure message.
type ended struct {
	testing.TB
	why string
}

func (e *ended) Fatalf(format string, args ...any) { e.why = fmt.Sprintf(format, args...) }

func TestAWaitInVainNamesWhatWasWaitedForAndTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		test := &ended{TB: t}
		wait.Within(time.Second).For(test, "a leader", func() error { return errors.New("connection refused") })
		if want := "waited 1s in vain: a leader: connection refused"; test.why != want {
			t.Errorf("the test ends with %q, want %q", test.why, want)
		}
	})
}

func TestATryThatOutlastsTheBoundIsNotTheLastOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		wait.Within(time.Second).Until(t, "a second try", func() bool {
			time.Sleep(time.Minute)
			tries++
			return tries == 2
		})
	})
}
