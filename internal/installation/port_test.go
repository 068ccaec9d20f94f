package installation

import (
	"path/filepath"
	"testing"
)

func TestAPortIsReservedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "17000")
	if !reserve(path) {
		t.Fatal("it cannot be reserved")
	}
	if reserve(path) {
		t.Error("it is reserved twice")
	}
}
