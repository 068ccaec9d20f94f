package storetest

import (
	"fmt"
	"reflect"
	"time"

	"github.com/replicante-io/playbooks/record"
)

var (
	timeType     = reflect.TypeFor[time.Time]()
	documentType = reflect.TypeFor[record.Document]()
)

// clone returns a deep copy of value, in the form that a real store would return. Times are in UTC and whole milliseconds, and
// documents are normalised. It panics on values that no store can hold, such as NaN.
func clone[T any](value T) T {
	detach(reflect.ValueOf(&value).Elem())
	return value
}

// deep is clone for a value whose type is known only at run time.
func deep(from reflect.Value) reflect.Value {
	to := reflect.New(from.Type()).Elem()
	to.Set(from)
	detach(to)
	return to
}

// detach turns a shallow copy into a deep copy, in place. Tests poll the store, so it allocates as little as possible.
func detach(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		if v.Type() == timeType {
			at := v.Addr().Interface().(*time.Time)
			*at = record.Time(*at)
			return
		}
		for _, field := range v.Fields() {
			detach(field)
		}
	case reflect.Pointer:
		if !v.IsNil() {
			v.Set(deep(v.Elem()).Addr())
		}
	case reflect.Slice:
		if !v.IsNil() {
			v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		}
		for i := range v.Len() {
			detach(v.Index(i))
		}
	case reflect.Map:
		if !v.IsNil() {
			v.Set(cloneMap(v))
		}
	}
}

func cloneMap(from reflect.Value) reflect.Value {
	if from.Type() == documentType {
		normal, err := record.Normalize(from.Interface())
		if err != nil {
			panic(fmt.Sprintf("a store cannot hold this document: %v", err))
		}
		return reflect.ValueOf(record.Document(normal.(map[string]any)))
	}
	to := reflect.MakeMapWithSize(from.Type(), from.Len())
	for entries := from.MapRange(); entries.Next(); {
		to.SetMapIndex(entries.Key(), deep(entries.Value()))
	}
	return to
}
