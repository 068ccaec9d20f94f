package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
)

// level is a JSON object or list that a placeFinder has entered.
type level struct {
	object, named bool // "named" is true once the key of the next value has been read
	key           string
	index         int
}

// placeFinder tracks the current path while it reads JSON, to locate a value or a syntax error.
type placeFinder struct {
	decoder *json.Decoder
	levels  []level
}

func newPlaceFinder(raw []byte) *placeFinder {
	p := &placeFinder{decoder: json.NewDecoder(bytes.NewReader(raw))}
	p.decoder.UseNumber()
	return p
}

// path returns the path of the current value, such as shards[0].lag.value.
func (p *placeFinder) path() string {
	var path strings.Builder
	for _, in := range p.levels {
		switch {
		case !in.object:
			path.WriteString("[" + strconv.Itoa(in.index) + "]")
		case in.named:
			if path.Len() > 0 {
				path.WriteByte('.')
			}
			path.WriteString(in.key)
		}
	}
	return path.String()
}

// isAt reports whether the current value has the given path. It avoids building the current path, which may be very long.
func (p *placeFinder) isAt(path string) bool {
	for i, in := range p.levels {
		part := "[" + strconv.Itoa(in.index) + "]"
		if in.object {
			part = in.key
			if i > 0 {
				part = "." + part
			}
		}
		var found bool
		path, found = strings.CutPrefix(path, part)
		if !found || in.object && !in.named {
			return false
		}
	}
	return path == ""
}

// next reads a token.
func (p *placeFinder) next() error {
	token, err := p.decoder.Token()
	if err != nil {
		return err
	}
	if delim, ok := token.(json.Delim); ok {
		if delim == '{' || delim == '[' {
			p.levels = append(p.levels, level{object: delim == '{'})
			return nil
		}
		p.levels = p.levels[:len(p.levels)-1]
	} else if in := p.last(); in != nil && in.object && !in.named {
		in.key, in.named = fmt.Sprint(token), true
		return nil
	}
	if in := p.last(); in != nil {
		in.named = false
		in.index++
	}
	return nil
}

func (p *placeFinder) last() *level {
	if len(p.levels) == 0 {
		return nil
	}
	return &p.levels[len(p.levels)-1]
}

// lineOf finds the JSON value at the given path, and returns its line number in the probe's output. The argument "raw" is the JSON
// part of that output. The result is 0 if the output has only one line.
func lineOf(output, raw []byte, path string) int {
	start := bytes.Index(output, raw)
	if start < 0 || bytes.IndexByte(bytes.TrimSpace(output), '\n') < 0 {
		return 0
	}
	for p := newPlaceFinder(raw); p.next() == nil; {
		if in := p.last(); in != nil && p.isAt(path) {
			at := start + int(p.decoder.InputOffset())
			if !in.object { // the value follows a comma and spaces
				at += len(raw[p.decoder.InputOffset():]) - len(bytes.TrimLeft(raw[p.decoder.InputOffset():], ", \t\r\n"))
			}
			return 1 + bytes.Count(output[:at], []byte("\n"))
		}
	}
	return 0
}

// syntaxError adds the line, column and path to a JSON syntax error. The JSON begins at output[start].
func syntaxError(output []byte, start int, err error) error {
	at := len(bytes.TrimRight(output, " \t\r\n"))
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		at = min(at, start+max(0, int(syntax.Offset)-1)) // Offset includes the invalid character
	}
	begin := bytes.LastIndexByte(output[:at], '\n') + 1
	key := ""
	p := newPlaceFinder(output[start:])
	for len(p.levels) <= wire.MaxDepth && p.next() == nil {
	}
	if path := p.path(); path != "" {
		key = " at " + firstLine(path)
	}
	return fmt.Errorf("the probe printed JSON that is not valid: line %d, column %d%s: %w: %s",
		1+bytes.Count(output[:at], []byte("\n")), utf8.RuneCount(output[begin:at])+1, key, err, firstLine(string(output[begin:])))
}
