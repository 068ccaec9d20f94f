package join

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAProcessIsTheNodeThatItsFileVariablesAndFlagsName(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "a.yaml")
	if err := os.WriteFile(file, []byte("node: {id: db-1, cluster: orders}\nreplicas: [http://127.0.0.1:16016]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct{ args, variable, want string }{
		{"--config a.yaml", "", "db-1"},
		{"--config=" + file, "db-2", "db-2"},
		{"--node-id db-3 --config ./a.yaml", "db-2", "db-3"},
		{"check --config a.yaml", "", ""},
		{"hold --config a.yaml --reboot", "", ""},
		{"--config missing.yaml", "", ""},
		{"", "db-2", ""},
	} {
		n, isAgent := nodeOfProcess(strings.Fields(row.args), map[string]string{"REPLIAGENT_NODE_ID": row.variable}, dir)
		if isAgent != (row.want != "") || isAgent && (n.Node.ID != row.want || n.file != file) {
			t.Errorf("%q: want node %q; got %+v, %t", row.args, row.want, n, isAgent)
		}
	}
}
