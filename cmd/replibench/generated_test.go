package main

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/cmdtest"
)

func TestManPagesAndCompletionsAreCurrent(t *testing.T) {
	cmdtest.ManPagesAndCompletions(t, "../../deploy", command())
}
