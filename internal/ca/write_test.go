package ca

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// TestFilesThatRootWritesBelongToTheOwnerOfTheirDirectory covers directories owned by a service's user, and by its group.
func TestFilesThatRootWritesBelongToTheOwnerOfTheirDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can write files for others")
	}
	const service = 12345
	check := func(path string, uid, gid uint32, mode fs.FileMode) {
		t.Helper()
		info, err := os.Stat(path)
		if err != nil {
			t.Error(err)
			return
		}
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != uid || owner.Gid != gid || info.Mode().Perm() != mode {
			t.Errorf("%s belongs to %d:%d with mode %o, want %d:%d with %o", path, owner.Uid, owner.Gid, info.Mode().Perm(), uid, gid, mode)
		}
	}
	directory := func(uid int, mode fs.FileMode) string {
		dir := t.TempDir()
		if err := os.Chown(dir, uid, service); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
		return dir
	}

	configuration := directory(0, 0o750) // like /etc/replicante
	root, issuing, err := New("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	authority := filepath.Join(configuration, "ca")
	if err := root.Save(authority, RootCertificate, RootKey, false); err != nil {
		t.Fatal(err)
	}
	if err := issuing.Save(authority, IssuingCertificate, IssuingKey, false); err != nil {
		t.Fatal(err)
	}
	check(authority, 0, service, 0o750)
	check(filepath.Join(authority, RootKey), 0, service, 0o600)
	check(filepath.Join(authority, IssuingKey), 0, service, 0o640)
	check(filepath.Join(authority, IssuingCertificate), 0, service, 0o644)

	state := directory(service, 0o700) // like /var/lib/replicante
	tls := filepath.Join(state, "a/tls")
	if err := MakeDirectory(tls); err != nil {
		t.Fatal(err)
	}
	certificate, key := filepath.Join(tls, "core.crt"), filepath.Join(tls, "core.key")
	for range 2 { // the second write replaces the first
		if err := SavePair(certificate, []byte("c"), key, []byte("k")); err != nil {
			t.Fatal(err)
		}
		check(filepath.Dir(tls), service, service, 0o700)
		check(tls, service, service, 0o700)
		check(key, service, service, 0o600)
		check(certificate, service, service, 0o644)
	}
}
