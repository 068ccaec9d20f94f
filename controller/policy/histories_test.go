package policy_test

import (
	"cmp"
	"errors"
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"pgregory.net/rapid"
)

// TestMain asks for 300 histories per test, unless RAPID_CHECKS is set. With -short, rapid runs a fifth of them.
// The histories are always the same, unless RAPID_SEED is given.
func TestMain(m *testing.M) {
	if err := errors.Join(flag.Set("rapid.checks", cmp.Or(os.Getenv("RAPID_CHECKS"), "300")), flag.Set("rapid.seed", cmp.Or(os.Getenv("RAPID_SEED"), "1"))); err != nil {
		panic(err)
	}
	debug.SetGCPercent(400) // a history makes much garbage and keeps little
	os.Exit(m.Run())
}

// judge runs a property test on random histories.
func judge(t *testing.T, history func(*rapid.T)) {
	t.Parallel()
	rapid.Check(t, history)
}
