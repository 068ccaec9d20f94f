package health

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/record"
)

// parse stores the raw text in the values map. It also stores the text parsed as fields or as JSON, if an expression needs that
// form.
func (r *reading) parse(text string, values map[string]any) (err error) {
	if isWide(text) {
		delete(values, "text")
		return errors.New("its text is in UTF-16 or UTF-32, and readings take only UTF-8; convert it, for example with iconv in a command")
	}
	text = strings.TrimSpace(strings.TrimPrefix(text, "\uFEFF"))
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

// isWide reports whether a text is in UTF-16 or UTF-32. Such a text begins with a byte order mark, or with a NUL in every second
// byte. Other NUL bytes are allowed, because they separate the words of /proc/PID/cmdline.
func isWide(text string) bool {
	nul := func(i int) bool { return i < len(text) && text[i] == 0 }
	return strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") || strings.HasPrefix(text, "\x00\x00\xfe\xff") ||
		nul(0) && nul(2) || nul(1) && nul(3) || len(text) == 2 && nul(0) != nul(1)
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
