package mongo

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/store"
)

func TestEachHostOfAURLCanBeDialled(t *testing.T) {
	for host, want := range map[string]string{"db-1": "db-1:27017", " db-2:1": "db-2:1", "[::1]": "[::1]:27017", "[::1]:1": "[::1]:1", "/run/m.sock": "/run/m.sock"} {
		if got := hostAddress(host); got != want {
			t.Errorf("%q: want %q; got %q", host, want, got)
		}
	}
	s, err := Open(Config{Config: store.Config{URL: "mongodb://127.0.0.1:1, 127.0.0.1:2/?replicaSet=rs0", Database: "test"}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	if want := []string{"127.0.0.1:1", "127.0.0.1:2"}; !slices.Equal(s.options.Hosts, want) {
		t.Errorf("want %q; got %q", want, s.options.Hosts)
	}
}
