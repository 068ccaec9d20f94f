package freeport

import (
	"path/filepath"
	"testing"
)

func TestAPortIsReservedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "17000")
	if !lock(path) {
		t.Fatal("it cannot be reserved")
	}
	if lock(path) {
		t.Error("it is reserved twice")
	}
}
