package health

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/charset"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/record"
)

// parse stores the raw text in the values map. It also stores the text parsed as fields or as JSON, if an expression needs that
// form.
func (r *reading) parse(text string, values map[string]any) (err error) {
	decoded, err := charset.Decode([]byte(text))
	if err != nil || isWide(decoded) {
		delete(values, "text")
		return cmp.Or(err, errors.New("its text is in UTF-32, or in UTF-16 without a byte-order mark; convert it, for example with iconv in a command"))
	}
	text = strings.TrimSpace(string(decoded))
	values["text"] = text
	if r.fields {
		values["fields"] = parseFields(text)
	}
	if r.json {
		if values["json"], err = parseJSON(text); err != nil {
			return fmt.Errorf("its text is not JSON: %w", err)
		}
	}
	return nil
}

// isWide reports whether at least half of a text's first bytes are NUL. An expression would silently fail to find a word in such a text.
// Fewer NUL bytes are allowed, because they separate the words of /proc/PID/cmdline.
func isWide(text []byte) bool {
	head := text[:min(len(text), 4)]
	return len(head) > 1 && 2*bytes.Count(head, []byte{0}) >= len(head)
}

// parseJSON parses one JSON value. It drops keys whose value is null, as the parser for probe output does.
func parseJSON(text string) (any, error) {
	if text == "" {
		return nil, errors.New("it is empty")
	}
	var raw json.RawMessage
	if err := json.Unmarshal([]byte(text), &raw); err != nil {
		return nil, err
	}
	if err := wire.CheckJSON(raw); err != nil {
		return nil, err
	}
	if err := jsonkeys.Check(raw); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}
	dropNulls(value)
	value, err := record.Normalize(value)
	if err != nil {
		return nil, err
	}
	return value, nil
}

func dropNulls(value any) {
	switch v := value.(type) {
	case map[string]any:
		maps.DeleteFunc(v, func(_ string, item any) bool { return item == nil })
		for _, item := range v {
			dropNulls(item)
		}
	case []any:
		for _, item := range v {
			dropNulls(item)
		}
	}
}

// field matches a key with its value. The key may end in the labels of a metric, which can contain spaces.
var field = regexp.MustCompile(`^([^\s:={#][^\s:={]*(?:\{.*\})?)\s*[:=]?\s*(.*)$`)

// parseFields reads lines such as "key value", "key: value" and "key=value". It leaves out a key that has two different values.
func parseFields(text string) map[string]string {
	fields, unclear := map[string]string{}, map[string]bool{}
	for line := range strings.Lines(text) {
		if m := field.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			if earlier, seen := fields[m[1]]; seen && earlier != m[2] {
				unclear[m[1]] = true
			}
			fields[m[1]] = m[2]
		}
	}
	maps.DeleteFunc(fields, func(key, _ string) bool { return unclear[key] })
	return fields
}
