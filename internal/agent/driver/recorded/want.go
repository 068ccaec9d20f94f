package recorded

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// Want describes the facts that a table row expects. The zero value is a HEALTHY server that needs no hand-over and is safe to stop.
type Want struct {
	Status       string // HEALTHY if empty
	HandOverMode driver.HandOverMode
	// These fields are patterns, as described at Text(). If a field is omitted, the fact must be empty.
	Reason, UnsafeToStop, Downtime, Offline, Loss, NeedsRestart string
	// Unsupported and Unknown are patterns too. If either is set, Check ignores the other facts, as the agent does.
	Unsupported, Unknown string
	RestartCures         bool
	// Role is checked only if it is set. It is compared with the role of the node or, if the node has no role, of its first shard.
	Role string
}

// Check fails the test if a fact differs from w.
func (w Want) Check(t testing.TB, f driver.Facts) {
	t.Helper()
	if err := w.Compare(f); err != nil {
		t.Error(err)
	}
	reasonsAreWhole(t, f)
}

// reasonsAreWhole fails the test if a reason lacks its key, or if the control plane would shorten its advice.
func reasonsAreWhole(t testing.TB, f driver.Facts) {
	t.Helper()
	all := slices.Concat(f.Reasons, f.Obstacles, f.Lasting)
	if f.Writes.Is(record.WritesDown) {
		all = append(all, f.NoWrites)
	}
	for _, r := range all {
		if r.Key == "" {
			t.Errorf("want a key for each reason; got none for %q", r)
		}
		if len(r.Advice) > record.MaxAdvice {
			t.Errorf("want advice of at most %d bytes; got %d: %s", record.MaxAdvice, len(r.Advice), r.Advice)
		}
	}
	if want := record.JoinReasons(f.Reasons...).String(); f.Reason != want {
		t.Errorf("want the reason that Degrade has made, %q; got %q", want, f.Reason)
	}
}

// Values checks the keys and members of reasons against a pattern. A reason has the form "key", or "key(down a, unfit b, c; lacks 1)".
func Values(t testing.TB, reasons []record.NodeReason, want string) {
	t.Helper()
	var all []string
	for _, r := range reasons {
		var members []string
		for _, m := range r.Members {
			members = append(members, strings.TrimSpace(string(m.State)+" "+m.Name))
		}
		about := strings.Join(members, ", ")
		if r.Lacks > 0 {
			about = agent.JoinReasons(about, fmt.Sprint("lacks ", r.Lacks))
		}
		all = append(all, strings.TrimSuffix(string(r.Key)+"("+about+")", "()"))
	}
	if got := strings.Join(all, " "); !matches("<"+got+">", "<"+want+">") {
		t.Errorf("want the reasons %q; got %q", want, got)
	}
}

// Compare returns an error that lists each fact that differs from w, or nil. A recording test uses it to wait for a state.
func (w Want) Compare(f driver.Facts) error {
	if w.Unsupported != "" || f.Cause(driver.Unsupported) != "" {
		return compare("Unsupported", f.Cause(driver.Unsupported), w.Unsupported)
	}
	if w.Unknown != "" || f.Unknown != "" {
		return compare("Unknown", f.Unknown, w.Unknown)
	}
	var errs []error
	if f.RestartCures != w.RestartCures {
		errs = append(errs, fmt.Errorf("want RestartCures %t; got %t", w.RestartCures, f.RestartCures))
	}
	if status := cmp.Or(w.Status, wire.StatusHealthy); f.Status != status {
		errs = append(errs, fmt.Errorf("want Status %s; got %q", status, f.Status))
	}
	if f.HandOverMode != w.HandOverMode {
		errs = append(errs, fmt.Errorf("want HandOverMode %s; got %s", modeNames[w.HandOverMode], modeNames[f.HandOverMode]))
	}
	role := f.Role
	if role == "" && len(f.Shards) > 0 {
		role = f.Shards[0].Role
	}
	if w.Role != "" && role != w.Role {
		errs = append(errs, fmt.Errorf("want Role %s; got %q", w.Role, role))
	}
	return errors.Join(append(errs,
		compare("Reason", f.Reason, w.Reason),
		compare("UnsafeToStop", f.UnsafeToStop(), w.UnsafeToStop),
		compare("Downtime", f.Cause(driver.Downtime), w.Downtime),
		compare("Offline", f.Cause(driver.Offline), w.Offline),
		compare("Loss", f.Cause(driver.Loss), w.Loss),
		compare("NeedsRestart", f.NeedsRestart, w.NeedsRestart))...)
}

var modeNames = map[driver.HandOverMode]string{
	driver.NoHandOverNeeded: "None", driver.CanHandOver: "CanHandOver", driver.CannotHandOver: "CannotHandOver", driver.Alone: "Alone",
}

// Text checks that the actual text contains the pattern, in which "…" matches any text. An empty pattern matches only the empty
// string.
func Text(t testing.TB, name, got, pattern string) {
	t.Helper()
	if err := compare(name, got, pattern); err != nil {
		t.Error(err)
	}
}

// Error checks that the message of err contains the pattern, in which "…" matches any text. An empty pattern expects no error.
func Error(t testing.TB, err error, pattern string) {
	t.Helper()
	message := ""
	if err != nil {
		message = err.Error()
	}
	Text(t, "the error", message, pattern)
}

func compare(name, got, pattern string) error {
	if matches(got, pattern) {
		return nil
	}
	return fmt.Errorf("want %s %q; got %q", name, pattern, got)
}

func matches(text, pattern string) bool {
	if pattern == "" || text == "" {
		return text == pattern
	}
	for part := range strings.SplitSeq(pattern, "…") {
		var found bool
		_, text, found = strings.Cut(text, part)
		if !found {
			return false
		}
	}
	return true
}

// Lasting checks the obstacles that need an operator against a pattern. Each has the form "kind: cause. Advice".
func Lasting(t testing.TB, f driver.Facts, pattern string) {
	t.Helper()
	var all []string
	for _, o := range f.Lasting {
		all = append(all, fmt.Sprintf("%s: %s. %s", o.Obstacle, o.Cause, o.Advice))
	}
	Text(t, "Lasting", strings.Join(all, " "), pattern)
}
