// Package jsonbody checks that the values in the JSON body of a request can be stored unchanged.
package jsonbody

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// maxBodyDepth is the maximum nesting depth of a value, plus one level for the body that contains it.
const maxBodyDepth = record.MaxDepth + 1

// Check rejects a JSON body with a value that the store would refuse or alter. It leaves syntax errors for the JSON decoder to report.
func Check(body []byte) *problem.Failure {
	for at := 0; at < len(body); {
		r, size := utf8.DecodeRune(body[at:])
		if r == utf8.RuneError && size == 1 {
			return problem.BadRequest(fmt.Sprintf("the request's body is not UTF-8: see byte %d", at))
		}
		at += size
	}
	w := &bodyWalk{body: body, decoder: json.NewDecoder(bytes.NewReader(body))}
	w.decoder.UseNumber()
	if reason := w.value("body", 1); reason != "" {
		return problem.BadRequest(reason)
	}
	if err := jsonkeys.Check(body); err != nil {
		return problem.BadRequest("the request's body is not valid: " + err.Error())
	}
	return nil
}

// bodyWalk reads a body token by token.
type bodyWalk struct {
	body    []byte
	decoder *json.Decoder
}

// token returns the next token and its raw bytes. It returns nil on a syntax error, which is reported later when the body is
// decoded.
func (w *bodyWalk) token() (json.Token, []byte) {
	start := w.decoder.InputOffset()
	token, err := w.decoder.Token()
	if err != nil {
		return nil, nil
	}
	return token, w.body[start:w.decoder.InputOffset()]
}

// value reads one JSON value, and describes the first problem in it. It returns "" if the value is valid.
func (w *bodyWalk) value(place string, depth int) string {
	token, raw := w.token()
	switch t := token.(type) {
	case string:
		return badText(place, t, raw)
	case json.Number:
		return badNumber(place, t)
	case json.Delim:
		if depth > maxBodyDepth {
			return fmt.Sprintf("%s is nested more than %d levels deep", text.Shorten(place), record.MaxDepth)
		}
		for i := 0; w.decoder.More(); i++ {
			inner := fmt.Sprintf("%s[%d]", place, i)
			if t == '{' {
				key, raw := w.token()
				name, _ := key.(string)
				if reason := badText("a key of "+text.Shorten(place), name, raw); reason != "" {
					return reason
				}
				inner = place + "." + name
			}
			before := w.decoder.InputOffset()
			if reason := w.value(inner, depth+1); reason != "" {
				return reason
			}
			if w.decoder.InputOffset() == before {
				return ""
			}
		}
		w.token()
	}
	return ""
}

// badText describes why a string is invalid, or returns "" if it is valid. The argument raw is the string before JSON decoding.
func badText(place, value string, raw []byte) string {
	if err := record.CheckText(value); err != nil {
		return text.Shorten(place) + " " + err.Error()
	}
	if halfSurrogate(raw) {
		return text.Shorten(place) + ` has half of a surrogate pair, such as \ud800, which is no character`
	}
	return ""
}

// halfSurrogate reports whether a JSON string has an unpaired surrogate escape, which the decoder would silently replace with
// U+FFFD.
func halfSurrogate(raw []byte) bool {
	var high bool
	for i := 0; i < len(raw); i++ {
		unit := rune(0)
		if raw[i] == '\\' {
			i++
			if i < len(raw) && raw[i] == 'u' && i+4 < len(raw) {
				var code [2]byte
				if _, err := hex.Decode(code[:], raw[i+1:i+5]); err == nil {
					unit = rune(code[0])<<8 | rune(code[1])
				}
				i += 4
			}
		}
		switch {
		case high && utf16.IsSurrogate(unit) && unit >= 0xdc00:
			high = false
		case high, utf16.IsSurrogate(unit) && unit >= 0xdc00:
			return true
		default:
			high = utf16.IsSurrogate(unit)
		}
	}
	return high
}

var wholeNumber = regexp.MustCompile(`^-?[0-9]+$`)

func badNumber(place string, number json.Number) string {
	digits := text.Shorten(number.String())
	if _, err := number.Float64(); err != nil {
		return text.Shorten(place) + ": " + digits + " is too large for a number"
	}
	if _, err := strconv.ParseInt(number.String(), 10, 64); err != nil && wholeNumber.MatchString(number.String()) {
		return text.Shorten(place) + ": " + digits + " is too large for an integer (64 bits); quote it if it is a text"
	}
	return ""
}
