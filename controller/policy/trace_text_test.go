package policy_test

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// A trace prints each value on one line. This format is much cheaper than JSON, and does not change when a type moves, is renamed or
// has its fields reordered. Times are durations since the beginning of the world.

var beginning = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func appendAny(b []byte, value any) []byte {
	switch v := value.(type) {
	case string:
		return appendString(b, v)
	case record.Document:
		return appendDocument(b, v)
	case map[string]any:
		return appendDocument(b, v)
	}
	return appendValue(b, reflect.ValueOf(value))
}

func appendString(b []byte, s string) []byte {
	if len(s) > 10_000 {
		return fmt.Appendf(b, "(%d bytes, CRC %x)", len(s), crc32.ChecksumIEEE([]byte(s)))
	}
	return append(append(append(b, '"'), strings.ReplaceAll(s, "\n", `\n`)...), '"')
}

func appendDocument(b []byte, document map[string]any) []byte {
	if document == nil {
		return append(b, "nil"...)
	}
	keys := make([]string, 0, 16)
	for key := range document {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	b = append(b, '{')
	for _, key := range keys {
		b = append(appendAny(append(append(b, key...), ':'), document[key]), ' ')
	}
	return append(b, '}')
}

func appendValue(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Invalid:
		return append(b, "nil"...)
	case reflect.String:
		return appendString(b, v.String())
	case reflect.Bool:
		return strconv.AppendBool(b, v.Bool())
	case reflect.Float64:
		return strconv.AppendFloat(b, v.Float(), 'e', -1, 64)
	case reflect.Func:
		return append(b, "func"...)
	case reflect.Pointer, reflect.Interface:
		return appendValue(b, v.Elem())
	case reflect.Slice:
		if v.IsNil() {
			return append(b, "nil"...)
		}
		b = append(b, '[')
		for i := range v.Len() {
			b = append(appendValue(b, v.Index(i)), ' ')
		}
		return append(b, ']')
	case reflect.Map:
		if document, ok := reflect.TypeAssert[record.Document](v); ok || v.IsNil() {
			return appendDocument(b, document)
		}
		document := map[string]any{}
		for entry := v.MapRange(); entry.Next(); {
			document[entry.Key().String()] = entry.Value().Interface()
		}
		return appendDocument(b, document)
	case reflect.Struct:
		return appendStruct(b, v)
	}
	if v.CanUint() {
		return strconv.AppendUint(b, v.Uint(), 10)
	}
	return strconv.AppendInt(b, v.Int(), 10)
}

func appendStruct(b []byte, v reflect.Value) []byte {
	if at, ok := reflect.TypeAssert[time.Time](v); ok {
		return append(b, at.Sub(beginning).String()...)
	}
	b = append(b, '{')
	for _, field := range textFields(v.Type()) {
		if value, err := v.FieldByIndexErr(field.index); err == nil && !value.IsZero() && !(field.omitEmpty && value.Len() == 0) {
			b = append(appendValue(append(b, field.label...), value), ' ')
		}
	}
	return append(b, '}')
}

type textField struct {
	label     string
	index     []int
	omitEmpty bool // an empty slice or map means the same as nil
}

var textFieldCache = map[reflect.Type][]textField{}

// textFields returns a struct's exported fields, including embedded fields, sorted by name. A run's playbook never changes and is
// left out.
func textFields(t reflect.Type) []textField {
	fields, cached := textFieldCache[t]
	if cached {
		return fields
	}
	for _, f := range reflect.VisibleFields(t) {
		if !f.IsExported() || f.Anonymous || f.Type == reflect.TypeFor[record.PlaybookCopy]() {
			continue
		}
		tag, hasLength := f.Tag.Get("json"), f.Type.Kind() == reflect.Slice || f.Type.Kind() == reflect.Map
		fields = append(fields, textField{f.Name + ":", f.Index, hasLength && (tag == "" || strings.HasSuffix(tag, ",omitempty"))})
	}
	slices.SortFunc(fields, func(a, b textField) int { return strings.Compare(a.label, b.label) })
	textFieldCache[t] = fields
	return fields
}
