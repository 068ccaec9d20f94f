// Package keys describes the keys of documents: their names, types and meanings. The same table drives a document's parser and its
// JSON Schema.
package keys

import (
	"regexp"
	"slices"
	"time"
)

// Mapping is a mapping with fixed keys.
type Mapping struct {
	Title   string // set only for the top level of a document
	About   string
	Keys    []Key
	Ignored string   // keys with this prefix are accepted and ignored; empty if there is no such prefix
	Either  []string // if set, exactly one of these keys must be given
	AnyOf   []string // if set, at least one of these keys must be given
	Example string   // shown in the error if the value is not a mapping; optional
}

// Key is one key of a mapping.
type Key struct {
	Name     string
	Type     Type
	About    string // the description for the manual and the schema
	Required string // the hint to show if the key is missing; empty for an optional key
	Default  any    // in the form that the parser returns; nil if there is no fixed default
	Of       string // if this key is an alias, the name of the main key
	Unset    string // describes the default in words, such as "all nodes", if Default is not enough
	Example  string // example YAML for the reference page, relative to the mapping that the page describes
	See      string // for the reference: Markdown links to longer explanations
}

// Type describes the values that a key accepts. It is one of the types below, or a *Mapping.
type Type interface{ jsonSchema() map[string]any }

// Text is a string.
type Text struct {
	Most    int            // the maximum length in characters; 0 means no limit
	Pattern *regexp.Regexp // nil if any string is allowed
	Called  string         // the type's name in the reference, such as "expression"; the default is "string"
}

// Bool is true or false.
type Bool struct{}

// Int is an integer.
type Int struct{ Least, Most int }

// Amount is a count, or a percentage such as "25%".
type Amount struct {
	Least, Most int
	Or          *regexp.Regexp // matches other allowed strings; optional
}

// Duration is a string such as 30s. If Most is 0, there is no upper limit.
type Duration struct{ Least, Most time.Duration }

// Time is a time with its offset from UTC, such as 2026-11-27T00:00:00Z.
type Time struct{}

// Choice is one of a fixed set of strings.
type Choice []string

// List is a list with a length from 1 to Most. Items is the plural noun for its items in messages.
type List struct {
	Of    Type
	Items string
	Most  int
	Empty bool // true if an empty list is allowed too
}

// Map is a mapping with user-defined keys.
type Map struct {
	Of          Type
	Names       *regexp.Regexp // the pattern for keys; nil if any key is allowed
	Least, Most int            // limits on the number of keys; if Most is 0, there is no upper limit
}

// Any is any value.
type Any struct{}

// OneOf is a value of any of several types.
type OneOf []Type

// Names are the names of the keys, in the order of the table.
func (m *Mapping) Names() []string {
	names := make([]string, len(m.Keys))
	for i, k := range m.Keys {
		names[i] = k.Name
	}
	return names
}

// Key returns the key of that name. It must be in the table.
func (m *Mapping) Key(name string) Key {
	i := slices.IndexFunc(m.Keys, func(k Key) bool { return k.Name == name })
	if i < 0 {
		panic("the table of keys has no " + name + ": add it")
	}
	return m.Keys[i]
}

// As returns the key's type as a T. For a OneOf, it returns the alternative that is a T. It panics if there is none.
func As[T Type](k Key) T {
	if t, ok := find[T](k.Type); ok {
		return t
	}
	panic("the table of keys has another type for " + k.Name + ": correct it")
}

func find[T Type](t Type) (T, bool) {
	if found, ok := t.(T); ok {
		return found, true
	}
	if types, ok := t.(OneOf); ok {
		for _, one := range types {
			if found, ok := find[T](one); ok {
				return found, true
			}
		}
	}
	var none T
	return none, false
}
