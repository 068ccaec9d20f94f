package provision

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/config"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("want an error with %q, and without the password; got %v", want, err)
	}
}

func content(t testing.TB, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func preparation(dir string) *Preparation {
	return &Preparation{Hosts: []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, Installation: "test", Dir: dir, Out: io.Discard,
		Store: config.Store{URL: "mongodb://user:hunter2@127.0.0.1:1/?replicaSet=rs0"}}
}

func TestARepeatedPreparationKeepsTheAuthoritiesAndNeedsNoRootKey(t *testing.T) {
	dir := t.TempDir()
	must(t, preparation(dir).Run(t.Context()))
	first := content(t, dir, machinesName)
	for _, name := range []string{"ca/root.key", "etcd-ca/root.key"} {
		if strings.Contains(first, strings.Split(content(t, dir, name), "\n")[2]) {
			t.Errorf("want a file without %s", name)
		}
		must(t, os.Remove(filepath.Join(dir, name)))
	}
	changed := preparation(dir)
	changed.Port = 17000
	must(t, changed.Run(t.Context()))
	if strings.Replace(first, "port: 16016", "port: 17000", 1) != content(t, dir, machinesName) || content(t, dir, machinesName+".old-1") != first {
		t.Error("want only the port changed, and a copy of the former file")
	}
	for _, name := range []string{machinesName, machinesName + ".old-1"} {
		if info, _ := os.Stat(filepath.Join(dir, name)); info.Mode() != 0o600 || !strings.HasPrefix(content(t, dir, name), "# SECRET") {
			t.Errorf("want %s marked as secret, with mode 0600; got %s", name, info.Mode())
		}
	}
	must(t, os.RemoveAll(filepath.Join(dir, "ca")))
	wantError(t, preparation(dir).Run(t.Context()), "has been prepared before")
}

func TestARefusedPreparationWritesNothing(t *testing.T) {
	for want, spoil := range map[string]func(p *Preparation){
		"three machines":      func(p *Preparation) { p.Hosts = p.Hosts[:2] },
		"twice":               func(p *Preparation) { p.Hosts[1] = p.Hosts[0] },
		"fd00:0::1 twice":     func(p *Preparation) { p.Hosts = []string{"[fd00::1]", "fd00:0::1 fd00::3", ""} },
		"a.example twice":     func(p *Preparation) { p.Hosts = []string{"a.example", "A.example.", "c.example"} },
		"name of the replica": func(p *Preparation) { p.Store.URL = "mongodb://127.0.0.1:1/" },
		"without https://":    func(p *Preparation) { p.Hosts[1] = "core:16016" },
		"loopback":            func(p *Preparation) { p.Hosts[1] = "core.example" },
		"different ports":     func(p *Preparation) { p.EtcdPort = DefaultPort - 1 },
		"MongoDB replica set": func(p *Preparation) { p.Store.URL = "sqlite:///core.db" },
		"--store-tls-ca-file": func(p *Preparation) { p.Store.URL += "&tls=true" },
		"of your own":         func(p *Preparation) { p.MongoDB = true },
		"needs --mongodb":     func(p *Preparation) { p.MongoDBPort = 17000 },
		"needs --from":        func(p *Preparation) { p.Restore = true },
		"etcd do not use":     func(p *Preparation) { p.Store.URL, p.MongoDB, p.MongoDBPort = "", true, DefaultEtcdPort+1 },
		"would not be valid":  func(p *Preparation) { p.Store.URL += "&w=1" },
	} {
		p := preparation(filepath.Join(t.TempDir(), "out"))
		spoil(p)
		wantError(t, p.Run(t.Context()), want)
		if setup.Exists(p.Dir) {
			t.Errorf("%s: want no directory", want)
		}
	}
}

func TestATruncatedFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	must(t, preparation(dir).Run(t.Context()))
	whole, path := content(t, dir, machinesName), filepath.Join(dir, "part")
	for size := len(whole) - 2; size >= 0; size -= 37 {
		must(t, os.WriteFile(path, []byte(whole[:size]), 0o600))
		_, err := readMachines(path)
		wantError(t, err, "not a complete")
	}
}

func TestANewMachineGetsItsOwnAddressesAndEverySharedFile(t *testing.T) {
	dir, home := t.TempDir(), t.TempDir()
	must(t, preparation(dir).Run(t.Context()))
	a := &Application{File: filepath.Join(dir, machinesName), Host: "127.0.0.1", Place: setup.Place{Program: "replicore", Config: home, Data: home}, Out: io.Discard}
	must(t, a.read(t.Context()))
	a.machines.Settings += `
api: {hosts: [proxy.example]}
metrics: {listen: "192.0.2.1:16017"}
notify: [{name: a, format: slack, url_file: /a/url, on: [run.finished]}, {name: b, format: slack, url_file: /b/url}]
`
	a.machines.Files = map[string]string{"/a/url": "first", "/b/url": "second"}
	must(t, a.startEtcd(t.Context()))
	must(t, a.configure(t.Context()))
	if got := content(t, a.core.Notify[0].URLFile) + " " + content(t, a.core.Notify[1].URLFile) + " " + a.core.Metrics.Listen; got != "first second 127.0.0.1:16017" {
		t.Errorf("want both files, and the machine's own address; got %s", got)
	}

	must(t, os.WriteFile(a.member.path(memberPair), []byte("unusable"), 0o600))
	must(t, Renew(t.Context(), a.Place, io.Discard))
	_, err := replica.NewCredentials(a.core, nil)
	must(t, err)

	other := t.TempDir()
	must(t, preparation(other).Run(t.Context()))
	a.File = filepath.Join(other, machinesName)
	wantError(t, a.Run(t.Context()), "another control plane")
	must(t, os.WriteFile(a.Place.File(), []byte(strings.ReplaceAll(content(t, a.Place.File()), "member.pem", "theirs.pem")), 0o600))
	wantError(t, a.Run(t.Context()), "an etcd that replicore apply has not set up")
}

func TestOnlyALostMemberLeavesEtcd(t *testing.T) {
	// This machine is c, and the file names a, b and c. A member with a question mark has never started.
	for _, c := range []struct {
		members string
		hasData bool
		want    string
	}{
		{"a b c?", false, ""},
		{"a b c", true, ""},
		{"a b c", false, "-c+"},
		{"a b x", false, "-x+"},
		{"a b x?", false, "-x+"},
		{"a b", false, "+"}, // after a crash between the two calls
		{"a b", true, "refused"},
		{"a b x", true, "refused"},
		{"a x c", true, "refused"},
		{"a x y", false, "refused"},
		{"a b c x", true, "refused"},
	} {
		var members []listed
		for name := range strings.FieldsSeq(c.members) {
			members = append(members, listed{peerURL: name[:1], started: len(name) == 1})
		}
		got := ""
		change, err := changeFor("etcd", members, []string{"a", "b", "c"}, "c", c.hasData)
		if change.remove != nil {
			got = "-" + change.remove.peerURL
		}
		if change.add {
			got += "+"
		}
		if err != nil {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s, with data %t: want %q; got %q", c.members, c.hasData, c.want, got)
		}
	}
}

func TestARepeatedPreparationKeepsTheKeyOfMongoDB(t *testing.T) {
	dir := t.TempDir()
	var files []string
	for range 3 {
		p := preparation(dir)
		p.Store.URL, p.MongoDB = "", true
		must(t, p.Run(t.Context()))
		if files = append(files, content(t, dir, machinesName)); len(files) == 2 {
			must(t, os.Remove(filepath.Join(dir, keptKey)))
		}
	}
	m, err := readMachines(filepath.Join(dir, machinesName))
	must(t, err)
	if len(slices.Compact(files)) != 1 || strings.Contains(m.Settings, m.MongoDB.Key) {
		t.Error("want the same file each time, and settings without the members' key")
	}
}

func TestAReplacedFileWithASecretIsNotLeftReadableForEverybody(t *testing.T) {
	path := filepath.Join(t.TempDir(), "replicore.yaml")
	must(t, os.WriteFile(path, []byte("store: sqlite"), 0o600))
	must(t, os.Chmod(path, 0o644))
	must(t, effects{out: io.Discard}.write(file{path: path, content: []byte("hunter2"), mode: 0o640}))
	if info, _ := os.Stat(path); info.Mode() != 0o640 {
		t.Errorf("want mode 0640; got %s", info.Mode())
	}
}
