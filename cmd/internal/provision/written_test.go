package provision

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheFileSetsUpAMachine(t *testing.T) {
	const allKeys = "all-keys.yaml" // it adds the keys that only --from writes
	stored.Each(t, func(t *testing.T, dir string) {
		p := preparation(t.TempDir())
		p.Store.URL, p.MongoDB = "", true
		must(t, p.Run(t.Context()))
		p.machines.StoreID, p.machines.GrowsFrom, p.machines.Restores, p.machines.Files = "store", "127.0.0.2", true, map[string]string{"/hook/url": "text"}
		text, err := encode(&p.machines)
		stored.Must(t, err, os.WriteFile(filepath.Join(dir, allKeys), text, 0o600),
			os.WriteFile(filepath.Join(dir, machinesName), []byte(content(t, p.Dir, machinesName)), 0o600))
	}, func(t *testing.T, dir string) {
		m, err := readMachines(filepath.Join(dir, allKeys))
		must(t, err)
		if m.StoreID != "store" || m.GrowsFrom != "127.0.0.2" || !m.Restores || m.Files["/hook/url"] != "text" {
			t.Errorf("want the keys of --from; got %q, %q, %t and %q", m.StoreID, m.GrowsFrom, m.Restores, m.Files)
		}
		authority, err := ca.Parse([]byte(m.Authority))
		must(t, err)
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(authority.Certificate().NotBefore.Add(time.Hour))) // the recorded certificates expire
			home := t.TempDir()
			a := &Application{File: filepath.Join(dir, machinesName), Host: "127.0.0.1", Place: setup.Place{Program: "replicore", Config: home, Data: home}, Out: io.Discard}
			must(t, a.read(t.Context()))
			must(t, a.startEtcd(t.Context()))
			must(t, a.configure(t.Context()))
			_, err := replica.NewCredentials(a.core, nil)
			must(t, err)
			if len(a.core.Etcd.Endpoints) != 3 || !strings.Contains(a.core.Store.URL, "127.0.0.3:16021") {
				t.Errorf("want etcd and MongoDB on the three machines; got %q and %s", a.core.Etcd.Endpoints, a.core.Store.String())
			}
		})
	})
}
