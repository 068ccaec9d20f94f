package record_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// fillFact sets each text in a value, and gives each list the same length. Nested lists get two items.
func fillFact(v reflect.Value, text string, items int) {
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Date(2026, 1, len(text)%20+1, 0, 0, 0, 0, time.UTC)))
		return
	case *bool:
		v.Set(reflect.ValueOf(new(len(text)%2 == 1)))
		return
	case record.WriteState:
		v.SetString([]string{"up", "down"}[len(text)%2])
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillFact(v.Elem(), text, items)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), items, items))
		for i := range items {
			fillFact(v.Index(i), text, 2)
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillFact(field, text, items)
		}
	default:
		v.SetInt(int64(len(text)))
	}
}

func TestEachFactIsStoredBoundedAndClassedAsUrgentOrNot(t *testing.T) {
	for field := range reflect.TypeFor[record.Upkeep]().Fields() {
		with := func(text string, items int) *record.Upkeep {
			u := new(record.Upkeep)
			fillFact(reflect.ValueOf(u).Elem().FieldByIndex(field.Index), text, items)
			if u.Side != nil { // only the leader may set these
				u.Side.Remembered, u.Side.SilentTS = false, nil
			}
			if u.Updates != nil { // a count excludes it
				u.Updates.Unknown = ""
			}
			return u
		}
		var read *record.Upkeep
		sent, _ := json.Marshal(with("a", 1).Storable())
		if err := json.Unmarshal(sent, &read); err != nil || !reflect.DeepEqual(read, with("a", 1)) {
			t.Errorf("want %s stored whole; got %s, %v", field.Name, sent, err)
		}
		if huge, _ := json.Marshal(with(strings.Repeat("\x00long", 2000), 1000).Storable()); len(huge) > 128<<10 || strings.Contains(string(huge), `\u0000`) {
			t.Errorf("want %s bounded and without NUL; got %d bytes", field.Name, len(huge))
		}
		want, classed := map[string][2]bool{"no": {}, "set": {true, false}, "value": {true, true}}[field.Tag.Get("urgent")]
		if !classed {
			t.Fatalf(`want the tag urgent:"no", "set" or "value" on %s`, field.Name)
		}
		if got := [2]bool{with("a", 1).Urgency() != "", with("a", 1).Urgency() != with("bb", 1).Urgency()}; got != want {
			t.Errorf("want the appearance and the change of %s urgent as in %v; got %v", field.Name, want, got)
		}
	}
}
