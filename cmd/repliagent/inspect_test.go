package main

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// A monitoring system would take the usual exit code 1 for a warning about the server.
func TestInspectCannotTellAfterAWrongCommandLine(t *testing.T) {
	for args, want := range map[string]string{
		"hunter2":            "takes no arguments",
		"--password hunter2": "unknown flag",
		"--driver redis --address /nowhere --tls-verify no": "--tls-verify: must be full or ca",
		"--driver postgres":                         "did you mean postgresql",
		"--address 6379":                            "must be HOST:PORT",
		"-o yaml":                                   "text or json",
		"--driver service":                          "UNKNOWN: --driver must name",
		"--driver rediss --address /nowhere":        "did you mean redis",
		"--driver redis --address nowhere -o json":  `"state": "UNKNOWN"`,
		"--driver redis --password-file /not/there": "read the password",
	} {
		output := &bytes.Buffer{}
		inspect := command(nil)
		inspect.SetArgs(append([]string{"inspect"}, strings.Fields(args)...))
		inspect.SetOut(output)
		inspect.SetErr(output)
		exit, _ := errors.AsType[*exitError](inspect.Execute())
		if exit == nil {
			t.Fatalf("%s: want an exit code; got none, and %s", args, output)
		}
		if got := output.String() + exit.Error(); exit.code != 3 || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: want the exit code 3, %q and no password; got %d: %s", args, want, exit.code, got)
		}
	}
}
