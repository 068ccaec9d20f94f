package installer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnUpgradeOfOpenSearchIsRefusedIfAnAddedPluginWouldNotFit(t *testing.T) {
	for _, c := range []struct {
		needs, owner, to string
		refused          bool
	}{
		{"opensearch.version=2.19.1", "", "2.19.2-1", true},
		{"opensearch.version=2.19.1", "", "2.19.1-2", false},
		{"opensearch.version=2.19.1", "opensearch", "2.19.2", false},
		{"opensearch.version=2.19.1", "upgraded-too", "2.19.2", false},
		{"opensearch.version=2.19.1", "left-alone", "2.19.2", true},
		{`dependencies={ opensearch: "~2.18.0" }`, "", "2.18.1", false},
		{`dependencies={ opensearch: "~2.18.0" }`, "", "2.19.0", true},
		{`dependencies={ opensearch: "^2.18.0" }`, "", "2.19.0", false},
		{`dependencies={ opensearch: "[3.1.0, 3.9.0]" }`, "", "3.5.0", false},
	} {
		dir := t.TempDir()
		if err := os.Mkdir(dir+"/repository-s3", 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "repository-s3/plugin-descriptor.properties"), []byte("version=1.2.3\n"+c.needs+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		plan := Plan{Changes: []Change{{Package: "upgraded-too", To: "1"}, {Package: "opensearch", From: "2.18.0", To: c.to}}}
		err := checkPlugins(plan, dir, func(string) (string, error) { return c.owner, nil })
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "repository-s3") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
