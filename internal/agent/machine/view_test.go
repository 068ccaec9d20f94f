package machine

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
)

func TestAViewLendsRootsRightsToNobody(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can ask as another user")
	}
	dir, err := os.MkdirTemp("", "view-")
	defer os.RemoveAll(dir)
	secret, open := filepath.Join(dir, "secret"), filepath.Join(dir, "open")
	if err := errors.Join(err, os.Chmod(dir, 0o755), os.WriteFile(secret, []byte("x"), 0o640), os.WriteFile(open, []byte("x"), 0o644), os.Chmod(open, 0o644),
		os.Symlink(secret, dir+"/link"), syscall.Mkfifo(dir+"/fifo", 0o666)); err != nil {
		t.Fatal(err)
	}
	nobody := View{User: User{UID: 65534, GID: 65534}}
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			for _, path := range []string{secret, dir + "/link", dir + "/fifo", "/proc/self/root" + secret} {
				if text, _, err := nobody.ReadFile(path); err == nil {
					t.Errorf("want %s refused; got %q", path, text)
				}
			}
			if _, _, err := nobody.ReadAppended(secret, nil, 10); !errors.Is(err, fs.ErrPermission) {
				t.Errorf("want a log of root refused; got %v", err)
			}
			if _, _, err := nobody.ReadFile(open); err != nil {
				t.Error(err)
			}
			if _, err := os.ReadFile(secret); err != nil {
				t.Errorf("want the other threads to stay root; got %v", err)
			}
		})
	}
	all.Wait()
}

func TestAViewOfMountsStaysInsideThem(t *testing.T) {
	top, err := filepath.EvalSymlinks(t.TempDir())
	source, other := top+"/source", top+"/other"
	if err := errors.Join(err, os.Mkdir(source, 0o755), os.Mkdir(other, 0o755), os.WriteFile(source+"/own", nil, 0o644), os.WriteFile(other+"/own", nil, 0o644),
		os.Symlink(other, source+"/absolute"), os.Symlink("../other", source+"/relative")); err != nil {
		t.Fatal(err)
	}
	v := Mounted(User{}, map[string]string{"/": "", "/conf": source, "/nested": source + "/absolute"})
	for path, want := range map[string]bool{"/conf/own": true, "/conf": true, "/conf/absolute/own": false, "/conf/relative/own": false, "/nested/own": false, other: false} {
		if err := v.Pin(path, func(pinned string) error { _, err := os.Stat(pinned); return err }); (err == nil) != want {
			t.Errorf("%s: want it found %t; got %v", path, want, err)
		}
	}
}

func TestOnlyTheProcessThatListensIsAloneAtAnAddress(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	if !AloneAt(os.Getpid(), "127.0.0.1:"+port) || AloneAt(os.Getppid(), "127.0.0.1:"+port) || AloneAt(os.Getpid(), "127.0.0.2:"+port) || AloneAt(os.Getpid(), "localhost:"+port) {
		t.Error("want only this process, and only at its IP address")
	}
}

func TestAHungCallBlocksOnlyItsKeyAndOnlyUntilItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release, calls := make(chan int), 0
		quick := func() (int, error) { calls++; return 1, nil }
		_, first := UnlessHung("a", func() (int, error) { return <-release, nil })
		_, second := UnlessHung("a", quick)
		if _, other := UnlessHung("b", quick); !errors.Is(first, ErrHangs) || !errors.Is(second, ErrHangs) || other != nil || calls != 1 {
			t.Errorf("want only the calls for a to fail; got %v, %v, %v after %d calls", first, second, other, calls)
		}
		close(release)
		synctest.Wait()
		if got, err := UnlessHung("a", quick); got != 1 || err != nil {
			t.Errorf("want an answer again; got %d, %v", got, err)
		}
	})
}
