package mask

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf16"
)

// randomText uses a small alphabet, so that overlaps and near matches are common. The alphabet includes parts of JSON escapes.
func randomText(r *rand.Rand, least, most int) string {
	letters := []string{"a", "a", "b", `\`, `"`, "\n", "n", "u", "0", "é", "🔋", `\u00`, `\ud83d`}
	var text strings.Builder
	for size := least + r.IntN(most-least+1); text.Len() < size; {
		text.WriteString(letters[r.IntN(len(letters))])
	}
	return text.String()
}

// asJSON escapes text in the style of a randomly chosen JSON encoder.
func asJSON(r *rand.Rand, text string) string {
	var out strings.Builder
	onlyASCII := r.IntN(2) == 0
	quoted, _ := json.Marshal(text)
	for _, char := range string(quoted[1 : len(quoted)-1]) {
		if char < 0x80 || !onlyASCII {
			out.WriteRune(char)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, char) {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.String()
}

func TestALogIsMaskedAlikeHoweverItIsCutIntoChunks(t *testing.T) {
	seeds := uint64(5000)
	if testing.Short() {
		seeds /= 5
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		var values []string
		for range 1 + r.IntN(3) {
			values = append(values, randomText(r, MinSecret, 24))
		}
		var log []byte
		for range r.IntN(8) {
			part := values[r.IntN(len(values))]
			for range r.IntN(maxEscapes) {
				part = asJSON(r, part)
			}
			if r.IntN(4) == 0 {
				part = part[:r.IntN(len(part))]
			}
			log = append(append(log, randomText(r, 0, 6)...), part...)
		}

		hide := New(values...)
		var stream Stream
		var got []byte
		for rest, most := log, 1+r.IntN(20); len(rest) > 0; {
			n := min(len(rest), 1+r.IntN(most))
			got, rest = append(got, stream.Write(hide, rest[:n])...), rest[n:]
			if len(stream.held) > hide.Reach()+100 {
				t.Fatalf("seed %d: %d bytes are held back", seed, len(stream.held))
			}
		}
		got = append(got, stream.Close(hide)...)
		if want := render(log, hide.find(log, true), 0); !bytes.Equal(got, want) {
			t.Fatalf("seed %d: with the secrets %q, the log\n%q became\n%q, want\n%q", seed, values, log, got, want)
		}
		for _, value := range values {
			if bytes.Contains(got, []byte(value)) {
				t.Fatalf("seed %d: %q shows the secret %q", seed, got, value)
			}
		}
	}
}

func TestOnlyWhatMayBecomeASecretIsHeldBack(t *testing.T) {
	hide := New("password")
	var stream Stream
	for _, step := range [][2]string{{"50%", "50%"}, {" pass", " "}, {"ed\n", "passed\n"}, {`pa\u00`, ""}, {"73sword", "***"}, {`C:\tmp`, `C:\tm`}, {"\n", "p\n"}} {
		if got := stream.Write(hide, []byte(step[0])); string(got) != step[1] {
			t.Errorf("%q shows %q, want %q", step[0], got, step[1])
		}
	}
}
