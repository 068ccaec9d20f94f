package mask

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzNoOutputShowsASecret prints a secret between other text, both verbatim and JSON-escaped.
func FuzzNoOutputShowsASecret(f *testing.F) {
	f.Add("pä\"ss\\wörd\n🔋", "before \\", "after", uint8(1))
	f.Add("aaaa", "a", "aaa\\u0061", uint8(2))
	f.Add("12345", "1", "e5", uint8(0))
	f.Add("\\\\\\\\", "\\", "n", uint8(2))
	f.Fuzz(func(t *testing.T, secretText, before, after string, escapes uint8) {
		if len(secretText) < MinSecret || len(secretText) > MaxSecret || !utf8.ValidString(secretText) || strings.ContainsAny(secretText, "*\x00") {
			return
		}
		hide := New(secretText)
		printed := secretText
		for range escapes % maxEscapes {
			quoted, _ := json.Marshal(printed)
			printed = string(quoted[1 : len(quoted)-1])
		}
		text := before + printed + after
		if shown := hide.Text(text); strings.Contains(shown, secretText) || strings.Contains(shown, printed) {
			t.Errorf("the text %q becomes %q", text, shown)
		}
		if shown := string(hide.Tail([]byte(text))); strings.Contains(shown, secretText) {
			t.Errorf("the log %q becomes %q", text, shown)
		}
		payload, _ := json.Marshal(map[string]any{text: []any{text, 12345}})
		shown := hide.Payload(payload)
		var read map[string][]any
		if err := json.Unmarshal(shown, &read); err != nil {
			t.Fatalf("the payload %s becomes %s: %v", payload, shown, err)
		}
		for key, values := range read {
			if strings.Contains(key, secretText) || strings.Contains(values[0].(string), secretText) {
				t.Errorf("the payload %s becomes %s", payload, shown)
			}
		}
	})
}
