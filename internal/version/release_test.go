package version_test

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/version"
)

func TestOnlyAProgramFromBeforeThePreviousReleaseIsTooOld(t *testing.T) {
	for _, c := range []struct {
		announced int
		text      string
		want      bool
	}{
		{version.Release + 1, "3.0.0", false},
		{version.Release, "0.0.0+1.g0123abc", false}, // built from a shallow clone
		{version.Release - 1, "", false},
		{0, "0.0.0+2287.gdf978fb", false},
		{0, "0.0.0+1.gdf978fb", false},
		{0, "0.0.0+2290.g0123abc.dirty", false},
		{0, "0.0.0+2286.g1731145", true},
		{0, "0.0.0+2088.g1f2129f", true},
		{0, "v0.0.0-20270104020000-1f2129f01234", true},
		{0, "23920b0", true},
		{0, "devel", false},
		{0, "v0.0.0-20250101000000-0123456789ab", false}, // somebody else's agent
		{0, "", false},
	} {
		if got := version.TooOld(c.announced, c.text); got != c.want {
			t.Errorf("release %d, version %q: want too old: %t; got %t", c.announced, c.text, c.want, got)
		}
	}
}
