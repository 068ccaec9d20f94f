package console

import (
	"strings"
	"testing"
)

func TestAFrameIsDrawnOverThePreviousOne(t *testing.T) {
	var out strings.Builder
	l := &Live{Out: &out, Size: func() (int, int) { return 20, 6 }}
	l.Draw(func(int) []string { return []string{"one", "two", "three"} })
	l.Draw(func(int) []string { return []string{"1", "2", "3", "4", "5", "6", "7"} })
	l.Draw(func(int) []string { return []string{"end"} })
	want := "\rone\x1b[K\n\rtwo\x1b[K\n\rthree\x1b[K\n\x1b[J" +
		"\x1b[3A\r1\x1b[K\n\r2\x1b[K\n\r3\x1b[K\n\r4\x1b[K\n\r…\x1b[K\n\x1b[J" +
		"\x1b[5A\rend\x1b[K\n\x1b[J"
	if out.String() != want {
		t.Fatalf("want the second frame over the first; got %q", out.String())
	}
}
