// Package jsonkeys detects duplicate keys in JSON objects. Decoders silently keep the last value, although the sender's intent is unknown.
package jsonkeys

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

const (
	// maxName is the maximum length, in bytes, of the key path in an error.
	maxName = 120
	// fewKeys is the threshold above which an object's keys are looked up in a map instead of by linear search.
	fewKeys = 16
)

// level is an object or a list that encloses the current position.
type level struct {
	object bool
	value  bool            // true if the next string in an object is a value, not a key
	first  int             // the index in walk.keys of this level's first key
	many   map[string]bool // the keys seen so far, once there are more than fewKeys
	index  int             // in a list: the index of the current item
}

// walk is the state of the scanner. It avoids copying the input, because it checks every response from an agent, and a run may
// query every agent before each batch.
type walk struct {
	levels []level
	keys   [][]byte // the unescaped keys of all enclosing objects, in order
}

// Check returns an error for the first duplicate key in a JSON text. It leaves syntax errors for the decoder to report.
func Check(raw []byte) error {
	w := walk{levels: make([]level, 0, 8), keys: make([][]byte, 0, 2*fewKeys)}
	for at := 0; at < len(raw); at++ {
		if in := w.last(); in != nil && in.object && !in.value && (raw[at] == '{' || raw[at] == '[') {
			return nil // syntax error: a key was expected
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

// closing returns the index of the quote that ends the current string, or -1 if the string is not terminated.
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

// plain returns a key without its quotes and escapes.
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

// seen records a key of the current object, and reports whether it is a duplicate.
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

// place returns the path of the current position, such as "shards[0].lag.value".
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
		text = "…" + strings.ToValidUTF8(text[len(text)-maxName:], "") // keep the end, which names the key
	}
	return strconv.Quote(text)
}
