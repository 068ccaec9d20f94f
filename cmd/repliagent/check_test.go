package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckReportsWhatIsWrongWithAConfiguration(t *testing.T) {
	file := filepath.Join(t.TempDir(), "agent.yaml")
	const valid = "node: {id: n1, cluster: c}\netcd: {endpoints: ['http://127.0.0.1:1']}\n"
	for _, c := range []struct{ text, want string }{
		{valid, "no problems"},
		{"node: {id: n1, cluster: c}\napi: {listen: none}\nreplicas: ['http://127.0.0.1:1']\n", "no problems"},
		{valid + "api: {listen: none}\n", file + ":3:7: api.listen: is none, so the agent needs replicore processes"},
		{valid + "tls: {cert_file: /absent.crt, key_file: /absent.key, ca_file: /ca.crt}\n", "would not start with its TLS files"},
		{valid + "action: {}\n", file + ":3:1: "},
		{valid + "actions: {a: {command: [/a, \"x\u200b\"]}}\n", file + ":3:31: actions.a.command[1]: has a zero-width space"},
	} {
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		output := &bytes.Buffer{}
		check := command(nil)
		check.SetArgs([]string{"check", "--config", file})
		check.SetOut(output)
		if err := check.Execute(); err != nil {
			output.WriteString(err.Error())
		}
		if !strings.Contains(output.String(), c.want) {
			t.Errorf("%q is reported as %q, without %q", c.text, output, c.want)
		}
	}
}

func TestCheckWarnsOfCommandsThatCannotBeStarted(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for program, want := range map[string]string{
		"sh":                                     "",
		write("good", "#!/bin/sh -e\n", 0o700):   "",
		write("crlf", "#!/bin/sh\r\n", 0o700):    "has Windows line ends",
		write("bom", "\ufeff#!/bin/sh\n", 0o700): "begins with a byte-order mark",
		write("wide", "\xff\xfe#\x00", 0o700):    "begins with a byte-order mark, or is UTF-16",
		write("bare", "echo\n", 0o700):           "does not begin with #!",
		write("other", "#!/no/shell\n", 0o700):   "needs /no/shell",
		write("plain", "#!/bin/sh\n", 0o600):     "is not executable",
		filepath.Join(dir, "absent"):             "does not exist",
		dir:                                      "is not a file",
		"no-such-program":                        "is not in the PATH",
	} {
		file := write("agent.yaml", "node: {id: n1, cluster: c}\netcd: {endpoints: ['http://127.0.0.1:1']}\n"+
			"actions: {a: {command: ['"+program+"']}}\nprobe: {command: ['"+program+"']}\n", 0o600)
		output := &bytes.Buffer{}
		check := command(nil)
		check.SetArgs([]string{"check", "--config", file})
		check.SetOut(output)
		check.SetErr(output)
		if err := check.Execute(); err != nil {
			t.Fatal(err)
		}
		got := output.String()
		if (got == "the configuration has no problems\n") != (want == "") {
			t.Errorf("%s is reported as %q", program, got)
		}
		for _, key := range []string{"actions.a", "probe"} {
			if want != "" && !strings.Contains(got, "warning: "+key+".command: "+program+" "+want) {
				t.Errorf("%s of %s is reported as %q, without %q", program, key, got, want)
			}
		}
	}
}

func TestCheckNamesTheDeclaredEffects(t *testing.T) {
	file := filepath.Join(t.TempDir(), "agent.yaml")
	if err := os.WriteFile(file, []byte("node: {id: n1, cluster: c}\netcd: {endpoints: ['http://127.0.0.1:1']}\n"+
		"actions: {bounce: {command: [sh], effect: restart}, other: {command: [sh]}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	output := &bytes.Buffer{}
	check := command(nil)
	check.SetArgs([]string{"check", "--config", file})
	check.SetOut(output)
	if err := check.Execute(); err != nil || output.String() != "action bounce has the effect restart\nthe configuration has no problems\n" {
		t.Errorf("want the one effect and the verdict; got %q, %v", output, err)
	}
}

func TestCheckEscapesWhatCouldControlATerminal(t *testing.T) {
	dir := t.TempDir()
	reading, file := filepath.Join(dir, "reading"), filepath.Join(dir, "agent.yaml")
	config := "node: {id: n1, cluster: c}\netcd: {endpoints: ['http://127.0.0.1:1']}\nhealth: {readings: {a: {file: " + reading + "}}, status: 'true'}\n"
	if err := errors.Join(os.WriteFile(reading, []byte("grün\x1b[2J\u202eup"), 0o600), os.WriteFile(file, []byte(config), 0o600)); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{file: `grün\x1b[2J\u202eup` + "\n", dir + "/missing\x1b[2J.yaml": `missing\x1b[2J.yaml`} {
		check := exec.Command(os.Args[0], "check", "--config", file)
		check.Env = append(os.Environ(), asProgram+"=1")
		if printed, _ := check.CombinedOutput(); !strings.Contains(string(printed), want) || strings.ContainsAny(string(printed), "\x1b\u202e") {
			t.Errorf("want %q, and no control character; got %q", want, printed)
		}
	}
}
