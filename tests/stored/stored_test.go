package stored

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestARenamedOrChangedFieldIsALossAndANewFieldIsNot(t *testing.T) {
	decode := func(text string) (value any) {
		Must(t, json.Unmarshal([]byte(text), &value))
		return value
	}
	for now, want := range map[string]string{
		`{"stops": [{"held": true, "new": 1}], "new": 1}`: "",
		`{"stops": [{"holds": true}]}`:                    ".stops[0].held",
		`{"stops": [{"held": false}]}`:                    ".stops[0].held",
		`{"stops": []}`:                                   ".stops",
		`{}`:                                              ".stops",
	} {
		if got, _, _ := strings.Cut(strings.Join(lost("", decode(`{"stops": [{"held": true}]}`), decode(now)), ""), ":"); got != want {
			t.Errorf("%s: want the loss %q; got %q", now, want, got)
		}
	}
}
