package testenv

import "testing"

func TestOnlyATestBesideAnotherWaitsForSpareTime(t *testing.T) {
	wantLooks := func(t *testing.T, want int) {
		t.Helper()
		looks := 0
		admit(t, func(testing.TB) bool {
			looks++
			return looks == 2
		})
		if looks != want {
			t.Errorf("want %d looks at the processors; got %d", want, looks)
		}
	}
	t.Run("the first", func(t *testing.T) {
		wantLooks(t, 0)
		wantLooks(t, 0) // a second lab of the same test
		t.Run("beside it", func(t *testing.T) { wantLooks(t, 2) })
	})
	t.Run("after it", func(t *testing.T) { wantLooks(t, 0) })
}
