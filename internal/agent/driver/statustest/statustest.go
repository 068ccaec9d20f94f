// Package statustest lets a test ask a driver directly, without an agent or a control plane.
package statustest

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Watcher is a driver that is open until the test ends.
type Watcher struct {
	driver.Driver
	t       *testing.T
	Address string
}

// Open opens a driver.
func Open(t *testing.T, kind driver.Kind, c driver.Config) Watcher {
	t.Helper()
	opened, err := kind.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(opened.Close)
	return Watcher{opened, t, c.Address}
}

// Await polls Status until check() accepts the facts, and returns those facts.
func (w Watcher) Await(what string, check func(driver.Facts) bool) (f driver.Facts) {
	w.t.Helper()
	wait.For(w.t, w.Address+" "+what, func() (err error) {
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
		defer cancel()
		if f, err = w.Status(ctx); err != nil || check(f) {
			return err
		}
		time.Sleep(100 * time.Millisecond) // this sleep only saves CPU time
		return fmt.Errorf("it is %+v", f)
	})
	return f
}

// AwaitStatus waits for a status whose reason contains all of these texts.
func (w Watcher) AwaitStatus(status string, texts ...string) driver.Facts {
	w.t.Helper()
	return w.Await(fmt.Sprintf("is %s with %q", status, texts), func(f driver.Facts) bool { return f.Status == status && hasAll(f.Reason, texts) })
}

// AwaitUnsafe waits until UnsafeToStop contains all of these texts.
func (w Watcher) AwaitUnsafe(texts ...string) driver.Facts {
	w.t.Helper()
	return w.Await(fmt.Sprintf("objects with %q", texts), func(f driver.Facts) bool { return hasAll(f.UnsafeToStop(), texts) })
}

// AwaitAdvice waits for a lasting obstacle whose advice matches a regular expression, and returns the text of each group.
func (w Watcher) AwaitAdvice(pattern string) (parts []string) {
	w.t.Helper()
	advice := regexp.MustCompile(pattern)
	w.Await("advises "+pattern, func(f driver.Facts) bool {
		for _, o := range f.Lasting {
			parts = advice.FindStringSubmatch(o.Advice)
			if parts != nil {
				return true
			}
		}
		return false
	})
	return parts[1:]
}

// AwaitRefusal waits until the server is unsupported, for a reason that contains all of these texts.
func (w Watcher) AwaitRefusal(texts ...string) {
	w.t.Helper()
	w.Await(fmt.Sprintf("is refused with %q", texts), func(f driver.Facts) bool { return hasAll(f.Cause(driver.Unsupported), texts) })
}

func hasAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// Fails checks that a call has failed, and that its error contains all of these texts.
func Fails(t *testing.T, err error, texts ...string) {
	t.Helper()
	if err == nil || !hasAll(err.Error(), texts) {
		t.Fatalf("want a failure with %q; got %v", texts, err)
	}
}

// Free reports whether a server is HEALTHY, needs no operator, and can stop safely and without downtime.
func Free(f driver.Facts) bool {
	return f.Status == wire.StatusHealthy && f.UnsafeToStop() == "" && f.Cause(driver.Downtime) == "" && len(f.Lasting) == 0
}

// Notes keeps a driver's notes in memory.
type Notes map[string]string

// Get implements driver.Notes.
func (n Notes) Get(key string) string { return n[key] }

// Set implements driver.Notes.
func (n Notes) Set(key, value string) error {
	n[key] = value
	return nil
}

// Warned checks that the driver has recorded a warning with all of these texts. With no texts, it checks that there is no warning.
func (n Notes) Warned(t *testing.T, texts ...string) {
	t.Helper()
	if noted := n[driver.NoteWarning]; (noted == "") != (len(texts) == 0) || !hasAll(noted, texts) {
		t.Fatalf("want a warning with %q; got %q", texts, noted)
	}
}

// HandOver calls the HandOver of the driver, which must be a driver.Switcher.
func (w Watcher) HandOver(ctx context.Context, notes driver.Notes) error {
	return w.Driver.(driver.Switcher).HandOver(ctx, notes)
}
