package yamltree_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/yamltree"
)

func TestALineIsReadWithoutWhatIsAroundIt(t *testing.T) {
	for _, text := range []string{"rpl_x", "rpl_x\n", "rpl_x\r\n", "\ufeffrpl_x\r", " rpl_x\t", "\ufeff\nrpl_x\u00a0"} {
		if got, err := yamltree.Line(text); got != "rpl_x" || err != nil {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"\"secret\"\r\n": "begins and ends with \"", "'secret'": "begins and ends with '", "secret\nsecret": "several lines", "sec\x1bret": "control character",
	} {
		if got, err := yamltree.Line(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "ret") {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "\"", "say \"x\"", "\"a\" or b"} {
		if got, err := yamltree.Line(text); got != text || err != nil {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	}
	if err := yamltree.CheckVisible("or\u200bders"); err == nil || !strings.Contains(err.Error(), "character 3 is a zero-width space") {
		t.Errorf("a zero-width space is reported as %v", err)
	}
}

func TestMarksAndFillersThatShowNothingAreInvisible(t *testing.T) {
	for text, want := range map[string]int{"PRIMARY\ufe0f": 7, "\ufe0fa": 0, "a\u034fb": 1, "a\u3164": 1, "a\u2800": 1, "db-1\ufe0f": 4,
		"⚠\ufe0f": -1, "1\ufe0f\u20e3": -1, "e\u0301": -1} {
		if at, _ := yamltree.Invisible(text); at != want {
			t.Errorf("%+q: at %d, wanted %d", text, at, want)
		}
	}
}
