package main

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/cmdtest"
)

func TestManPagesAndCompletionsAreCurrent(t *testing.T) {
	root, _ := command(nil)
	cmdtest.ManPagesAndCompletions(t, "../../deploy", root)
}
