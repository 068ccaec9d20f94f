package store

import (
	"reflect"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// immutableRunFields lists the run fields that a commit never changes. It uses the field names in the store.
var immutableRunFields = []string{
	"id", "cluster", "playbook", "params", "where", "nodes", "override_freeze", "reason", "requested_by", "idempotency_key", "created_ts", "concurrency",
	"parent",
}

var immutableRunIndexes = func() [][]int {
	var indexes [][]int
	for _, field := range fieldsOf(reflect.TypeFor[record.Run]()) {
		if slices.Contains(immutableRunFields, field.name) {
			indexes = append(indexes, field.Index)
		}
	}
	return indexes
}()

// KeepImmutable copies the immutable fields from the stored run to its new version.
func KeepImmutable(run, stored *record.Run) {
	to, from := reflect.ValueOf(run).Elem(), reflect.ValueOf(stored).Elem()
	for _, index := range immutableRunIndexes {
		to.FieldByIndex(index).Set(from.FieldByIndex(index))
	}
}

// MutableRunFields returns the stored names of the run fields that a commit may change.
func MutableRunFields() []string {
	return slices.DeleteFunc(FieldNames[record.Run](), func(name string) bool { return slices.Contains(immutableRunFields, name) })
}

// FieldNames returns the field names of a record type. They are the same in JSON and in every store.
func FieldNames[Record any]() []string {
	var names []string
	for _, field := range fieldsOf(reflect.TypeFor[Record]()) {
		names = append(names, field.name)
	}
	return names
}

type field struct {
	reflect.StructField
	name string
}

// fieldsOf lists the JSON fields of a struct. Like encoding/json, it flattens embedded structs that have no name in their tag.
func fieldsOf(t reflect.Type) []field {
	var fields []field
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-":
		case name == "" && f.Anonymous && f.Type.Kind() == reflect.Struct:
			for _, inner := range fieldsOf(f.Type) {
				inner.Index = append(slices.Clone(f.Index), inner.Index...)
				fields = append(fields, inner)
			}
		case f.IsExported():
			if name == "" {
				name = f.Name
			}
			fields = append(fields, field{f, name})
		}
	}
	return fields
}
