package agent_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
)

// values returns secret readers with fixed values.
func values(of map[string]string) map[string]func() (string, error) {
	secrets := map[string]func() (string, error){}
	for name, value := range of {
		secrets[name] = func() (string, error) { return value, nil }
	}
	return secrets
}

// given returns a command that may get the named secrets.
func given(command agent.Command, secrets ...string) agent.Command {
	command.Secrets = secrets
	return command
}

func refs(t *testing.T, refs ...wire.SecretRef) map[string]string {
	t.Helper()
	raw, err := json.Marshal(refs)
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{wire.MetaSecrets: string(raw)}
}

func TestOnlyTheCommandGetsASecret(t *testing.T) {
	const value = `pä"ss\wörd`
	dir, seen := t.TempDir(), t.TempDir()
	var log bytes.Buffer
	s := serve(t, agent.Config{DataDir: dir, Secrets: values(map[string]string{"pw": value, "other": "another value"}),
		Log: hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Trace}), Actions: map[string]agent.Command{"use": given(sh(
			`cd `+seen+`; cat >stdin; printf %s "$REPLICANTE_ARG_DSN" >dsn; printf %s "$REPLICANTE_ARG_NOTE" >note
			cat dsn; cat stdin >&2; printf '{"%s": 1}' "$REPLICANTE_ARG_PLAIN" >"$REPLICANTE_OUTPUT"; cat dsn note >&2; exit 3`), "pw", "other")}})
	args := `{"dsn": "é${secret('pw')}:${ secret(\"other\") }/${secret('pw')}", "note": "${secret('pw')}", "plain": "${secret('other')}", "list": [{"a/b": "${secret('pw')}"}], "n": 1.50}`
	id := s.post(external+"use", args, refs(t, wire.SecretRef{Name: "pw", Path: "/dsn", At: 2}, wire.SecretRef{Name: "other", Path: "/dsn", At: 18},
		wire.SecretRef{Name: "pw", Path: "/dsn", At: 39}, wire.SecretRef{Name: "pw", Path: "/list/0/a~1b"}, wire.SecretRef{Name: "other", Path: "/plain"}))
	state := s.end(id)
	for file, want := range map[string]string{"dsn": "é" + value + ":another value/" + value, "note": "${secret('pw')}"} {
		if got, err := os.ReadFile(filepath.Join(seen, file)); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", file, got, err)
		}
	}
	var stdin struct {
		Args struct {
			N    json.Number
			List []map[string]string
		}
	}
	if raw, err := os.ReadFile(filepath.Join(seen, "stdin")); err != nil || json.Unmarshal(raw, &stdin) != nil ||
		stdin.Args.List[0]["a/b"] != value || stdin.Args.N != "1.50" {
		t.Errorf("stdin: %s, %v", raw, err)
	}
	if string(state.Payload) != `{"***":1}` || state.StdoutTail != "é***:***/***" || !strings.HasSuffix(state.StderrTail, "é***:***/***${secret('pw')}") {
		t.Errorf("output: %s %q %q", state.Payload, state.StdoutTail, state.StderrTail)
	}
	action, err := s.Get(t.Context(), wire.Agent{URL: s.url}, id, 0)
	if err != nil || !strings.Contains(string(action.Args), `"list":[{"a/b":"${secret('pw')}"}]`) {
		t.Errorf("the action has the args %s, %v", action.Args, err)
	}
	if err := s.agent.Close(); err != nil { // Close waits until the log is complete
		t.Fatal(err)
	}
	journal, err := os.ReadFile(filepath.Join(dir, "journal.db"))
	if err != nil || !bytes.Contains(journal, []byte("${secret('pw')}")) {
		t.Errorf("the journal lacks the action, %v", err)
	}
	everything, err := json.Marshal(action)
	if err != nil {
		t.Fatal(err)
	}
	for where, text := range map[string][]byte{"journal": journal, "log": log.Bytes(), "answer": everything} {
		for _, part := range []string{"pä", `p\u00e4`, "wörd", `w\u00f6rd`, "another"} {
			if bytes.Contains(text, []byte(part)) {
				t.Errorf("the %s has %q", where, part)
			}
		}
	}
}

func TestWithoutASecretTheCommandIsNotStarted(t *testing.T) {
	secrets := values(map[string]string{"empty": "", "short": "abc", "long": strings.Repeat("x", agent.MaxSecret+1), "binary": "ab\x00cd", "latin": "p\xe4ssword"})
	secrets["unreadable"] = func() (string, error) { return "half a value", errors.New("permission denied") }
	started := filepath.Join(t.TempDir(), "started")
	var log bytes.Buffer
	s := serve(t, agent.Config{Secrets: secrets, Log: hclog.New(&hclog.LoggerOptions{Output: &log}), Actions: map[string]agent.Command{
		"use": given(sh("touch "+started), "missing", "unreadable", "empty", "short", "long", "binary", "latin")}})
	for name, reason := range map[string]string{
		"missing": `has no secret "missing"`, "unreadable": "permission denied", "empty": "is empty", "short": "shorter than 4", "long": "larger than 32768",
		"binary": "UTF-8", "latin": "UTF-8",
	} {
		state := s.end(s.post(external+"use", `{"a": "${secret('`+name+`')}"}`, refs(t, wire.SecretRef{Name: name, Path: "/a"})))
		if state.Phase != wire.PhaseFailed || code(state) != wire.CodeSecret || !strings.Contains(message(state), reason) || !strings.Contains(message(state), name) {
			t.Errorf("%s: %s %s", name, state.Phase, state.Error)
		}
		if strings.Contains(message(state), "half a value") {
			t.Error("the error has the value")
		}
	}
	if _, err := os.Stat(started); err == nil {
		t.Error("a command was started")
	}
	if err := s.agent.Close(); err != nil {
		t.Fatal(err)
	}
	if strings.Count(log.String(), "a secret cannot be used now") != len(secrets) {
		t.Error(log.String())
	}
}

func TestAnActionGetsOnlyTheSecretsThatItLists(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	write := sh(`echo "$REPLICANTE_ARG_A" >>` + log)
	s := serve(t, agent.Config{Secrets: values(map[string]string{"admin": "hunter2", "chat": "swordfish"}),
		Actions:  map[string]agent.Command{"plain": write, "announce": given(write, "chat"), "login": given(write, "admin")},
		Builtins: map[string]agent.Builtin{"x/builtin": {Run: func(ctx context.Context, call *agent.Call) error { return call.Command(ctx, "login") }}}})
	pass := func(kind, name string) wire.State {
		return s.end(s.post(kind, `{"a": "${secret('`+name+`')}"}`, refs(t, wire.SecretRef{Name: name, Path: "/a"})))
	}
	for action, line := range map[string]string{"plain": "secrets: [admin]", "announce": "secrets: [admin, chat]"} {
		if state := pass(external+action, "admin"); code(state) != wire.CodeSecret || !strings.Contains(message(state), line) {
			t.Errorf("%s: want a failure that shows %s; got %s %s", action, line, state.Phase, state.Error)
		}
	}
	pass("x/builtin", "admin")
	pass(external+"announce", "chat")
	if got, _ := os.ReadFile(log); strings.Contains(string(got), "hunter2") || !strings.Contains(string(got), "swordfish") {
		t.Errorf("want only the secret that the action lists in its log; got %q", got)
	}
}

func TestSecretsThatArgsDoNotNameAreRejected(t *testing.T) {
	s := serve(t, agent.Config{Secrets: values(map[string]string{"pw": "password"}), Actions: map[string]agent.Command{"use": sh("true")}})
	for _, ref := range []wire.SecretRef{{Name: "pw"}, {Name: "pw", Path: "/b"}, {Name: "pw", Path: "/a", At: 1}, {Name: "pw", Path: "/a", At: -1},
		{Name: "pw", Path: "/a", At: 99}, {Name: "other", Path: "/a"}, {Name: "pw", Path: "/list/1"}, {Name: "pw", Path: "/list/x"}, {Name: "pw", Path: "/list/0"},
		{Name: "pw", Path: "/a/b"}, {Name: "pw", Path: "a"}} {
		_, err := s.Post(t.Context(), wire.Agent{URL: s.url}, request("", external+"use", `{"a": "${secret('pw')}", "list": [1]}`, refs(t, ref)), 0)
		if !errors.Is(err, wire.ErrRejected) {
			t.Errorf("%+v: %v", ref, err)
		}
	}
	if _, err := s.Post(t.Context(), wire.Agent{URL: s.url}, request("", external+"use", "", map[string]string{wire.MetaSecrets: "pw"}), 0); !errors.Is(err, wire.ErrRejected) {
		t.Error(err)
	}
}

func TestNoOutputShowsASecret(t *testing.T) {
	const key = "-----BEGIN KEY-----\nMIIEvQIBADANBgkq\nhki=\n-----END KEY-----"
	secrets := values(map[string]string{"pw": "corrèct horse\t\"🔋\"", "part": "horse battery", "key": key + "\n", "number": "31415926"})
	file := filepath.Join(t.TempDir(), "changing")
	if err := os.WriteFile(file, []byte("old value"), 0o600); err != nil {
		t.Fatal(err)
	}
	secrets["changing"] = func() (string, error) {
		value, err := os.ReadFile(file)
		return string(value), err
	}
	cases := []struct{ name, print, payload, stdout, output string }{
		{name: "nothing", print: "corrèct battery\n", payload: `{"n": 3141592, "t": "corrèct h"}`, stdout: "corrèct battery\n", output: `{"n":3141592,"t":"corrèct h"}`},
		{name: "as it is", print: "a corrèct horse\t\"🔋\" b", stdout: "a *** b"},
		{name: "as JSON", print: `{"a":"corrèct horse\t\"🔋\""} {"a": "corr\u00e8ct horse\u0009\"\ud83d\udd0b\""}`, stdout: `{"a":"***"} {"a": "***"}`},
		{name: "as JSON in JSON", print: `{"a":"{\"b\":\"corr\\u00e8ct horse\\t\\\"🔋\\\"\"}"}`, stdout: `{"a":"{\"b\":\"***\"}"}`},
		{name: "overlapping", print: "31415926horse batteryhorse battery.", stdout: "***."},
		{name: "lines", print: "> -----BEGIN KEY-----\n> MIIEvQIBADANBgkq\n> hki=\n" + key, stdout: "> ***\n> ***\n> hki=\n***"},
		{name: "stopped in the middle", print: "the corrèct horse\t", stdout: "the ***"},
		{name: "cut", print: "x" + strings.Repeat("é", 10) + "horse battery" + strings.Repeat("z", wire.TailBytes-5), stdout: "***" + strings.Repeat("z", wire.TailBytes-5)},
		{name: "cut as JSON", print: `corr\u00e8ct horse\u0009\"\ud83d\udd0b\"` + strings.Repeat("z", wire.TailBytes-3), stdout: "***" + strings.Repeat("z", wire.TailBytes-3)},
		{name: "payload", payload: `{"a": ["x horse battery", 31415926, 314159260, "{\"b\": \"corr\\u00e8ct horse\\t\\\"🔋\\\"\"}"], "horse battery": -1.5e3, "c": "say \"hi\""}`,
			output: `{"a":["x ***","***",314159260,"{\"b\": \"***\"}"],"***":-1.5e3,"c":"say \"hi\""}`},
	}
	dir := t.TempDir()
	actions := map[string]agent.Command{"change": sh("cat " + file + "; printf 'new value' >" + file + "; cat " + file + " >&2")}
	for _, c := range cases {
		name := strings.ReplaceAll(c.name, " ", "-")
		for suffix, text := range map[string]string{".out": c.print, ".json": c.payload} {
			if err := os.WriteFile(filepath.Join(dir, name+suffix), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		actions[name] = sh("cd " + dir + "; cat " + name + `.out; cat ` + name + `.json >"$REPLICANTE_OUTPUT"`)
	}
	s := serve(t, agent.Config{Secrets: secrets, Actions: actions})
	for _, c := range cases {
		state := s.end(s.post(external+strings.ReplaceAll(c.name, " ", "-"), "", nil))
		output := c.output
		if output == "" {
			output = "null"
		}
		if state.Phase != wire.PhaseDone || state.StdoutTail != c.stdout || string(state.Payload) != output {
			t.Errorf("%s: %s %s with %q and %s", c.name, state.Phase, state.Error, state.StdoutTail, state.Payload)
		}
	}
	if state := s.end(s.post(external+"change", "", nil)); state.StdoutTail != "***" || state.StderrTail != "***" {
		t.Errorf("a secret that the command has changed: %q %q", state.StdoutTail, state.StderrTail)
	}
}

func TestTheBoundsHoldWithSecretsToo(t *testing.T) {
	numbers := `{"a": [` + strings.Repeat("1234,", wire.MaxPayload/5-3) + `1234]}` // masking makes this too large: "***" is longer than 1234
	file := filepath.Join(t.TempDir(), "numbers")
	if err := os.WriteFile(file, []byte(numbers), 0o600); err != nil {
		t.Fatal(err)
	}
	s := serve(t, agent.Config{Secrets: values(map[string]string{"pin": "1234"}), Actions: map[string]agent.Command{"use": given(sh(`cat `+file+` >"$REPLICANTE_OUTPUT"`), "pin")}})
	state := s.end(s.post(external+"use", "", nil))
	if len(numbers) > wire.MaxPayload || state.Phase != wire.PhaseFailed || string(state.Payload) != "null" || !strings.Contains(message(state), "bytes with *** substituted for secrets") {
		t.Errorf("a payload that grows from %d bytes: %s %s with %d bytes", len(numbers), state.Phase, state.Error, len(state.Payload))
	}

	const most = 100 // must equal the limit in the playbook package
	var named []wire.SecretRef
	for i := range most + 1 {
		named = append(named, wire.SecretRef{Name: "pin", Path: "/a", At: i * len("${secret('pin')}")})
	}
	args := `{"a": "` + strings.Repeat("${secret('pin')}", len(named)) + `"}`
	if state := s.end(s.post(external+"use", args, refs(t, named[:most]...))); code(state) == wire.CodeSecret {
		t.Error(message(state))
	}
	if _, err := s.Post(t.Context(), wire.Agent{URL: s.url}, request("", external+"use", args, refs(t, named...)), 0); !errors.Is(err, wire.ErrRejected) {
		t.Errorf("%d secrets in args: %v", len(named), err)
	}
}

func TestALongLogThatIsCutShowsNoPartOfASecret(t *testing.T) {
	long := strings.Repeat("0123456789abcdef", agent.MaxSecret/16)
	s := serve(t, agent.Config{Secrets: values(map[string]string{"long": long}), Actions: map[string]agent.Command{
		"use": given(sh(`yes line | head -c 3000000; sleep 0.6; printf %s "$REPLICANTE_ARG_A"; head -c 4000 /dev/zero | tr '\0' z`), "long")}})
	started := time.Now()
	state := s.end(s.post(external+"use", `{"a": "${secret('long')}"}`, refs(t, wire.SecretRef{Name: "long", Path: "/a"})))
	if state.StdoutTail != "***"+strings.Repeat("z", 4000) {
		t.Errorf("after %s: %s %q", time.Since(started), state.Error, state.StdoutTail)
	}
}
