package postgresql

import (
	"reflect"
	"testing"
)

func TestOnlyHostsAndTheNameAreTakenFromAConnectionString(t *testing.T) {
	for text, want := range map[string]conninfo{
		"":       {},
		"user=u": {},
		`password='x host=wrong \' y' host = db-1 application_name='a b'`: {[]string{"db-1:5432"}, "a b"},
		"host=a,::1 port=1,2":                      {[]string{"a:1", "[::1]:2"}, ""},
		"hostaddr=10.0.0.1,10.0.0.2 port=7":        {[]string{"10.0.0.1:7", "10.0.0.2:7"}, ""},
		"host=/run/postgresql":                     {[]string{"/run/postgresql/.s.PGSQL.5432"}, ""},
		"postgres://u:p@a:1,[::1]/db":              {[]string{"a:1", "[::1]:5432"}, ""},
		"postgresql://?host=a&application_name=n1": {[]string{"a:5432"}, "n1"},
	} {
		if got := parseConninfo(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: want %v; got %v", text, want, got)
		}
	}
}

func TestAllFormsOfSynchronousStandbyNamesAreRead(t *testing.T) {
	for text, want := range map[string]standbyNames{
		"":                        {},
		"*":                       {1, []string{"*"}, false},
		"a, b":                    {1, []string{"a", "b"}, false},
		"2 (a,b,c)":               {2, []string{"a", "b", "c"}, false},
		`first 2("a, ""1""", b) `: {2, []string{`a, "1"`, "b"}, false},
		"ANY 1 (*)":               {1, []string{"*"}, false},
	} {
		if got := parseStandbyNames(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: want %v; got %v", text, want, got)
		}
	}
}
