package installer

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// The start of a run refuses another series too, but it cannot read a version that a step computes.
func TestAnUpgradeInstallsOnlyTheSeriesThatWasAskedFor(t *testing.T) {
	plan := Plan{Changes: []Change{{"redis-server", "5:7.0.15-1", "5:7.2.10-1"}}}
	for series, wantRefused := range map[string]bool{"": true, "7.4": true, "7.2": false} {
		tool := Tool{Config: Config{Series: series}}
		err := tool.CheckUpgrade(plan, []string{"redis-server"}, "", func(string) (string, error) { return "", nil })
		if refused := err != nil && strings.Contains(err.Error(), "changes the release series"); refused != wantRefused {
			t.Errorf("series %q: got %v", series, err)
		}
	}
}

func TestAPatchKeepsThePackagesOfAllServersOfTheMachine(t *testing.T) {
	sources := Sources{"patroni": "patroni", "etcd-server": "etcd", "etcd-client": "etcd", "redis-server": "redis", "redis-tools": "redis",
		"mariadb-server-core": "mariadb", "libssl3": "openssl", "replicante-agent": ""}
	owners := map[string]string{"redis-server@.service": "redis-server", "/usr/sbin/mariadbd": "mariadb-server-core", "libssl3": "libssl3"}
	broken := errors.New("the database is damaged")
	ownerOf := func(name string) (string, error) {
		return owners[name], map[string]error{"broken.service": broken}[name]
	}
	kept := func(other Server) ([]string, error) {
		tool := Tool{Config: Config{Beside: func(context.Context) []Server { return []Server{other} }}}
		return tool.Kept(t.Context(), sources, Server{Packages: []string{"patroni"}}, ownerOf, ownerOf)
	}
	for name, c := range map[string]struct {
		other Server
		want  string
	}{
		"its package":              {Server{Packages: []string{"etcd-server"}}, "etcd-client etcd-server patroni"},
		"its template":             {Server{Unit: "redis-server@b.service"}, "patroni redis-server redis-tools"},
		"its program":              {Server{Programs: []string{"/usr/sbin/mariadbd"}}, "mariadb-server-core patroni"},
		"nothing from a package":   {Server{Unit: "own.service", Programs: []string{"/opt/own", "", "libssl3"}}, "patroni"},
		"a package that is absent": {Server{Packages: []string{"gone"}}, "patroni"},
	} {
		if got, err := kept(c.other); err != nil || strings.Join(got, " ") != c.want+" replicante-agent" {
			t.Errorf("%s: want %s and the agent; got %q, %v", name, c.want, got, err)
		}
	}
	if _, err := kept(Server{Unit: "broken.service", Programs: []string{"/usr/sbin/mariadbd"}}); !errors.Is(err, broken) {
		t.Errorf("want the error of the query; got %v", err)
	}
}
