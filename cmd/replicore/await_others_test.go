package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
)

func TestApplyFailsIfNothingCanWaitForTheOtherMachines(t *testing.T) {
	place := setup.Place{Config: t.TempDir()}
	path := filepath.Join(place.Config, awaitOthers+".log")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := awaitInBackground(place); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("want an error that names %s; got %v", path, err)
	}
}
