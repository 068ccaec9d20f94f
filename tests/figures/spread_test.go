package figures

import "testing"

func TestARowHasMediansAndTheRatiosOfPairs(t *testing.T) {
	got := Compared("run", "s", []float64{300, 0.5, 4}, []float64{100, 0.25, 0.25})
	if want := (Row{"run", "4.0 s (0.50–300)", "0.25 s (0.25–100)", "3.0 (2.0–16)"}); got != want {
		t.Errorf("want %q; got %q", want, got)
	}
	if got := Spread("", 0, 0); got != "0" {
		t.Errorf("want no spread of equal samples; got %q", got)
	}
}
