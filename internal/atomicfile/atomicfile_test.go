package atomicfile_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

func TestAFileIsReplacedWholeOrNotAtAll(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := errors.Join(atomicfile.Write(path, []byte("first"), 0o644), atomicfile.Write(path, []byte("second"), 0o660)); err != nil {
		t.Fatal(err)
	}
	refusal := errors.New("no")
	if err := atomicfile.WritePrepared(path, []byte("third"), 0o600, func(string) error { return refusal }); !errors.Is(err, refusal) {
		t.Errorf("want the error of prepare; got %v", err)
	}
	content, _ := os.ReadFile(path)
	entries, _ := os.ReadDir(dir)
	info, err := os.Stat(path)
	if err != nil || string(content) != "second" || info.Mode().Perm() != 0o660 || len(entries) != 1 {
		t.Errorf("want the second file with its mode, and no draft; got %q, %v, %v, %v", content, info, entries, err)
	}
}

func TestALargeWriteRemovesOnlyTheDraftsOfKilledProcesses(t *testing.T) {
	dir := t.TempDir()
	ended := exec.Command("true")
	host, err := os.Hostname()
	if err := errors.Join(err, ended.Run()); err != nil {
		t.Fatal(err)
	}
	stays := map[string]bool{
		fmt.Sprintf(".draft@%s@%d-1", host, ended.Process.Pid):         false,
		fmt.Sprintf(".draft@%s@%d-1-journal", host, ended.Process.Pid): false,
		fmt.Sprintf(".draft@%s@%d-1", host, os.Getppid()):              true,
		fmt.Sprintf(".draft@other-%s@%d-1", host, ended.Process.Pid):   true,
	}
	for name := range stays {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err = atomicfile.Stream(filepath.Join(dir, "backup"), 0o600, func(to io.Writer) error {
		if own := fmt.Sprintf(".draft@%s@%d-", host, os.Getpid()); !strings.HasPrefix(filepath.Base(to.(*os.File).Name()), own) {
			t.Errorf("want a draft that begins with %s; got %s", own, to.(*os.File).Name())
		}
		return nil
	})
	for name, want := range stays {
		if _, missing := os.Stat(filepath.Join(dir, name)); err != nil || (missing == nil) != want {
			t.Errorf("%s: want it kept: %t; got %v, %v", name, want, missing, err)
		}
	}
}
