package opensearch

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

func TestAPluginFitsOnlyTheVersionsOfItsDescriptor(t *testing.T) {
	for _, c := range []struct {
		needs, version string
		fits           bool
	}{
		{"opensearch.version=2.19.1", "2.19.2-1", false},
		{"opensearch.version=2.19.1", "2.19.1-2", true},
		{"elasticsearch.version=8.19.2", "8.19.3", false},
		{`dependencies={ opensearch: "~2.18.0" }`, "2.18.1", true},
		{`dependencies={ opensearch: "~2.18.0" }`, "2.19.0", false},
		{`dependencies={ opensearch: "^2.18.0" }`, "2.19.0", true},
		{`dependencies={ opensearch: "[3.1.0, 3.9.0]" }`, "3.5.0", true},
	} {
		dir := t.TempDir()
		if err := os.Mkdir(dir+"/repository-s3", 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "repository-s3", pluginDescriptor), []byte("version=1.2.3\n"+c.needs+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if unfit, err := unfitPlugins(machine.System(), dir, c.version); err != nil || (len(unfit) == 0) != c.fits {
			t.Errorf("%+v: got %v, %v", c, unfit, err)
		}
	}
}
