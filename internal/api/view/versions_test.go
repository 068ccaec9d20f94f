package view

import "testing"

func TestTheNewestVersionIsFoundByItsNumbers(t *testing.T) {
	newest := Newest{}
	for _, version := range []string{"unstable", "7.0", "7.0.15", "", "7.0.9"} {
		newest.Add("redis", version)
	}
	if newest["redis"] != "7.0.15" {
		t.Errorf("want 7.0.15 as the newest; got %v", newest)
	}
}
