package needs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// server is a process that is not root, with a unit and an empty directory of its own.
type server struct {
	List
	t       *testing.T
	dir     string
	options Options
}

func startServer(t *testing.T) *server {
	dir, err := os.MkdirTemp("/var/tmp", "needs-")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	command := exec.Command("sleep", "600")
	if os.Geteuid() == 0 {
		const nobody = 65534
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		must(t, os.Chown(dir, nobody, nobody))
	}
	must(t, command.Start())
	t.Cleanup(func() { _ = command.Process.Kill(); _ = command.Wait() })
	p, err := Find(t.Context(), nil, nil, command.Process.Pid)
	must(t, err)
	if !p.View.Exact {
		t.Skip("this kernel cannot tell what another process may open")
	}
	p.Started = p.Started.Add(-time.Second) // so that all files of the test are newer
	p.Definition = &supervisor.Definition{By: supervisor.None{}, Name: "test.service", Loaded: true, User: machine.UserName(p.View.User.UID),
		Start: []supervisor.Command{{Key: "ExecStart", Program: command.Path, Args: command.Args}}}
	return &server{List: List{Process: p}, t: t, dir: dir}
}

func (s *server) write(name, text string, mode os.FileMode) string {
	path := filepath.Join(s.dir, name)
	must(s.t, os.WriteFile(path, []byte(text), 0o600))
	must(s.t, os.Chown(path, s.View.User.UID, -1))
	must(s.t, os.Chmod(path, mode))
	return path
}

func (s *server) check() *Result { return Check(s.t.Context(), s.options, s.List) }

// outcome is the verdict of the only finding, "not checked" or "".
func (s *server) outcome() string {
	r := s.check()
	var words []string
	for _, f := range r.Findings {
		words = append(words, []string{"refuses", "loses data", "warns", "stays down", "stops the boot", "may fail at boot", "loses at boot", "gone at boot"}[f.Verdict])
		if strings.Contains(f.Cause+f.Advice, s.dir) {
			s.t.Errorf("want no configured path in what leaves the node; got %+v", f)
		}
	}
	if len(r.NotChecked) > 0 {
		words = append(words, "not checked")
	}
	return strings.Join(words, ", ")
}

var setting = Place{Setting: "some_file"}

func TestAFailedNeedRefusesOnlyIfTheFailureIsCertain(t *testing.T) {
	before := func(args ...string) func(*server) {
		return func(s *server) {
			s.Definition.Before = []supervisor.Command{{Key: "ExecStartPre", Role: supervisor.Helps, Program: "/bin/sh", Args: slices.Concat(args, []string{s.dir}[:len(args)-1])}}
		}
	}
	for name, c := range map[string]struct {
		change func(*server)
		want   string
	}{
		"certain":                {func(*server) {}, "refuses"},
		"repaired":               {func(s *server) { must(t, os.Chmod(s.Paths[0].Path, 0o400)) }, ""},
		"not known to be fatal":  {func(s *server) { s.Paths[0].Fatal = false }, "warns"},
		"nothing has changed":    {func(s *server) { s.Started = time.Now().Add(time.Hour) }, "not checked"},
		"no unit":                {func(s *server) { s.Definition = nil }, "warns"},
		"the user's own restart": {func(s *server) { s.options.OwnRestart = true }, "warns"},
		"lost data, and an own restart": {func(s *server) {
			s.options.OwnRestart, s.Paths[0].OfData = true, true
			must(t, os.Remove(s.Paths[0].Path))
		}, "refuses"},
		"closed data, and an own restart":  {func(s *server) { s.options.OwnRestart, s.Paths[0].OfData = true, true }, "warns"},
		"a manager":                        {func(s *server) { s.Managed = true }, "warns"},
		"an unknown command":               {before("prepare"), "warns"},
		"a command that names it":          {before("chown", "-R"), "not checked"},
		"a known wrapper":                  {func(s *server) { before("prepare")(s); s.Wrappers = []Wrapper{{Mark: "prepare"}} }, "refuses"},
		"systemd makes its directory":      {func(s *server) { s.Definition.Runtime = []string{s.dir} }, ""},
		"an answer that is not exact":      {func(s *server) { s.View.Exact = false }, "warns"},
		"another user's process":           {func(s *server) { s.View.Foreign = true }, "not checked"},
		"a helper that only a boot starts": {func(s *server) { s.Companion = "its Sentinel" }, "may fail at boot"},
	} {
		s := startServer(t)
		s.Need(setting, s.write("key", "", 0), Read)
		if c.change(s); s.outcome() != c.want {
			t.Errorf("%s: want %q; got %+v", name, c.want, s.check())
		}
	}
}

func TestAStartScriptCorrectsNoSetting(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*server)
		want   string
	}{
		"no unit":                {func(s *server) { s.Definition = nil }, "refuses"},
		"the user's own restart": {func(s *server) { s.options.OwnRestart = true }, "refuses"},
		"a manager":              {func(s *server) { s.Managed = true }, "warns"},
		"a helper of the unit": {func(s *server) {
			s.Definition.Before = []supervisor.Command{{Key: "ExecStartPre", Role: supervisor.Helps, Program: "/bin/sh", Args: []string{"render"}}}
		}, "warns"},
	} {
		s := startServer(t)
		s.Faults = []Fault{{Place: setting, Cause: "the server rejects it", Fatal: true, Proven: true}}
		if c.change(s); s.outcome() != c.want {
			t.Errorf("%s: want %q; got %+v", name, c.want, s.check())
		}
	}
}

func TestAStartScriptCorrectsNoKeyPortOrSize(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer other.Close()
	breaks := map[string]func(*server, Place){
		"a broken key": func(s *server, at Place) {
			s.Keys = []KeyPair{{Place: at, Key: s.write("key", "", 0o600), Certificate: s.write("crt", "", 0o600), Fatal: true}}
		},
		"a taken port": func(s *server, at Place) {
			s.Addresses = []Address{{Place: at, Host: "127.0.0.1", Port: other.Addr().(*net.TCPAddr).Port, Fatal: true}}
		},
	}
	if kernelSetting("vm.overcommit_memory") != "1" { // or else the kernel grants any size
		breaks["too much memory"] = func(s *server, at Place) { s.Memory = Memory{Place: at, Bytes: 1 << 50, Fatal: true} }
	}
	for name, change := range breaks {
		s := startServer(t)
		s.options.OwnRestart = true
		change(s, Place{Setting: "some_setting", File: s.write("conf", "", 0o600)})
		renewed := time.Now().Add(2 * renewalTime)
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(renewed))
			if got := Check(t.Context(), s.options, s.List).Findings; len(got) != 1 || got[0].Verdict != Refuses {
				t.Errorf("%s: want one refusal; got %+v", name, got)
			}
		})
	}
}

func TestEachKindOfAccessAsksForWhatTheStartDoes(t *testing.T) {
	s := startServer(t)
	s.write("open", "", 0o644)
	s.write("read-only", "", 0o400)
	must(t, os.Symlink("/nowhere/at/all", s.dir+"/dangling"))
	for _, c := range []struct {
		access         Access
		works, refuses string
	}{
		{Read, "open read-only .", "missing dangling open/below"},
		{Update, "open", "read-only missing ."},
		{Write, "open missing", "read-only missing/below ."},
		{Create, "open read-only missing", "missing/below"},
		{Directory, ".", "open missing"},
		{MakeDirectory, ". missing missing/below", "open dangling"},
		{Absent, "missing", "open"},
	} {
		for want, names := range map[string]string{"": c.works, "refuses": c.refuses} {
			for name := range strings.FieldsSeq(names) {
				s.Paths = nil
				if s.Need(setting, filepath.Join(s.dir, name), c.access); s.outcome() != want {
					t.Errorf("access %d to %s: want %q; got %+v", c.access, name, want, s.check().Findings)
				}
			}
		}
	}
	if names, _ := os.ReadDir(s.dir); len(names) != 3 {
		t.Errorf("want the checks to write nothing; got %v", names)
	}
}

func TestDeletedDataIsALossAlsoUnderTheUsersOwnRestart(t *testing.T) {
	s := startServer(t)
	s.options.OwnRestart, s.Data = true, []Data{{Place: setting, Dir: s.dir, Marker: "marker"}}
	if got := s.outcome(); got != "loses data" {
		t.Errorf("want a loss; got %q", got)
	}
	if s.write("marker", "", 0o600); s.outcome() != "" {
		t.Errorf("want no finding once the data is back; got %+v", s.check())
	}
}

func TestAnAddressMustBeTheMachinesAndFree(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer other.Close()
	taken := other.Addr().(*net.TCPAddr).Port
	s := startServer(t)
	at := Place{Setting: "bind", File: s.write("conf", "", 0o600)}
	s.dir = "no path" // the file of a setting may leave the node
	for _, c := range []struct {
		Address
		want string
	}{
		{Address{Host: "127.0.0.1", Port: 1031}, ""},
		{Address{Host: "127.0.0.1", Port: taken}, "refuses"},
		{Address{Host: "0.0.0.0", Port: taken}, "refuses"},
		{Address{Host: "127.0.0.2", Port: taken}, ""},
		{Address{Host: "192.0.2.77", Port: 1031}, "refuses"},
		{Address{Host: "192.0.2.77", Port: 1031, Optional: true}, ""},
		{Address{Host: "192.0.2.77", Port: 1031, OneOfAll: true}, "refuses"},
		{Address{Host: "localhost", Port: 1031}, ""},
		{Address{Host: "localhost", Port: taken}, "refuses"},
		{Address{Host: "*", Port: taken}, "refuses"},
		{Address{Host: "*", Port: taken, OneOfAll: true}, "warns"}, // IPv6 is free
	} {
		c.Place, c.Fatal = at, true
		if s.Addresses = []Address{c.Address}; s.outcome() != c.want {
			t.Errorf("%+v: want %q; got %+v", c.Address, c.want, s.check())
		}
	}
	s.Started = time.Now().Add(time.Hour) // so that no setting has changed
	for _, c := range []struct {
		Address
		want string
	}{
		{Address{Host: "192.0.2.77", Port: 1031}, "the machine lacks the address 192.0.2.77"},
		{Address{Host: "192.0.2.77", Port: 1031, OneOfAll: true}, ""},
		{Address{Host: "127.0.0.1", Port: taken, PortPlace: Place{Setting: "port"}}, "the setting port names port " + strconv.Itoa(taken)},
		{Address{Host: "not a name", Port: 1031}, "the name in"},
	} {
		c.Place, c.Fatal = at, true
		s.Addresses = []Address{c.Address}
		r := s.check()
		got := fmt.Sprint(r.Findings, r.NotChecked)
		if !strings.Contains(got, c.want) || c.want == "" && got != "[] []" {
			t.Errorf("%+v without a change: want %q; got %s", c.Address, c.want, got)
		}
	}
}

func TestAKeyOfAnotherCertificateRefusesNothingDuringARenewal(t *testing.T) {
	pair := func() (key, certificate string) {
		public, private, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
		signed, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		must(t, err)
		secret, _ := x509.MarshalPKCS8PrivateKey(private)
		return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}))
	}
	key, certificate := pair()
	otherKey, authority := pair()
	encrypted := string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")}))
	s := startServer(t)
	for i, c := range []struct{ key, certificate, want string }{
		{key, certificate, ""}, {certificate + key, key + certificate + authority, ""}, {encrypted, certificate, ""},
		{key, authority + certificate, "warns"}, {key[:60], certificate, "warns"}, {key, certificate[:200], "warns"},
		{otherKey, certificate, "warns"}, {"", certificate, "warns"}, {key, key, "warns"},
	} {
		began := time.Now()
		s.Keys = []KeyPair{{Place: setting, Key: s.write("key", c.key, 0o600), Certificate: s.write("crt", c.certificate, 0o600), Fatal: true}}
		if got := s.outcome(); got != c.want && time.Since(began) < renewalTime/2 {
			t.Errorf("case %d: want %q; got %q", i, c.want, got)
		}
	}
}

func TestTheStampChangesWithARepairButNotWithALog(t *testing.T) {
	s := startServer(t)
	log := s.write("log", "", 0o600)
	s.Need(setting, log, Write)
	watch := s.check().Watch
	before := watch.Stamp()
	if s.write("log", "a line", 0o600); watch.Stamp() != before {
		t.Error("want the same stamp after a write")
	}
	if must(t, os.Chmod(log, 0o400)); watch.Stamp() == before {
		t.Error("want another stamp after chmod")
	}
}

func TestAHungMountWarnsAndRefusesNothing(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	release := make(chan struct{})
	defer close(release)
	_, _ = machine.UnlessHung(s.dir, func() (struct{}, error) { return <-release, nil })
	s.Need(setting, s.dir+"/missing", Read)
	if got := s.outcome(); got != "warns, not checked" || !s.check().Unfinished {
		t.Errorf("want an unfinished check with a warning; got %+v", s.check())
	}
}

func TestAVolumeUnderTmpIsNotEmptiedWithIt(t *testing.T) {
	mounted := map[string]string{"/tmp": "ext4", "/tmp/volume": "xfs"}
	for dir, want := range map[string]bool{"/tmp": true, "/tmp/data": true, "/tmp/volume": false, "/tmp/volume/data": false, "/tmpdata": false, "/srv": false} {
		if got := emptiedWithTmp(dir, mounted); got != want {
			t.Errorf("%s: want %t; got %t", dir, want, got)
		}
	}
}

func TestAUnitDeclaresOnlyWhatItsSettingsName(t *testing.T) {
	path := filepath.Join(t.TempDir(), "test.service")
	for text, want := range map[string]bool{
		"[Service]\nRuntimeDirectory = db\n":           true,
		"[Service]\n;RuntimeDirectory=db\n":            false,
		"[Service]\nno setting\nRuntimeDirectory=db\n": true, // systemd skips that line
		"[Service]\nno setting\n":                      false,
	} {
		must(t, os.WriteFile(path, []byte(text), 0o644))
		if got := declared("RuntimeDirectory=db", path); got != want {
			t.Errorf("%q: want %t; got %t", text, want, got)
		}
	}
}

func TestAStartWithoutTheLatestDataIsALossUnlessTheServerCopiesItBack(t *testing.T) {
	elsewhere := func(s *server) { s.Data[0].InUse = "/var/lib" }
	removed := func(s *server) {
		s.Data[0].Marker, s.Definition.Areas = "", []supervisor.Area{{Path: s.dir, Ends: supervisor.AtNextStart}}
	}
	for name, c := range map[string]struct {
		change           func(*server)
		want, copiesBack string
	}{
		"an empty directory": {elsewhere, "loses data", "warns"},
		"an earlier copy":    {func(s *server) { elsewhere(s); s.Files = []string{s.write("marker", "", 0o600)} }, "loses data", "not checked"},
		"removed at a stop":  {removed, "loses data", "warns"},
		"accepted":           {func(s *server) { removed(s); s.options.VolatileData = true }, "", ""},
	} {
		for copiesBack, want := range map[bool]string{false: c.want, true: c.copiesBack} {
			s := startServer(t)
			s.options.OwnRestart, s.Data = true, []Data{{Place: setting, Dir: s.dir, Marker: "marker", CopiesBack: copiesBack}}
			if c.change(s); s.outcome() != want || s.check().MayStartEmpty != (want == "warns" || want == "") {
				t.Errorf("%s, copies back %t: want %q; got %+v", name, copiesBack, want, s.check())
			}
		}
	}
}

func TestAKernelSettingMustBeHighEnoughNowAndInAFile(t *testing.T) {
	s := startServer(t)
	for least, want := range map[int64]string{1: "", 1 << 40: "warns"} {
		if s.Kernel = []KernelSetting{{"vm.max_map_count", least}}; s.outcome() != want {
			t.Errorf("with a need of %d: want %q; got %+v", least, want, s.check())
		}
	}
	for line, want := range map[string]bool{"vm.max_map_count=262144": true, "-vm/max_map_count = 1048576": true, unreadable: true, "vm.max_map_count = 65530": false, "vm.swappiness=262144": false} {
		if got := (KernelSetting{"vm.max_map_count", 262144}).isDeclared([]string{line}); got != want {
			t.Errorf("%q: want %t; got %t", line, want, got)
		}
	}
}
