package atomicfile_test

import (
	"errors"
	"os"
	"path/filepath"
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
