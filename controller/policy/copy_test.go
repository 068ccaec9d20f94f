package policy_test

import (
	"reflect"
	"time"
)

// copied returns a deep copy of v, because an engine changes its records in place. It is much faster than clone.
func copied[T any](v T) T {
	unshare(reflect.ValueOf(&v).Elem())
	return v
}

var timeType = reflect.TypeFor[time.Time]()

// unshare recursively replaces everything that v points to with a copy.
func unshare(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			own := reflect.New(v.Type().Elem())
			own.Elem().Set(v.Elem())
			unshare(own.Elem())
			v.Set(own)
		}
	case reflect.Interface:
		switch v.Elem().Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Struct:
			own := reflect.New(v.Elem().Type()).Elem()
			own.Set(v.Elem())
			unshare(own)
			v.Set(own)
		}
	case reflect.Slice:
		if !v.IsNil() {
			own := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
			reflect.Copy(own, v)
			for i := range own.Len() {
				unshare(own.Index(i))
			}
			v.Set(own)
		}
	case reflect.Map:
		if !v.IsNil() {
			own := reflect.MakeMapWithSize(v.Type(), v.Len())
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			for entry := v.MapRange(); entry.Next(); {
				key.SetIterKey(entry)
				value.SetIterValue(entry)
				unshare(value)
				own.SetMapIndex(key, value)
			}
			v.Set(own)
		}
	case reflect.Struct:
		if v.Type() != timeType {
			for _, field := range v.Fields() {
				unshare(field)
			}
		}
	}
}
