// Package mask hides secrets in the logs and payloads of commands.
package mask

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// MinSecret is the minimum size of a secret, in bytes. A shorter value would occur in output by chance, so masking could not hide it.
	MinSecret = 4
	// MaxSecret is the maximum size of a secret, in bytes.
	MaxSecret = 32 << 10
	// MaxReach is the largest result of Mask.Reach.
	MaxReach = MaxSecret * longestEscape
	// Placeholder is the text that replaces a secret's value in output.
	Placeholder = "***"
	// minLine is the minimum length, in bytes, at which a single line of a multi-line secret is masked on its own.
	minLine = 8
	// maxEscapes limits how many levels of nested JSON escaping are searched for secrets. longestEscape is the maximum length of a
	// single byte after such escaping.
	maxEscapes    = 3
	longestEscape = 9 // the length of \\\\u000a, a newline that was escaped three times
)

// Mask lists the strings to hide in a command's output: the value of each secret, and each line of a multi-line secret.
type Mask [][]byte

// New returns the mask for the given secrets. Each must have between MinSecret and MaxSecret bytes.
func New(secrets ...string) Mask {
	var m Mask
	for _, secret := range secrets {
		m = append(m, []byte(secret))
		for line := range strings.Lines(secret) {
			line = strings.TrimSpace(line)
			if len(line) >= minLine {
				m = append(m, []byte(line))
			}
		}
	}
	return Union(m)
}

// Union returns a mask that hides what any of the given masks hides.
func Union(masks ...Mask) Mask {
	m := slices.Concat(masks...)
	slices.SortFunc(m, bytes.Compare)
	return slices.CompactFunc(m, bytes.Equal)
}

// Without returns the part of the mask that the other mask lacks.
func (m Mask) Without(other Mask) Mask {
	return slices.DeleteFunc(slices.Clone(m), func(value []byte) bool {
		_, known := slices.BinarySearchFunc(other, value, bytes.Compare)
		return known
	})
}

// Matches reports whether a log contains a secret, or ends with the beginning of one.
func (m Mask) Matches(log []byte) bool { return m.find(log, true) != nil }

// Reach returns the maximum length of a secret in a log, in bytes, including any escaping.
func (m Mask) Reach() int {
	longest := 0
	for _, value := range m {
		longest = max(longest, len(value))
	}
	return longest * longestEscape
}

// find returns, for each byte of text, whether it belongs to a secret. It returns nil if no byte does. Secrets match both verbatim
// and JSON-escaped. If the argument "log" is true, a partial secret at the end of text also matches, because the command may have
// been stopped in the middle of a write.
func (m Mask) find(text []byte, log bool) []bool {
	if len(m) == 0 {
		return nil
	}
	var hidden []bool
	v := view{text: text}
	for range maxEscapes {
		for _, value := range m {
			v.find(value, log, func(from, to int) {
				if hidden == nil {
					hidden = make([]bool, len(text))
				}
				for i := from; i < to; i++ {
					hidden[i] = true
				}
			})
		}
		if bytes.IndexByte(v.text, '\\') < 0 {
			break
		}
		v = v.unescape()
	}
	return hidden
}

// Text returns the text with secrets masked.
func (m Mask) Text(text string) string {
	return string(render([]byte(text), m.find([]byte(text), false), 0))
}

// Head returns the first n bytes of a log with secrets masked. The caller must include Reach() bytes after them.
func (m Mask) Head(log []byte, n int) []byte {
	return render(log[:min(len(log), n)], m.find(log, true), 0)
}

// Tail returns the end of a log with secrets masked. The caller must include Reach() bytes before the tail, so that a secret that
// straddles its start is recognized.
func (m Mask) Tail(log []byte) []byte {
	return render(log, m.find(log, true), max(0, len(log)-wire.TailBytes))
}

// render returns text[from:], with each run of hidden bytes replaced by "***".
func render(text []byte, hidden []bool, from int) []byte {
	if hidden == nil {
		return text[from:]
	}
	var shown []byte
	for i := from; i < len(text); i++ {
		switch {
		case !hidden[i]:
			shown = append(shown, text[i])
		case i == from || !hidden[i-1]:
			shown = append(shown, Placeholder...)
		}
	}
	return shown
}

// Payload masks secrets in the strings, keys and numbers of a JSON value.
func (m Mask) Payload(raw json.RawMessage) json.RawMessage {
	if len(m) == 0 {
		return raw
	}
	var shown []byte
	for i := 0; i < len(raw); {
		size := 1
		switch c := raw[i]; {
		case c == '"':
			for raw[i+size] != '"' {
				if raw[i+size] == '\\' {
					size++
				}
				size++
			}
			size++
			var text string
			if err := json.Unmarshal(raw[i:i+size], &text); err == nil {
				if without := m.Text(text); without != text {
					quoted, _ := json.Marshal(without)
					shown, i = append(shown, quoted...), i+size
					continue
				}
			}
		case c == '-' || c >= '0' && c <= '9':
			for i+size < len(raw) && strings.IndexByte("+-.eE0123456789", raw[i+size]) >= 0 {
				size++
			}
			if slices.ContainsFunc(m, func(value []byte) bool { return bytes.Equal(value, raw[i:i+size]) }) {
				shown, i = append(shown, `"`+Placeholder+`"`...), i+size
				continue
			}
		}
		shown, i = append(shown, raw[i:i+size]...), i+size
	}
	return shown
}

// view is a text whose JSON escapes have been decoded. The field "at" maps each byte to its offset in the original text, and is nil
// if nothing has been decoded yet.
type view struct {
	text []byte
	at   []int
}

func (v view) origin(i int) int {
	if v.at == nil {
		return i
	}
	return v.at[i]
}

// find calls hide() for each occurrence of the value, and passes the occurrence's byte range in the original text.
func (v view) find(value []byte, log bool, hide func(from, to int)) {
	ended := 0
	for from := 0; ; from++ {
		next := bytes.Index(v.text[from:], value)
		if next < 0 {
			break
		}
		from += next
		hide(v.origin(max(from, ended)), v.origin(from+len(value)))
		ended = from + len(value)
	}
	for size := min(len(value)-1, len(v.text)); log && size >= MinSecret; size-- {
		if bytes.HasSuffix(v.text, value[:size]) {
			hide(v.origin(len(v.text)-size), v.origin(len(v.text)))
			break
		}
	}
}

var escapes = map[byte]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// unescape decodes one level of JSON escapes.
func (v view) unescape() view { return v.unescapeUntil(func([]byte) bool { return false }) }

// unescapeUntil decodes one level of JSON escapes. At each backslash it calls stop() with the remaining text, and ends the view
// there if stop() returns true.
func (v view) unescapeUntil(stop func(rest []byte) bool) view {
	plain := view{text: make([]byte, 0, len(v.text)), at: make([]int, 0, len(v.text)+1)}
	i := 0
	for i < len(v.text) && (v.text[i] != '\\' || !stop(v.text[i:])) {
		decoded, size := v.text[i:i+1], 1
		if v.text[i] == '\\' && i+1 < len(v.text) {
			if c, known := escapes[v.text[i+1]]; known {
				decoded, size = []byte{c}, 2
			} else if char, length := unicodeEscape(v.text[i:]); char != nil {
				decoded, size = char, length
			}
		}
		for range decoded {
			plain.at = append(plain.at, v.origin(i))
		}
		plain.text = append(plain.text, decoded...)
		i += size
	}
	plain.at = append(plain.at, v.origin(i))
	return plain
}

// unicodeEscape decodes an escape such as \u00e9, or a surrogate pair, at the start of text. It returns nil if there is none.
func unicodeEscape(text []byte) (char []byte, size int) {
	for _, size := range []int{12, 6} {
		var char string
		if len(text) >= size && text[1] == 'u' && json.Unmarshal(slices.Concat([]byte{'"'}, text[:size], []byte{'"'}), &char) == nil &&
			utf8.RuneCountInString(char) == 1 {
			return []byte(char), size
		}
	}
	return nil, 0
}
