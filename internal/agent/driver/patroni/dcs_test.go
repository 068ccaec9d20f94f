package patroni

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestPatroniDependsOnEtcdUnlessItsConfigurationNamesAnotherStore(t *testing.T) {
	for name, c := range map[string]struct{ file, variable, want string }{
		"etcd":                      {"etcd3: {hosts: [db-1:2379]}", "", "etcd"},
		"a file that is not YAML":   {"{", "", "etcd"},
		"a value that names Consul": {"scope: consul\ntags: {consul: true}", "PATRONI_SCOPE=consul", "etcd"},
		"Consul":                    {"consul: {host: db-1}", "", ""},
		"ZooKeeper in a variable":   {"scope: orders", "PATRONI_ZOOKEEPER_HOSTS=db-1", ""},
		"a whole configuration":     {"", "PATRONI_CONFIGURATION=raft: {self_addr: db-1}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			server := exec.Command("sh", "-c", "echo; read line", "patroni.yml")
			server.Dir, server.Env = t.TempDir(), []string{c.variable}
			input, _ := server.StdinPipe() // Start reports the cause of an error too
			output, _ := server.StdoutPipe()
			if err := os.WriteFile(filepath.Join(server.Dir, "patroni.yml"), []byte(c.file), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := server.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() { _, _ = input.Close(), server.Wait() }()
			if _, err := output.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			if got := dependsOn(server.Process.Pid); got != c.want {
				t.Errorf("want %q; got %q", c.want, got)
			}
		})
	}
	if got := dependsOn(0); got != "etcd" {
		t.Errorf("want etcd for a Patroni that does not run; got %q", got)
	}
}
