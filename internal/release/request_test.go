package release

import "testing"

func TestARequestedVersionIsComparedWithTheServers(t *testing.T) {
	for _, c := range []struct {
		runs           Release
		asked          string
		lacks, refused bool
	}{
		{Release{"postgresql", "15.8"}, "", false, false},
		{Release{"postgresql", "15.8"}, "15", false, false},
		{Release{"postgresql", "15.8"}, "15.8-0+deb12u1", false, false},
		{Release{"postgresql", "15.8"}, "15.9", true, false},
		{Release{"postgresql", "15.8"}, "16", true, true},
		{Release{"patroni", "15.8"}, "16.1", true, true},
		{Release{"patroni", "15.8"}, "4.0.4", false, false},
		{Release{"redis", "7.0.15"}, "5:7.0.15-1", false, false},
		{Release{"redis", "7.0.15"}, "7", false, false},
		{Release{"redis", "7.0.15"}, "7.2.4", true, true},
		{Release{"redis", ""}, "7.2.4", false, false},
		{Release{"service", "1.4.2"}, "1.5.0", true, false},
	} {
		if lacks, why := c.runs.Lacks(c.asked), c.runs.CheckMinor(c.asked); lacks != c.lacks || (why != nil) != c.refused {
			t.Errorf("want %+v; got %t and %+v", c, lacks, why)
		}
	}
}
