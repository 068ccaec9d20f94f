//go:build integration

package secrets

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

const playbooks = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: use}
spec:
  params: [{name: note, type: string}]
  stages:
    - name: use
      health: {settle: 0s}
      steps:
        - name: use
          action: external.agent.replicante.io/use
          args:
            dsn: "postgres://${node.id}:${secret('admin')}@db/${secret(\"other\")}"
            key: "${secret('key')}"
            note: "${params.note}"
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: unknown}
spec:
  stages:
    - name: use
      health: {settle: 0s}
      steps: [{name: use, action: external.agent.replicante.io/use, args: {password: "${secret('root')}"}}]
`

// use is a script that saves the secrets it receives, and then prints them in many ways.
const use = `
cd '%s' && echo "$REPLICANTE_NODE_ID" >>started || exit 9
printf '%%s\n' "$REPLICANTE_ARG_DSN" "$REPLICANTE_ARG_KEY" "$REPLICANTE_ARG_NOTE" >"got-$REPLICANTE_NODE_ID"
set -x
cat | tee /dev/stderr
env
: "$REPLICANTE_ARG_DSN"
dsn=$(printf %%s "$REPLICANTE_ARG_DSN" | sed 's/"/\\"/g')
printf '{"dsn": "%%s", "%%s": 1}' "$dsn" "$dsn" >"$REPLICANTE_OUTPUT"
`

const (
	admin = `s3cr3t/"öf"-admin`
	other = "v4lue-of-the-environment"
	key   = "-----BEGIN KEY-----\nMIIEvQIBADANBgkqhkiG9w0BAQ\nEFAASCBKcwggSjAgEAAoIBAQ\n-----END KEY-----"
)

// needles are the strings to search for: distinctive parts of the secrets, and a variable that no command may inherit.
var needles = []string{"s3cr3t", "-admin", "v4lue", "MIIEvQ", "EFAASC", "OTHER_SECRET="}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyCommandsSeeSecrets(t *testing.T) {
	in, commands := start(t)
	replictl := func(want int, args ...string) string {
		t.Helper()
		printed, exit, err := in.Replictl(t.Context(), in.Cluster, playbooks, args...)
		must(t, err)
		if exit != want {
			t.Fatalf("replictl %v: exit code %d instead of %d\n%s", args, exit, want, printed)
		}
		return printed
	}
	replictl(0, "validate", "--offline", "-f", "-")
	replictl(0, "apply", "-f", "-")
	const literal = "${secret('admin')}"
	planned := replictl(0, "plan", "use", "-p", "note="+literal, "-o", "json")
	if !strings.Contains(planned, literal) {
		t.Errorf("the plan does not have the args as written:\n%s", planned)
	}

	// The leader dies after storing the first action and before sending it. The next leader sends the stored action.
	must(t, in.Replicas[0].Arm(t.Context(), failpoint.Sending, 1, "kill"))
	replictl(0, "run", "start", "use", "-p", "note="+literal)
	select {
	case <-in.Replicas[0].Done():
	case <-time.After(time.Minute):
		t.Fatal("the leader sent no action")
	}
	must(t, in.Replicas[0].Start(t.Context()))
	replictl(0, "run", "watch", "last")
	for _, node := range in.Nodes {
		got, err := os.ReadFile(filepath.Join(commands, "got-"+node))
		must(t, err)
		if want := fmt.Sprintf("postgres://%s:%s@db/%s\n%s\n%s\n", node, admin, other, key, literal); string(got) != want {
			t.Errorf("the command of %s got %q instead of %q", node, got, want)
		}
	}
	answers := map[string]string{}
	ask := func(args ...string) { answers[strings.Join(args, " ")] = replictl(0, args...) }
	for _, args := range []string{"run get last -o json", "run nodes last -o json", "run events last -o json", "run logs last -o json", "run logs last"} {
		ask(strings.Fields(args)...)
	}
	for name, want := range map[string]string{"run nodes last -o json": literal, "run logs last": "***", "run logs last -o json": "postgres://node-01:***@db/***"} {
		if !strings.Contains(answers[name], want) {
			t.Errorf("%s does not have %q:\n%s", name, want, answers[name])
		}
	}

	failed := replictl(3, "run", "start", "unknown", "--wait")
	if !strings.Contains(failed, `secret "root" cannot be used`) {
		t.Errorf("the run fails without a reason:\n%s", failed)
	}
	if nodes := replictl(0, "run", "nodes", "last", "-o", "json"); !strings.Contains(nodes, `"secret_unavailable"`) {
		t.Errorf("the error has no code of its own:\n%s", nodes)
	}
	if started, err := os.ReadFile(filepath.Join(commands, "started")); err != nil || len(strings.Fields(string(started))) != len(in.Nodes) {
		t.Errorf("these commands were started: %q, %v", started, err)
	}
	askAgents(t, in, answers)
	in.Stop()
	searchFiles(t, in.Dir, answers)
	for where, text := range answers {
		for _, needle := range needles {
			if strings.Contains(text, needle) {
				t.Errorf("%s has %q", where, needle)
			}
		}
	}
}

// start starts an installation whose agents have the secrets. It also returns the directory in which commands save the values that
// they receive.
func start(t *testing.T) (in *cluster.Installation, commands string) {
	t.Helper()
	config := cluster.Config{Programs: testenv.Programs(t, "failpoints"), Store: testenv.SQLite, Agents: 2}
	credentials, script := t.TempDir(), filepath.Join(t.TempDir(), "use.sh")
	commands = t.TempDir()
	for path, text := range map[string]string{
		filepath.Join(credentials, "admin.pw"): admin + "\n", filepath.Join(credentials, "key"): key, script: fmt.Sprintf(use, commands),
	} {
		must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	config.Env = []string{"OTHER_SECRET=" + other, "CREDENTIALS_DIRECTORY=" + credentials}
	config.AgentYAML = func(string) string {
		return fmt.Sprintf("actions: {use: {command: [/bin/sh, %q], secrets: [admin, other, key, root]}}\nlog: {level: trace}\n"+
			"secrets: {admin: {file: %q}, other: {env: OTHER_SECRET}, key: {credential: key}, root: {credential: missing}}\n", script, filepath.Join(credentials, "admin.pw"))
	}
	return testenv.Start(t, config).Installation, commands
}

// askAgents asks each agent about its actions, and collects the responses for the leak search.
func askAgents(t *testing.T, in *cluster.Installation, answers map[string]string) {
	t.Helper()
	get := func(url string) []byte {
		response, err := http.Get(url)
		must(t, err)
		defer func() { _ = response.Body.Close() }()
		text, err := io.ReadAll(response.Body)
		must(t, err)
		answers[url] = string(text)
		return text
	}
	for _, agent := range in.Agents {
		var finished struct{ Actions []struct{ ID string } }
		must(t, json.Unmarshal(get(agent.URL+"/api/unstable/actions/finished"), &finished))
		if len(finished.Actions) == 0 {
			t.Errorf("%s had no action", agent.Name)
		}
		for _, action := range finished.Actions {
			get(agent.URL + "/api/unstable/action/" + action.ID)
		}
		get(agent.URL + "/api/unstable/info/node")
	}
}

// searchFiles collects the contents of all the installation's files for the leak search. As a sanity check, it must find the
// unresolved args in the store and in each journal. A search that missed the args would also miss leaked secrets.
func searchFiles(t *testing.T, dir string, answers map[string]string) {
	t.Helper()
	found := 0
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		if name := entry.Name(); (strings.HasPrefix(name, "core.db") || name == "journal.db") && bytes.Contains(text, []byte("${secret('admin')}")) {
			found++
		}
		answers[path] = string(text)
		return err
	}))
	if found < 3 {
		t.Errorf("the args are in %d files instead of those of the store and two journals", found)
	}
}
