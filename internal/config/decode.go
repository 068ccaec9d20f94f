package config

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

const (
	maxFile = 1 << 20 // the maximum size of a configuration file, in bytes
	maxList = 1000    // the maximum number of items in a list
)

// decode reads the config file, of at most limit bytes, into root, a struct. It sets file-only keys directly, and returns all
// other values as strings for viper. If fileOnly is true, it sets every key directly.
//
// Names that the operator chooses (attributes, actions) must not pass through viper, which lower-cases keys and splits them on dots.
func (s *source) decode(root reflect.Value, limit int, fileOnly bool) map[string]any {
	if s.file == "" {
		return nil
	}
	data, err := s.text, error(nil)
	if data == nil {
		data, err = textfile.ReadFile(s.file, limit)
	}
	if err != nil {
		s.problems = append(s.problems, fmt.Errorf("read configuration: %w", err))
		return nil
	}
	reader, documents := yamltree.Parse(s.file, data, limit)
	reader.FullPaths = true
	// The checks that later versions added produce only warnings, so that existing files still load.
	reader.Newer = reader.Fresh()
	d := decoder{Reader: reader, keys: map[string]yamltree.Value{}}
	s.keys = d.keys
	var scalars map[string]any
	switch {
	case len(documents) > 1:
		reader.Add(documents[1], yamltree.CodeBadValue, "a second document starts here; a configuration file may contain only one")
	case len(documents) == 1:
		scalars = d.structure(documents[0], root, fileOnly)
		reader.CheckTexts(documents[0])
	}
	for _, problem := range reader.Newer.Problems() {
		s.warnings = append(s.warnings, hideSecrets(problem.String()))
	}
	for _, problem := range reader.Problems() {
		s.problems = append(s.problems, errors.New(hideSecrets(problem.String())))
	}
	return scalars
}

// decoder sets the fields of structs from the document of a configuration file.
type decoder struct {
	*yamltree.Reader
	keys map[string]yamltree.Value // the keys that are set in the file, by path
}

// structure reads a mapping into a struct. If fileOnly is false, scalars are not set but returned.
func (d *decoder) structure(v yamltree.Value, into reflect.Value, fileOnly bool) map[string]any {
	object, ok := d.Object(v)
	if !ok {
		return nil
	}
	scalars := map[string]any{}
	for i := range into.NumField() {
		field := into.Type().Field(i)
		key := field.Tag.Get("key")
		if key == "" {
			continue
		}
		value, written := d.named(object, key, earlierNames(field))
		if !value.Given() {
			continue
		}
		d.keys[object.Key(key).Path()] = object.Key(written)
		if emptyIsUnset(field) && field.Type.Kind() == reflect.Slice && value.IsList() && len(value.Items()) == 0 {
			continue
		}
		only := fileOnly || field.Tag.Get("only") != ""
		if scalar := d.field(value, into.Field(i), only); scalar != nil {
			scalars[key] = scalar
		}
	}
	object.End(nil)
	return scalars
}

// named returns the value of a key, which the file may set under one of its earlier names. It also returns the name that the file used.
func (d *decoder) named(object *yamltree.Object, key string, earlier []string) (value yamltree.Value, written string) {
	value, written = object.Get(key), key
	if slices.Contains(earlier, "true") {
		object.TrueAsText()
	}
	for _, name := range earlier {
		switch {
		case !slices.Contains(object.Keys(), name):
		case value.Given():
			object.Expect(name)
			d.Add(object.Key(name), yamltree.CodeDuplicate, "means the same as %s, which is also set; remove one of them", written)
		default:
			value, written = object.Get(name), name
		}
	}
	return value, written
}

// field decodes a value into target. Unless the key is file-only, scalars are returned for viper instead of being set.
func (d *decoder) field(v yamltree.Value, target reflect.Value, only bool) any {
	switch kind := target.Kind(); {
	case kind == reflect.Struct:
		if scalars := d.structure(v, target, only); len(scalars) > 0 {
			return scalars
		}
	case target.Type() == reflect.TypeFor[*Secret]() && !v.IsMapping():
		d.notAValue(v, v.Path()[strings.LastIndexByte(v.Path(), '.')+1:])
	case kind == reflect.Pointer:
		target.Set(reflect.New(target.Type().Elem()))
		d.structure(v, target.Elem(), true)
		if health, is := target.Interface().(*Health); is {
			health.compile(d, v)
		}
	case target.Type() == reflect.TypeFor[Count]() && v.IsInt():
		target.SetString(v.Text())
	case target.Type() == reflect.TypeFor[map[string]string]():
		target.Set(reflect.ValueOf(d.texts(v)))
	case kind == reflect.Map && target.Type().Elem().Kind() == reflect.Struct:
		d.structures(v, target)
	case kind == reflect.Map:
		if _, ok := d.Object(v); ok {
			d.CheckUntyped(v)
			target.Set(reflect.ValueOf(v.Decode()))
		}
	case kind == reflect.Slice && target.Type().Elem().Kind() == reflect.Struct:
		d.List(v, maxList, "mappings", func(_ int, item yamltree.Value) {
			d.keys[item.Path()] = item
			one := reflect.New(target.Type().Elem()).Elem()
			d.structure(item, one, true)
			target.Set(reflect.Append(target, one))
		})
	case only:
		d.scalar(v, target)
	default:
		value := reflect.New(target.Type()).Elem()
		if d.scalar(v, value) {
			return format(value)
		}
	}
	return nil
}

// texts reads a mapping from names to strings.
func (d *decoder) texts(v yamltree.Value) map[string]string {
	texts := map[string]string{}
	object, _ := d.Object(v)
	for _, name := range object.Keys() {
		if text, ok := d.String(object.Get(name), math.MaxInt); ok {
			texts[name] = text
		}
	}
	return texts
}

// structures reads a mapping from names to structs.
func (d *decoder) structures(v yamltree.Value, target reflect.Value) {
	target.Set(reflect.MakeMap(target.Type()))
	object, _ := d.Object(v)
	for _, name := range object.Keys() {
		value := object.Get(name)
		if !value.Given() {
			continue
		}
		d.keys[value.Path()] = object.Key(name)
		one := reflect.New(target.Type().Elem()).Elem()
		if one.Type() == reflect.TypeFor[Secret]() && !value.IsMapping() {
			d.notAValue(value, name)
			continue
		}
		d.structure(value, one, true)
		target.SetMapIndex(reflect.ValueOf(name), one)
	}
}

// notAValue rejects a secret whose value is written in the config file. The usual type error would quote the secret.
func (d *decoder) notAValue(v yamltree.Value, name string) {
	d.Add(v, yamltree.CodeWrongType, "must give the location of the secret, not the secret itself; write for example {file: /etc/replicante/%s}", name)
}

// scalar reads a string, a duration, a boolean or a list of strings into target.
func (d *decoder) scalar(v yamltree.Value, target reflect.Value) bool {
	switch {
	case target.Type() == durationType:
		duration, ok := d.Duration(v)
		target.SetInt(int64(duration))
		return ok
	case target.Kind() == reflect.Bool:
		value, ok := d.Bool(v)
		target.SetBool(value)
		return ok
	case target.Type() == reflect.TypeFor[Choices]() && !v.IsList():
		word, ok := d.String(v, math.MaxInt)
		target.Set(reflect.ValueOf(Choices{word}))
		return ok
	case target.Kind() == reflect.Slice:
		list := []string{}
		d.List(v, maxList, "strings", func(_ int, v yamltree.Value) {
			if item, ok := d.String(v, math.MaxInt); ok {
				list = append(list, item)
			}
		})
		target.Set(reflect.ValueOf(list).Convert(target.Type()))
		return true
	}
	value, ok := d.String(v, math.MaxInt)
	target.SetString(value)
	return ok
}
