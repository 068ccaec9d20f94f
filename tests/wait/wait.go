// Package wait is how tests wait for something that they can only find out by asking again. It also works in a bubble of testing/synctest.
package wait

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// Timeout bounds a wait for something that takes seconds on an idle machine. It judges nothing: the machine may be busy.
const Timeout = 3 * time.Minute

// Within is another bound than Timeout: for what takes minutes, or what has to happen in time.
type Within time.Duration

// For repeats try until it succeeds. If that does not happen, the test ends with what was waited for, and the last error.
func For(t testing.TB, what string, try func() error) {
	t.Helper()
	Within(Timeout).For(t, what, try)
}

// Until is For with a condition that has no reason to give.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Within(Timeout).Until(t, what, holds)
}

// ForText waits until what read returns contains a part, and returns it.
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

// For is the function For with this bound.
func (w Within) For(t testing.TB, what string, try func() error) {
	t.Helper()
	begun := time.Now()
	for {
		late := time.Since(begun) > time.Duration(w) // before the try: the last one begins after the bound
		err := try()
		if err == nil {
			return
		}
		if late {
			t.Fatalf("waited %s in vain: %s: %v", time.Duration(w), what, err)
			return
		}
		// A short wait ends at once, and a long one leaves the processors to what it waits for.
		time.Sleep(min(max(time.Since(begun)/20, time.Millisecond), 50*time.Millisecond))
	}
}

var errFalse = errors.New("it is not so")

// Until is the function Until with this bound.
func (w Within) Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	w.For(t, what, func() error {
		if !holds() {
			return errFalse
		}
		return nil
	})
}
