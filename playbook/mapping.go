package playbook

import (
	"time"

	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// object reads a YAML mapping according to a table of keys. Its getters return the default for a missing or invalid value.
type object struct {
	mapping *yamltree.Object
	table   *keys.Mapping
	walk    *walk
}

// Object starts reading a mapping. If v is not a mapping, it reports a problem and returns an empty object and false.
func (w *walk) Object(v yamltree.Value, table *keys.Mapping) (o *object, ok bool) {
	if table.Example != "" && !v.IsMapping() {
		w.WrongType(v, "a mapping such as "+table.Example)
		return w.defaults(table), false
	}
	mapping, ok := w.Reader.Object(v)
	for _, k := range table.Keys {
		if k.Of == "" { // hints must not suggest a former name of a key
			mapping.Expect(k.Name)
		}
	}
	if table.Ignored != "" {
		mapping.Ignore(table.Ignored)
	}
	return &object{mapping, table, w}, ok
}

// defaults returns an empty mapping, in which every key reads as its default.
func (w *walk) defaults(table *keys.Mapping) *object {
	return &object{&yamltree.Object{}, table, w}
}

// End reports the keys that are not in the table.
func (o *object) End() { o.mapping.End(func(key string) string { return hint(o.table, key) }) }

// Get returns the value of a key. It reports a required key that is missing.
func (o *object) Get(key string) yamltree.Value {
	if k := o.table.Key(key); k.Required != "" {
		return o.mapping.Need(key, k.Required)
	}
	return o.mapping.Get(key)
}

// Key returns the position of a key, or the position of the mapping if the key is missing.
func (o *object) Key(key string) yamltree.Value { return o.mapping.Key(key) }

// Given reports whether a key is given.
func (o *object) Given(key string) bool { return o.Get(key).Given() }

func (o *object) Text(key string) (string, bool) {
	return o.walk.String(o.Get(key), keys.As[keys.Text](o.table.Key(key)).Most)
}

func (o *object) Bool(key string) bool {
	b, given := o.walk.Bool(o.Get(key))
	return b || !given && o.table.Key(key).Default == true
}

func (o *object) Int(key string) int {
	v, k := o.Get(key), o.table.Key(key)
	if v.Given() {
		bounds := keys.As[keys.Int](k)
		if i, ok := o.walk.Int(v, bounds.Least, bounds.Most); ok {
			return i
		}
	}
	i, _ := k.Default.(int)
	return i
}

func (o *object) Duration(key string) time.Duration {
	v, k := o.Get(key), o.table.Key(key)
	fallback, _ := k.Default.(time.Duration)
	return o.walk.duration(v, keys.As[keys.Duration](k), fallback)
}

// duration parses a duration and checks its bounds. It returns the fallback if v is missing or invalid.
func (w *walk) duration(v yamltree.Value, bounds keys.Duration, fallback time.Duration) time.Duration {
	w.noteDuration(v)
	d, ok := w.Duration(v)
	switch {
	case !ok:
		return fallback
	case d < bounds.Least || d > bounds.Most && !w.firstDefaults:
		w.Add(v, yamltree.CodeBadValue, "must be between %s and %s, not %s", yamltree.FormatDuration(bounds.Least), yamltree.FormatDuration(bounds.Most), v.Text())
		return fallback
	}
	return d
}

func (o *object) Amount(key string) Amount {
	if v := o.Get(key); v.Given() {
		amount, _ := o.walk.amount(v, keys.As[keys.Amount](o.table.Key(key)))
		return amount
	}
	count, _ := o.table.Key(key).Default.(int)
	return Amount{Count: count}
}

// List calls item() for each element of the list under the given key.
func (o *object) List(key string, item func(i int, v yamltree.Value)) {
	list := keys.As[keys.List](o.table.Key(key))
	if o.walk.stored && list.Items == stepsValue.Items {
		list.Most++ // a run may have added a comparison to its copy; see Checks
	}
	o.walk.list(o.Get(key), list, item)
}

func (w *walk) list(v yamltree.Value, t keys.List, item func(i int, v yamltree.Value)) {
	if t.Empty && v.IsList() && len(v.Items()) == 0 {
		return
	}
	w.List(v, t.Most, t.Items, item)
}

// choice reads a value that must be one of the key's choices in the table.
func choice[T ~string](o *object, key string) T {
	k := o.table.Key(key)
	choices := keys.As[keys.Choice](k)
	known := make([]T, len(choices))
	for i, c := range choices {
		known[i] = T(c)
	}
	if v := o.Get(key); v.Given() {
		if read, ok := yamltree.Choice(o.walk.Reader, v, known...); ok {
			return read
		}
	}
	fallback, _ := k.Default.(string)
	return T(fallback)
}
