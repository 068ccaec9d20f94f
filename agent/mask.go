package agent

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// masked is what stands in the place of a secret's value.
	masked = "***"
	// minLine is from how many bytes on a line of a value is hidden even if it stands alone.
	minLine = 8
	// maxEscapes is how often a text may have been written as JSON within JSON, longestEscape how many bytes become one by that.
	maxEscapes    = 3
	longestEscape = 9 // \\\\u000a
)

// mask has the texts that no output of a command may show: the values of secrets, and the lines of those that have several.
type mask [][]byte

func newMask(readings ...secrets) mask {
	var m mask
	for _, all := range readings {
		for _, s := range all {
			if s.err != nil {
				continue
			}
			m = append(m, []byte(s.value))
			for line := range strings.Lines(s.value) {
				line = strings.TrimSpace(line)
				if len(line) >= minLine {
					m = append(m, []byte(line))
				}
			}
		}
	}
	slices.SortFunc(m, bytes.Compare)
	return slices.CompactFunc(m, bytes.Equal)
}

// reach is how many bytes of a log a value can take.
func (m mask) reach() int {
	longest := 0
	for _, value := range m {
		longest = max(longest, len(value))
	}
	return longest * longestEscape
}

// find reports for each byte whether it is to be hidden; nil if none is. A value is found as it is and as JSON writes it. At the end of a
// log, whose command may have been stopped while it wrote, the beginning of a value is too.
func (m mask) find(text []byte, log bool) []bool {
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

// text is a text without the values.
func (m mask) text(text string) string {
	return string(render([]byte(text), m.find([]byte(text), false), 0))
}

// tail is the end of a log without the values. What is given has to begin by reach earlier, so that no value is cut.
func (m mask) tail(log []byte) []byte {
	return render(log, m.find(log, true), max(0, len(log)-wire.TailBytes))
}

// render is the text from a byte on, without what is hidden.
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
			shown = append(shown, masked...)
		}
	}
	return shown
}

// payload is a JSON value without the values: in its texts and keys, and as a number.
func (m mask) payload(raw json.RawMessage) json.RawMessage {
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
				if without := m.text(text); without != text {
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
				shown, i = append(shown, `"`+masked+`"`...), i+size
				continue
			}
		}
		shown, i = append(shown, raw[i:i+size]...), i+size
	}
	return shown
}

// view is a text as it reads once the escapes of JSON are replaced. at has the byte of the original with which each byte begins; nil for the
// original.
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

// find calls hide with each part of the original that is the value.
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
	for size := min(len(value)-1, len(v.text)); log && size >= minSecret; size-- {
		if bytes.HasSuffix(v.text, value[:size]) {
			hide(v.origin(len(v.text)-size), v.origin(len(v.text)))
			break
		}
	}
}

var escapes = map[byte]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// unescape replaces the escapes of JSON.
func (v view) unescape() view { return v.unescapeUntil(func([]byte) bool { return false }) }

// unescapeUntil is unescape of the text before the first backslash for whose rest stop returns true.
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

// unicodeEscape reads the character that text begins with as \u00e9, or as two of them; nil if it begins with something else.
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
