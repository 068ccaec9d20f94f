package yamltree

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/record"
)

// Object is a mapping whose keys are read one by one. End() reports the keys that were not read.
type Object struct {
	reader  *Reader
	mapping Value
	names   []string // the keys in source order, except invalid keys
	keys    map[string]*yaml.Node
	values  map[string]*yaml.Node
	asked   []string
	ignored string // End() accepts all keys with this prefix
}

// Object starts reading a mapping. If v is not a mapping, it reports a problem and returns an empty object and false.
func (r *Reader) Object(v Value) (o *Object, ok bool) {
	o = &Object{reader: r, mapping: v, keys: map[string]*yaml.Node{}, values: map[string]*yaml.Node{}}
	if !v.IsMapping() {
		r.WrongType(v, "a mapping (key: value)")
		return o, false
	}
	for i := 0; i+1 < len(v.node.Content); i += 2 {
		key := v.node.Content[i]
		if r.reported[key] || key.Kind != yaml.ScalarNode {
			continue
		}
		o.names = append(o.names, key.Value)
		o.keys[key.Value] = key
		o.values[key.Value] = target(v.node.Content[i+1])
	}
	return o, true
}

// Keys returns the mapping's keys in source order.
func (o *Object) Keys() []string { return o.names }

// Get returns the value of an optional key. If the value is null, Get reports a problem and treats the key as missing.
func (o *Object) Get(key string) Value {
	o.Expect(key)
	value := o.Untyped(key)
	if value.isNull() {
		o.reader.Add(o.Key(key), CodeMissing, "has no value; give one, or remove the key")
		value.node = nil
	}
	return value
}

// Untyped returns the value of a key without any checks. The value may be null.
func (o *Object) Untyped(key string) Value { return Value{o.values[key], join(o.mapping.path, key)} }

// Need returns the value of a required key. If the key is missing, it reports a problem that includes the hint.
func (o *Object) Need(key, hint string) Value {
	if o.values[key] == nil && o.mapping.IsMapping() {
		o.reader.Add(o.Key(key), CodeMissing, "is missing; %s", hint)
	}
	return o.Get(key)
}

// Key returns the position and path of a key. If the key is missing, it uses the position of the mapping.
func (o *Object) Key(name string) Value {
	place := o.keys[name]
	if place == nil {
		place = o.mapping.node
	}
	return Value{place, join(o.mapping.path, name)}
}

// Expect makes End() accept these keys even if they are never read. The error for an unknown key lists them in this order.
func (o *Object) Expect(keys ...string) {
	for _, key := range keys {
		if !slices.Contains(o.asked, key) {
			o.asked = append(o.asked, key)
		}
	}
}

// TrueAsText accepts the boolean key true as the string "true", and withdraws the problem that was reported for it. YAML 1.1 tools
// produce this key when they rewrite a key named "on".
func (o *Object) TrueAsText() {
	if !o.mapping.IsMapping() || o.values["true"] != nil {
		return
	}
	for i := 0; i+1 < len(o.mapping.node.Content); i += 2 {
		key := o.mapping.node.Content[i]
		if key.Tag != "!!bool" || key.Value != "true" {
			continue
		}
		o.reader.problems = slices.DeleteFunc(o.reader.problems, func(p record.Problem) bool {
			return p.Line == key.Line && p.Column == key.Column && p.Code == CodeWrongType
		})
		o.names, o.keys["true"], o.values["true"] = append(o.names, "true"), key, target(o.mapping.node.Content[i+1])
		return
	}
}

// Ignore makes End() accept all keys with the given prefix.
func (o *Object) Ignore(prefix string) { o.ignored = prefix }

// End reports the keys that were neither expected nor read. The message suggests known keys, unless the optional callback hint()
// returns better advice for the key.
func (o *Object) End(hint func(key string) string) {
	for _, key := range o.names {
		if slices.Contains(o.asked, key) || o.ignored != "" && strings.HasPrefix(key, o.ignored) {
			continue
		}
		end := DidYouMean(key, o.asked)
		if hint != nil {
			if better := hint(key); better != "" {
				end = "; " + better
			}
		}
		o.reader.Add(o.Key(key), CodeUnknownKey, "unknown key%s", end)
	}
}
