// Package keystest checks that sample documents use every key in a table of YAML keys.
package keystest

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/keys"
)

// place identifies a key within a mapping. A mapping that the table uses in several places counts only once.
type place struct {
	mapping *keys.Mapping
	key     string
}

// Unused returns the paths of the table's keys that no document uses, such as spec.stages.batch.
func Unused(table *keys.Mapping, documents ...any) []string {
	unused := map[place]string{}
	all(table, "", unused)
	for _, document := range documents {
		use(table, document, unused)
	}
	var paths []string
	for _, path := range unused {
		paths = append(paths, path)
	}
	slices.Sort(paths)
	return paths
}

// all adds the path of every key to paths, except for aliases.
func all(t keys.Type, path string, paths map[place]string) {
	switch t := t.(type) {
	case *keys.Mapping:
		for _, k := range t.Keys {
			if k.Of != "" {
				continue
			}
			inner := k.Name
			if path != "" {
				inner = path + "." + k.Name
			}
			if here := (place{t, k.Name}); paths[here] == "" {
				paths[here] = inner
				all(k.Type, inner, paths)
			}
		}
	case keys.List:
		all(t.Of, path, paths)
	case keys.Map:
		all(t.Of, path, paths)
	case keys.OneOf:
		for _, one := range t {
			all(one, path, paths)
		}
	}
}

// use finds the keys that occur in a value, and deletes them from the map of paths.
func use(t keys.Type, value any, paths map[place]string) {
	switch t := t.(type) {
	case *keys.Mapping:
		mapping, _ := value.(map[string]any)
		for _, k := range t.Keys {
			if inner, given := mapping[k.Name]; given {
				delete(paths, place{t, k.Name})
				use(k.Type, inner, paths)
			}
		}
	case keys.List:
		list, _ := value.([]any)
		for _, inner := range list {
			use(t.Of, inner, paths)
		}
	case keys.Map:
		mapping, _ := value.(map[string]any)
		for _, inner := range mapping {
			use(t.Of, inner, paths)
		}
	case keys.OneOf:
		for _, one := range t {
			use(one, value, paths)
		}
	}
}
