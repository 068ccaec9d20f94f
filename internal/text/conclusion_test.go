package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAConclusionNamesWhatWasLeftOutAndWhatADriverCannotSee(t *testing.T) {
	skipped := func(driver string, clusters bool) *record.Conclusion {
		c := &record.Conclusion{Clusters: clusters}
		c.Add("a", record.OmissionReason{Code: record.CauseNotNeeded, Need: record.EffectRestart, Unwatched: driver})
		return c
	}
	for want, c := range map[string]*record.Conclusion{
		"":                                  {},
		"the primaries are a, b and 7 more": {Primaries: &record.SomeNodes{Nodes: []string{"a", "b"}, Count: 9}},
		"left out nodes of a (no restart needed)": skipped("", true),

		"left out a (no restart needed)|The redis driver does not see an edit of the server's files, so a may still need a restart.": skipped("redis", false),

		"left out a (no restart needed)|The patroni driver does not see an edit of the server's files, so a may still need a restart.": skipped("patroni", false),
	} {
		text := ForConclusion(c)
		if got := strings.Join(append([]string{text.Message}, text.Notes...), "|"); got != want {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
