package installer

import "testing"

func TestAReleaseSeriesIsAVersionWithoutItsLastNumber(t *testing.T) {
	for change, want := range map[Change]bool{
		{"redis-server", "5:7.0.15-1~deb12u1", "5:7.0.16-1"}:     true,
		{"redis-server", "5:7.0.15-1", "6:7.2.4-1rl1~bookworm1"}: false,
		{"postgresql-15", "15.3-0+deb12u1", "15.10-0+deb12u1"}:   true,
		{"postgresql", "15+248", "16+257"}:                       false,
		{"postgresql-common", "248", "257"}:                      true,
		{"mariadb-server", "1:10.11.6-0", "1:11.4.2-1"}:          false,
		{"opensearch", "2.18.0", "2.19.1"}:                       true,
		{"opensearch", "2.19.1", "3.0.0"}:                        false,
		{"mongodb-org-server", "7.0.9", "7.0.14"}:                true,
		{"base-files", "12.4+deb12u5", "12.4+deb12u9"}:           true,
		{"base-files", "12.4+deb12u5", "13.8"}:                   false,
		{"base-files", "12ubuntu4.6", "13ubuntu10"}:              false,
	} {
		got := change.InSeries()
		if change.Package == "base-files" {
			got = change.keepsSystem()
		}
		if got != want {
			t.Errorf("%s: want the same series %v; got %v", change, want, got)
		}
	}
}

func TestAVersionIsNamedInFullOrByItsNumbers(t *testing.T) {
	for named, want := range map[string]bool{
		"7.0.15": true, "7.0": true, "5:7.0.15-1~deb12u1": true, "7.0.15-1~deb12u1": true, "7.0.15-MariaDB-log": true, "v7.0.15": true,
		"7.0.1": false, "7.0.15-1~deb12u2": false, "7.0.15.1": false, "": false, "latest": false,
	} {
		if got := IsVersion("5:7.0.15-1~deb12u1", named); got != want {
			t.Errorf("%q: want %v; got %v", named, want, got)
		}
	}
}
