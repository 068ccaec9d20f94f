// Package wait lets tests poll for a condition. It also works inside testing/synctest.
package wait

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// Timeout is the default limit for waits that take seconds on an idle machine. It is generous, because the machine may be busy.
const Timeout = 3 * time.Minute

// Within is a custom timeout. Use it for waits that take minutes, or to assert that something happens quickly.
type Within time.Duration

// For calls try() until it succeeds. After Timeout, the test fails with the given description and the last error.
func For(t testing.TB, what string, try func() error) {
	t.Helper()
	Within(Timeout).For(t, what, try)
}

// Until polls a condition until it is true. After Timeout, the test fails.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Within(Timeout).Until(t, what, holds)
}

// ForText calls read() until its result contains the given text, and returns that result.
func ForText(t testing.TB, part string, read func() string) (text string) {
	t.Helper()
	For(t, fmt.Sprintf("the text %q", part), func() error {
		if text = read(); !strings.Contains(text, part) {
			return fmt.Errorf("it is not in:\n%s", text)
		}
		return nil
	})
	return text
}

// For calls try() until it succeeds. After the timeout w, the test fails.
func (w Within) For(t testing.TB, what string, try func() error) {
	t.Helper()
	begun := time.Now()
	for {
		// Check the time before the attempt, so that one last attempt starts after the timeout.
		late := time.Since(begun) > time.Duration(w)
		err := try()
		if err == nil {
			return
		}
		if late {
			t.Fatalf("waited %s in vain: %s: %v", time.Duration(w), what, err)
			return
		}
		// Back off gradually. Short waits end quickly, and long waits leave the CPU to the work that they wait for.
		time.Sleep(min(max(time.Since(begun)/20, time.Millisecond), 200*time.Millisecond))
	}
}

var errFalse = errors.New("it is not so")

// Until polls a condition until it is true. After the timeout w, the test fails.
func (w Within) Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	w.For(t, what, func() error {
		if !holds() {
			return errFalse
		}
		return nil
	})
}
