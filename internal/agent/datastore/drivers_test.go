package datastore

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/unit"
)

func TestEachDriverAssertsTheOptionalInterfacesThatItImplements(t *testing.T) {
	optional := []reflect.Type{reflect.TypeFor[driver.Switcher](), reflect.TypeFor[driver.Restarter](), reflect.TypeFor[driver.Predictor](),
		reflect.TypeFor[driver.Snapshotter](), reflect.TypeFor[driver.Cleaner](), reflect.TypeFor[driver.LogFinder](),
		reflect.TypeFor[driver.Upgrader](), reflect.TypeFor[driver.SuccessorChecker](), reflect.TypeFor[driver.Mender](), reflect.TypeFor[driver.CompanionSparer]()}
	source := func(path string) string {
		text, err := os.ReadFile("../driver/" + path + ".go")
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if declared := strings.Count(source("optional"), " interface {"); declared != len(optional) {
		t.Fatalf("optional.go has %d interfaces, and this test knows %d", declared, len(optional))
	}
	for _, kind := range kinds {
		login := driver.Login{Address: kind.Address, User: "agent", Password: "secret"}
		d, err := kind.Open(driver.Config{Login: login, Supervisor: &unit.Supervisor{Name: "db"}, Options: map[string]string{"sasl": "PLAIN"}}) // does not connect
		if err != nil {
			t.Fatalf("open %s: %v", kind.Name, err)
		}
		t.Cleanup(d.Close)
		if _, restarts := d.(driver.Restarter); restarts != kind.Restarts {
			t.Errorf("%s: want Kind.Restarts to be %t", kind.Name, restarts)
		}
		for _, feature := range optional {
			asserted := regexp.MustCompile(`(?m)^(var |\t)_ ` + feature.String() + ` +=`).MatchString(source(kind.Name + "/" + kind.Name))
			for method := range feature.Methods() { // one method is enough, so that a partial implementation fails too
				_, required := reflect.TypeFor[driver.Driver]().MethodByName(method.Name)
				if _, has := reflect.TypeOf(d).MethodByName(method.Name); has && !required && !asserted {
					t.Errorf("%s has the method %s, but does not assert %s", kind.Name, method.Name, feature)
				}
			}
		}
	}
}
