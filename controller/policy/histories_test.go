package policy_test

import (
	"errors"
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"pgregory.net/rapid"
)

// TestMain makes every go test judge the same few histories, so that it never fails by chance. If -rapid.checks says how many, as make soak
// does, they are others each time.
func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "rapid.checks" })
	if !given {
		if err := errors.Join(flag.Set("rapid.checks", "300"), flag.Set("rapid.seed", "1")); err != nil {
			panic(err)
		}
	}
	debug.SetGCPercent(400) // a history leaves much behind and keeps little
	os.Exit(m.Run())
}

// judge has a world judge random histories.
func judge(t *testing.T, history func(*rapid.T)) {
	t.Parallel()
	rapid.Check(t, history)
}
