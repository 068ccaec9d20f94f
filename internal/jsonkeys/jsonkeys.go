// Package jsonkeys finds keys that a JSON object has twice. Decoders take the last of them, silently: what was meant is not known.
package jsonkeys

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

const (
	// maxName bounds, in bytes, what an error quotes.
	maxName = 120
	// fewKeys is how many keys are compared one by one.
	fewKeys = 16
)

// level is an object or a list that the walk is in.
type level struct {
	object bool
	value  bool            // of an object: the next text is a value
	first  int             // how many keys the levels around it have
	many   map[string]bool // of an object with more than a few keys, those seen
	index  int             // of a list, the place of the value that is read
}

// walk is what is known at one place of a text. Agents are asked often, by a run of many batches each of them before each batch: their answers
// are walked through without a copy.
type walk struct {
	levels []level
	keys   [][]byte // of the objects that the walk is in, as they are written; without escapes
}

// Check reports the first key that an object within a JSON text has twice. A mistake of the syntax is left to the decoder of the text.
func Check(raw []byte) error {
	w := walk{levels: make([]level, 0, 8), keys: make([][]byte, 0, 2*fewKeys)}
	for at := 0; at < len(raw); at++ {
		if in := w.last(); in != nil && in.object && !in.value && (raw[at] == '{' || raw[at] == '[') {
			return nil // it is where a key has to be
		}
		switch raw[at] {
		case '{':
			w.levels = append(w.levels, level{object: true, first: len(w.keys)})
		case '[':
			w.levels = append(w.levels, level{first: len(w.keys)})
		case '}', ']':
			if len(w.levels) == 0 {
				return nil
			}
			w.keys = w.keys[:w.last().first]
			w.levels = w.levels[:len(w.levels)-1]
		case ',':
			if in := w.last(); in != nil {
				in.value = false
				in.index++
			}
		case '"':
			end := closing(raw, at+1)
			if end < 0 {
				return nil
			}
			if in := w.last(); in != nil && in.object && !in.value {
				in.value = true
				if w.seen(in, plain(raw[at:end+1])) {
					return fmt.Errorf("the key %s is given twice", w.place())
				}
			}
			at = end
		}
	}
	return nil
}

// closing is where the text ends that begins at from; -1 if it does not.
func closing(raw []byte, from int) int {
	for at := from; at < len(raw); at++ {
		switch raw[at] {
		case '\\':
			at++
		case '"':
			return at
		}
	}
	return -1
}

// plain is a key as a decoder reads it.
func plain(quoted []byte) []byte {
	if bytes.IndexFunc(quoted, func(r rune) bool { return r == '\\' || r > '~' }) >= 0 {
		var text string
		if json.Unmarshal(quoted, &text) == nil {
			return []byte(text)
		}
	}
	return quoted[1 : len(quoted)-1]
}

func (w *walk) last() *level {
	if len(w.levels) == 0 {
		return nil
	}
	return &w.levels[len(w.levels)-1]
}

// seen adds a key to those of the object that the walk is in, and reports whether it was one of them.
func (w *walk) seen(in *level, key []byte) bool {
	before := w.keys[in.first:]
	w.keys = append(w.keys, key)
	if in.many == nil && len(before) < fewKeys {
		for _, other := range before {
			if bytes.Equal(other, key) {
				return true
			}
		}
		return false
	}
	if in.many == nil {
		in.many = make(map[string]bool, 2*fewKeys)
		for _, other := range before {
			in.many[string(other)] = true
		}
	}
	if in.many[string(key)] {
		return true
	}
	in.many[string(key)] = true
	return false
}

// place is where the walk is, such as "shards[0].lag.value".
func (w *walk) place() string {
	var path strings.Builder
	for i, in := range w.levels {
		if !in.object {
			path.WriteString("[" + strconv.Itoa(in.index) + "]")
			continue
		}
		if i > 0 {
			path.WriteByte('.')
		}
		end := len(w.keys)
		if i+1 < len(w.levels) {
			end = w.levels[i+1].first
		}
		path.Write(w.keys[end-1])
	}
	text := path.String()
	if len(text) > maxName {
		text = "…" + strings.ToValidUTF8(text[len(text)-maxName:], "") // the key is at the end
	}
	return strconv.Quote(text)
}
