package config

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/replicante-io/playbooks/internal/cmdline"
	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/keys"
)

// CoreKeys returns the table of keys for a replica's config file. Keys that a flag or the environment can set are never marked as required.
func CoreKeys() *keys.Mapping {
	return document("replicore.yaml", "The configuration of a replicore process.", defaultCore())
}

// AgentKeys returns the table of keys for an agent's config file.
func AgentKeys() *keys.Mapping {
	return document("repliagent.yaml", "The configuration of the agent of a node.", defaultAgent())
}

func document(title, about string, defaults any) *keys.Mapping {
	table := tableOf(reflect.ValueOf(defaults))
	table.Title, table.About = title, about
	return table
}

// patterns maps the values of the struct tag "pattern" to regular expressions.
var patterns = map[string]*regexp.Regexp{"id": validID, "action": actionName, "reading": expr.ReadingName, "size": validSize, "argument": cmdline.ValidName}

// secretKeys is the table of keys that all Secret fields share.
var secretKeys = &keys.Mapping{}

func init() { *secretKeys = *tableOf(reflect.ValueOf(Secret{})) }

// notEmpty is the default pattern for required strings.
var notEmpty = regexp.MustCompile(`.`)

func choicesOf(field reflect.StructField) []string { return strings.Fields(field.Tag.Get("choices")) }

// tableOf builds a table of keys from the tags of a struct. The struct's values become the defaults.
func tableOf(defaults reflect.Value) *keys.Mapping {
	table := &keys.Mapping{}
	for i := range defaults.NumField() {
		field, value := defaults.Type().Field(i), defaults.Field(i)
		if field.Tag.Get("key") == "" {
			continue
		}
		usage := field.Tag.Get("usage")
		key := keys.Key{Name: field.Tag.Get("key"), Type: typeOf(field, value), Required: field.Tag.Get("need")}
		if usage != "" {
			key.About = string(unicode.ToUpper(rune(usage[0]))) + usage[1:] + "."
		}
		switch value.Interface().(type) {
		case time.Duration, string, bool:
			if !value.IsZero() {
				key.Default = value.Interface()
			}
		}
		table.Keys = append(table.Keys, key)
		for _, name := range earlierNames(field) {
			table.Keys = append(table.Keys, keys.Key{Name: name, Type: key.Type, Of: key.Name, About: "Another name of " + key.Name + "."})
		}
	}
	return table
}

// earlierNames returns the former names of a key, which config files may still use.
func earlierNames(field reflect.StructField) []string { return strings.Fields(field.Tag.Get("was")) }

// emptyIsUnset reports whether "" or [] means the same as leaving the key out. Templates write such values. A list whose absence means
// "all" must not allow that.
func emptyIsUnset(field reflect.StructField) bool { return field.Tag.Get("empty") == "unset" }

func typeOf(field reflect.StructField, value reflect.Value) keys.Type {
	pattern := patterns[field.Tag.Get("pattern")]
	switch value.Interface().(type) {
	case time.Duration:
		return keys.Duration{}
	case bool:
		return keys.Bool{}
	case []string:
		list := keys.List{Of: keys.Text{}, Items: "strings", Most: maxList, Empty: emptyIsUnset(field)}
		if choices := choicesOf(field); len(choices) > 0 {
			list.Of = keys.Choice(choices)
		}
		return list
	case string:
		if choices := choicesOf(field); len(choices) > 0 {
			if emptyIsUnset(field) {
				choices = append(choices, "")
			}
			return keys.Choice(choices)
		}
		if pattern == nil && field.Tag.Get("need") != "" {
			pattern = notEmpty
		}
		return keys.Text{Pattern: pattern}
	case Choices:
		choice := keys.Choice(choicesOf(field))
		return keys.OneOf{choice, keys.List{Of: choice, Items: "strings", Most: maxList, Empty: emptyIsUnset(field)}}
	case Count:
		return keys.OneOf{keys.Int{Least: math.MinInt, Most: math.MaxInt}, keys.Text{}}
	case map[string]any:
		return keys.Map{Of: keys.Any{}}
	case map[string]string:
		return keys.Map{Of: keys.Text{}}
	case *Secret:
		return secretKeys
	case map[string]Secret:
		return keys.Map{Of: secretKeys, Names: pattern}
	}
	switch value.Kind() {
	case reflect.Map:
		return keys.Map{Of: tableOf(reflect.Zero(value.Type().Elem())), Names: pattern}
	case reflect.Struct:
		return tableOf(value)
	case reflect.Slice:
		return keys.List{Of: tableOf(reflect.New(value.Type().Elem()).Elem()), Items: "mappings", Most: maxList, Empty: emptyIsUnset(field)}
	case reflect.Pointer:
		return tableOf(reflect.New(value.Type().Elem()).Elem())
	}
	panic(fmt.Sprintf("the key %s has the type %s: add it", field.Tag.Get("key"), value.Type()))
}
