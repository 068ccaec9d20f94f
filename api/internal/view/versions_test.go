package view

import "testing"

func TestVersionsAreComparedByTheirLeadingNumbers(t *testing.T) {
	for _, c := range []struct {
		version, than string
		older         bool
	}{
		{"7.0.9", "7.0.15", true}, {"7.0.15", "7.0.9", false}, {"6.2.14", "7.0.1", true}, {"9.6", "16.4", true}, {"v3.5.9", "3.5.12", true},
		{"7.0.15", "7.0.15", false}, {"7.0", "7.0.15", false}, {"7.0.15", "7.0", false}, {"7.1", "7.10.1", true},
		{"16.4 (Debian)", "16.4", false}, {"10.11.6-MariaDB", "10.11.6-log", false},
		{"", "7.0", false}, {"7.0", "", false}, {"unstable", "7.0", false}, {"7.0", "unstable", false},
	} {
		if got := Older(c.version, c.than); got != c.older {
			t.Errorf("want %q older than %q to be %v; got %v", c.version, c.than, c.older, got)
		}
	}
	newest := Newest{}
	for _, version := range []string{"unstable", "7.0", "7.0.15", "", "7.0.9"} {
		newest.Add("redis", version)
	}
	if newest["redis"] != "7.0.15" {
		t.Errorf("want 7.0.15 as the newest; got %v", newest)
	}
}
