package yamltree

import (
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// text maps between byte offsets and positions in a source file. Lines and columns start at 1, and columns count characters.
type text struct {
	content string
	starts  []int // where each line starts, in bytes

	loneTags map[[2]int]bool // keyed by line and column; nil until loneTagAt needs them
}

func newText(content string) *text {
	t := &text{content: content, starts: []int{0}}
	for i := 0; i < len(content); {
		size := lineBreak(content[i:])
		if size == 0 {
			i++
			continue
		}
		i += size
		t.starts = append(t.starts, i)
	}
	return t
}

// lineBreak returns the length of the line break at the start of s, or 0. The parser follows YAML 1.1, which has five line break
// characters.
func lineBreak(s string) int {
	switch {
	case strings.HasPrefix(s, "\r\n"):
		return 2
	case strings.HasPrefix(s, "\n"), strings.HasPrefix(s, "\r"):
		return 1
	case strings.HasPrefix(s, "\u0085"):
		return 2
	case strings.HasPrefix(s, "\u2028"), strings.HasPrefix(s, "\u2029"):
		return 3
	}
	return 0
}

// line returns the text of a line, without the line break.
func (t *text) line(number int) string {
	if number < 1 || number > len(t.starts) {
		return ""
	}
	end := len(t.content)
	if number < len(t.starts) {
		end = t.starts[number]
	}
	return strings.TrimRight(t.content[t.starts[number-1]:end], "\r\n\u0085\u2028\u2029")
}

// place returns the line and column of a byte offset.
func (t *text) place(offset int) (line, column int) {
	low, high := 0, len(t.starts)
	for high-low > 1 {
		middle := (low + high) / 2
		if t.starts[middle] <= offset {
			low = middle
		} else {
			high = middle
		}
	}
	return low + 1, utf8.RuneCountInString(t.content[t.starts[low]:offset]) + 1
}

// reader returns a scalarReader positioned at the first character of n, or nil if that character cannot be located.
func (t *text) reader(n *yaml.Node) *scalarReader {
	if n.Line < 1 || n.Line > len(t.starts) {
		return nil
	}
	at := t.starts[n.Line-1]
	for i := 1; i < n.Column && at < len(t.content); i++ {
		_, size := utf8.DecodeRuneInString(t.content[at:])
		at += size
	}
	reader := &scalarReader{content: t.content, at: at, style: n.Style}
	if !reader.begin() {
		return nil
	}
	return reader
}

// inside maps a character index in a scalar's value to a line and column in the file. It steps through the source and the value
// together. If they do not match, it returns the position of the scalar.
func (t *text) inside(n *yaml.Node, character int) (line, column int) {
	reader := t.reader(n)
	if reader == nil {
		return n.Line, n.Column
	}
	value := n.Value
	for i := 0; i < character && value != ""; i++ {
		r, size := utf8.DecodeRuneInString(value)
		value = value[size:]
		if !reader.next(r) {
			return n.Line, n.Column
		}
	}
	return t.place(min(reader.at, len(t.content)))
}
