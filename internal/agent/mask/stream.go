package mask

import (
	"bytes"
	"regexp"
	"slices"
)

// Stream masks secrets in a log that arrives in chunks. The result does not depend on where the chunks are split. The stream
// buffers only trailing bytes that could be the start of a secret.
type Stream struct {
	held   []byte
	hidden []bool // for each buffered byte, whether it belongs to a secret that was already found
	hiding bool   // true if the last byte before the buffer was masked
}

// Write takes the next chunk, and returns the masked text that is safe to show so far.
func (s *Stream) Write(m Mask, chunk []byte) []byte {
	if len(m) == 0 && len(s.held) == 0 {
		s.hiding = false
		return chunk
	}
	s.held = append(s.held, chunk...)
	s.hidden = append(s.hidden, make([]bool, len(chunk))...)
	undecided := len(s.held)
	v := view{text: s.held}
	for level := 1; ; level++ {
		for _, value := range m {
			v.find(value, false, s.hide)
			undecided = min(undecided, v.origin(beginningAtEnd(v.text, value)))
		}
		if level == maxEscapes || bytes.IndexByte(v.text, '\\') < 0 {
			break
		}
		v = v.unescapeUntil(isOpenEscape)
	}
	// Do not split an escape sequence: the next write must see it from its first byte.
	if v.at != nil {
		i, found := slices.BinarySearch(v.at, undecided)
		if !found {
			undecided = v.at[i-1]
		}
	}
	return s.release(undecided)
}

// Close ends the stream, and returns the remaining buffered text with secrets masked.
func (s *Stream) Close(m Mask) []byte {
	for i, hidden := range m.find(s.held, true) {
		s.hidden[i] = s.hidden[i] || hidden
	}
	return s.release(len(s.held))
}

// Held returns the number of buffered bytes.
func (s *Stream) Held() int { return len(s.held) }

func (s *Stream) hide(from, to int) {
	for i := from; i < to; i++ {
		s.hidden[i] = true
	}
}

// release removes the first n bytes from the buffer, and returns them with secrets masked.
func (s *Stream) release(n int) []byte {
	shown := make([]byte, 0, n)
	for i, c := range s.held[:n] {
		switch {
		case !s.hidden[i]:
			shown = append(shown, c)
		case !s.hiding:
			shown = append(shown, Placeholder...)
		}
		s.hiding = s.hidden[i]
	}
	s.held, s.hidden = slices.Delete(s.held, 0, n), slices.Delete(s.hidden, 0, n)
	return shown
}

// beginningAtEnd finds the longest suffix of text that is a proper prefix of value, and returns its offset. It returns len(text) if
// there is no such suffix.
func beginningAtEnd(text, value []byte) int {
	for from := max(0, len(text)-len(value)+1); ; from++ {
		next := bytes.IndexByte(text[from:], value[0])
		if next < 0 {
			return len(text)
		}
		from += next
		if bytes.HasPrefix(value, text[from:]) {
			return from
		}
	}
}

// openEscape matches an incomplete escape, such as a prefix of \u00e9 or of \ud83d\udd0b.
var openEscape = regexp.MustCompile(`^\\(u([[:xdigit:]]{0,3}|[dD][[:xdigit:]]{3}(\\(u[[:xdigit:]]{0,3})?)?))?$`)

// isOpenEscape reports whether the given bytes are an incomplete JSON escape that the next chunk could complete.
func isOpenEscape(end []byte) bool { return len(end) < len(`\ud83d\udd0b`) && openEscape.Match(end) }
