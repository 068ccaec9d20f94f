package flatyaml

import (
	"maps"
	"strings"
	"testing"
)

func TestSettingsGetDottedNamesAndTheirLines(t *testing.T) {
	got, err := Parse("f", []byte("net:\n  port: &p '27017'\n  tls:\nnet:\n  bindIp: [a, b]\nother.port: *p\n"))
	want := map[string]Value{"net.port": {"27017", "f", 2, "!!str"}, "net.bindIp": {"a,b", "f", 5, "!!seq"}, "other.port": {"27017", "f", 6, "!!str"}}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("want %v; got %v, %v", want, got, err)
	}
}

func TestAnErrorNamesItsLine(t *testing.T) {
	for text, want := range map[string]int{"a: 1\nb: 2\na: 3": 3, "a:\n\tb: 1": 2, "text": 1, "a: &a\n  b: *a": 0} {
		if _, err := Parse("f", []byte(text)); err == nil || LineOf(err) != want {
			t.Errorf("%q: want an error on line %d; got %v", text, want, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("a: &a {b: [1, {c: 2}]}\nd: *a\n? [e]\n: f")
	f.Fuzz(func(t *testing.T, text string) {
		values, _ := Parse("f", []byte(text))
		for name, value := range values {
			if name == "" || value.Line < 1 || len(value.Text) > 4*len(text)+strings.Count(text, ",") {
				t.Errorf("got %q: %+v", name, value)
			}
		}
	})
}
