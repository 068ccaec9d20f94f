package main

import (
	"os"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
)

func TestSettingsAreTrimmed(t *testing.T) {
	d := newOperator(t)
	for name, value := range map[string]string{"SERVER": d.url + "\r", "TOKEN": "\ufeffrpl_x\r\n", "CLUSTER": " demo\n", "OUTPUT": "json\r"} {
		t.Setenv("RCTL_"+name, value)
	}
	if out := d.ok("node", "list"); !strings.Contains(out, `"node-1"`) {
		t.Fatal(out)
	}
	d.ok("node", "list", "--cluster", "demo\u00a0", "--server", d.url+"\n")
	t.Setenv("RCTL_TOKEN", `"rpl_secret"`)
	if s := d.fails(exit.Usage, "RCTL_TOKEN: begins and ends with", "node", "list"); strings.Contains(s.err, "secret") {
		t.Errorf("the token is printed: %s", s.err)
	}
	t.Setenv("RCTL_TOKEN", "rpl\u200b_x")
	d.fails(exit.Usage, "RCTL_TOKEN: character 4 is a zero-width space (U+200B)", "node", "list")
	t.Setenv("RCTL_TOKEN", "")
	d.fails(exit.Usage, "--cluster: begins and ends with '", "node", "list", "--cluster", "'demo'")
	file := t.TempDir() + "/token"
	d.write(file, "\ufeffrpl_x\r\n")
	d.ok("context", "set", "one", "--server", d.url, "--token-file", file)
	d.write(file, "rpl_x\nrpl_y\n")
	d.fails(exit.Error, "several lines", "context", "set", "one", "--token-file", file)
	d.write(file, "")
	d.fails(exit.Error, "the file is empty", "context", "set", "one", "--token-file", file)
	d.ok("context", "set", "one", "--token-file", "/dev/null")
}

func TestConfusableCharactersInParamsAndExpressionsAreRejected(t *testing.T) {
	d := newOperator(t)
	for _, command := range []string{"plan", "run start"} {
		args := append(strings.Fields(command), "restart", "--cluster", "demo")
		d.fails(exit.Usage, "--param grace: the value: character 3 is a no-break space (U+00A0)", append(args, "-p", "grace=10\u00a0s")...)
		d.fails(exit.Usage, "--param grace: the value: begins with “", append(args, "-p", "grace=“10s”")...)
		d.fails(exit.Usage, "--where: character 22 is a zero-width space (U+200B)", append(args, "--where", "node.role == \"PRIMARY\u200b\"")...)
	}
}

func TestAHugeFileIsRefusedWithoutBeingRead(t *testing.T) {
	d := newOperator(t)
	huge := t.TempDir() + "/huge"
	d.write(huge, "")
	if err := os.Truncate(huge, 10<<30); err != nil {
		t.Fatal(err)
	}
	d.fails(exit.Usage, "it is too large", "node", "list", "--config", huge)
}
