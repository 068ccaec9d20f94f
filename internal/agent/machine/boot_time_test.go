package machine

import (
	"testing"
	"time"
)

func TestAnInterruptionDoesNotMoveTheTimeOfTheBoot(t *testing.T) {
	interruption := time.Hour
	got := bootTime(func() time.Time {
		read := time.Now().Add(-interruption)
		interruption = 0
		return read
	})
	if want := kernelStart(); got.Sub(want).Abs() > time.Minute {
		t.Errorf("want about %s; got %s", want, got)
	}
}
