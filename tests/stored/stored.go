// Package stored checks that the code still reads the files that each release has written. A package keeps those files in
// testdata/written-by-RELEASE. `make snapshot` records them: it runs the tests named TestWrittenBy… with $RECORD set to the release.
package stored

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"
)

// Each calls check with a writable copy of each release's folder. With $RECORD, it first calls write with a new, empty folder.
func Each(t *testing.T, write, check func(t *testing.T, dir string)) {
	t.Helper()
	if release := os.Getenv("RECORD"); release != "" {
		dir := t.TempDir()
		write(t, dir)
		Must(t, os.CopyFS(filepath.Join("testdata", "written-by-"+release), os.DirFS(dir))) // it refuses to replace a file
	}
	releases, _ := filepath.Glob(filepath.Join("testdata", "written-by-*")) // the pattern is valid
	if len(releases) == 0 {
		t.Fatal("want a folder testdata/written-by-*; got none")
	}
	for _, release := range releases {
		t.Run(filepath.Base(release), func(t *testing.T) {
			dir := t.TempDir()
			Must(t, os.CopyFS(dir, os.DirFS(release)))
			check(t, dir)
		})
	}
}

// Values checks values that are stored as JSON, by name. Each recorded name must still be listed. A pointer stands for a type, which
// must keep every recorded field. Any other value is a constant, which must not change.
func Values(t *testing.T, values map[string]any) {
	t.Helper()
	const file = "values.json"
	Each(t, func(t *testing.T, dir string) {
		for _, value := range values {
			if reflect.TypeOf(value).Kind() == reflect.Pointer {
				Fill(value)
			}
		}
		WriteJSON(t, filepath.Join(dir, file), values)
	}, func(t *testing.T, dir string) {
		var recorded map[string]json.RawMessage
		Must(t, json.Unmarshal(Read(t, dir, file), &recorded))
		now := map[string]any{}
		for name, value := range values {
			if kind := reflect.TypeOf(value); kind.Kind() == reflect.Pointer && recorded[name] != nil {
				value = reflect.New(kind.Elem()).Interface()
				Must(t, json.Unmarshal(recorded[name], value))
			}
			now[name] = value
		}
		Keeps(t, Read(t, dir, file), now)
	})
}

// Keeps fails the test unless the JSON encoding of a value has every field of a recorded text, unchanged.
func Keeps(t *testing.T, recorded []byte, value any) {
	t.Helper()
	encoded, err := json.Marshal(value)
	var was, now any
	Must(t, err, json.Unmarshal(recorded, &was), json.Unmarshal(encoded, &now))
	for _, loss := range lost("", was, now) {
		t.Error(loss)
	}
}

func lost(path string, was, now any) (losses []string) {
	fields, _ := now.(map[string]any)
	items, _ := now.([]any)
	if recorded, isObject := was.(map[string]any); isObject && fields != nil {
		for name, value := range recorded {
			losses = append(losses, lost(path+"."+name, value, fields[name])...)
		}
	} else if recorded, isList := was.([]any); isList && len(recorded) == len(items) {
		for i, value := range recorded {
			losses = append(losses, lost(fmt.Sprintf("%s[%d]", path, i), value, items[i])...)
		}
	} else if !reflect.DeepEqual(was, now) {
		losses = append(losses, fmt.Sprintf("%s: want the stored value %#v; got %#v", path, was, now))
	}
	return losses
}

// Fill sets every exported field that a pointer leads to, so that a recording has the rare fields too. A string gets its field's name.
func Fill(pointer any) { fill(reflect.ValueOf(pointer).Elem(), "value", nil) }

func fill(v reflect.Value, name string, outer []reflect.Type) {
	if slices.Contains(outer, v.Type()) { // the type is recursive
		return
	}
	outer = append(slices.Clip(outer), v.Type())
	filled := func(kind reflect.Type, name string) reflect.Value {
		item := reflect.New(kind).Elem()
		fill(item, name, outer)
		return item
	}
	switch kind := v.Type(); {
	case kind == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2026, time.January, 2, 3, 4, 5, 0, time.UTC)))
	case kind == reflect.TypeFor[json.RawMessage]():
		v.SetBytes([]byte(`{"raw":true}`))
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1.5)
	case kind.Kind() == reflect.Bool:
		v.SetBool(true)
	case kind.Kind() == reflect.String, kind == reflect.TypeFor[any]():
		v.Set(reflect.ValueOf(name).Convert(kind))
	case kind.Kind() == reflect.Pointer:
		v.Set(filled(kind.Elem(), name).Addr())
	case kind.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, filled(kind.Elem(), name)))
	case kind.Kind() == reflect.Array:
		fill(v.Index(0), name, outer)
	case kind.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(kind))
		v.SetMapIndex(filled(kind.Key(), "key"), filled(kind.Elem(), name))
	case kind.Kind() == reflect.Struct:
		for i := range kind.NumField() {
			if field := kind.Field(i); field.IsExported() || field.Anonymous && field.Type.Kind() == reflect.Struct {
				fill(v.Field(i), field.Name, outer)
			}
		}
	}
}

// Read returns the content of a file in a folder.
func Read(t *testing.T, dir, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	Must(t, err)
	return text
}

// WriteJSON writes a value as JSON.
func WriteJSON(t *testing.T, path string, value any) {
	t.Helper()
	text, err := json.MarshalIndent(value, "", " ")
	Must(t, err, os.WriteFile(path, append(text, '\n'), 0o600))
}

// Must ends the test if there is an error.
func Must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}
