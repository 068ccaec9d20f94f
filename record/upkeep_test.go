package record

import "testing"

func TestADatastoreIsForeignOnlyIfBothAreKnownAndDiffer(t *testing.T) {
	of := func(driver string, marks ...string) *Upkeep { return &Upkeep{Driver: driver, Marks: marks} }
	for _, c := range []struct {
		a, b *Upkeep
		want bool
	}{
		{nil, of("redis", "a"), false},
		{of(""), of("redis", "a"), false},
		{of("service"), of("redis", "a"), false},
		{of("redis"), of("redis", "a"), false},
		{of("redis", "b", "a"), of("redis", "a", "c"), false},
		{of("postgresql", "7"), of("patroni", "7"), false},
		{of("redis", "b"), of("redis", "a"), true},
		{of("mongodb"), of("redis"), true},
	} {
		if c.a.Foreign(c.b) != c.want || c.b.Foreign(c.a) != c.want {
			t.Errorf("want %t for %+v and %+v", c.want, c.a, c.b)
		}
	}
}
