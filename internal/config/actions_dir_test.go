package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/config"
)

const anAgent = "node: {id: n, cluster: c}\netcd: {endpoints: ['http://127.0.0.1:1']}\n"

// withFolder writes an agent's file and its actions.d. A file is executable if its text begins with #!.
func withFolder(t *testing.T, more string, files map[string]string) (file, dir string) {
	t.Helper()
	file = write(t, anAgent+more)
	dir = filepath.Join(filepath.Dir(file), "actions.d")
	err := errors.Join(os.Chmod(filepath.Dir(file), 0o755), os.Mkdir(dir, 0o755), os.Mkdir(dir+"/lib", 0o755))
	for name, text := range files {
		mode := os.FileMode(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), mode))
	}
	if err != nil {
		t.Fatal(err)
	}
	return file, dir
}

func TestFilesInTheFolderAreActions(t *testing.T) {
	files := map[string]string{
		"flush": "#!", "db.warm.py": "#!", "forgotten.sh": "echo",
		"restart.sh": "#!", "restart.yaml": "\ufeffeffect: restart\r\ntimeout: 1m\r\n",
		"save.YML": "command: [redis-cli, save]\nuser: redis", "empty": "#!", "empty.yaml": "# nothing yet\n",
		"fast.sh": "echo", "fast.yaml": "command: [sh, ./fast.sh, restart.sh]",
	}
	for _, left := range []string{".flush.swp", "flush~", "#flush#", "flush.dpkg-old", "restart.yaml.rpmnew", "flush.bak", "README", "notes.md", "flush.save.1"} {
		files[left] = "#!"
	}
	file, dir := withFolder(t, "actions: {own: {command: [a]}}\ndatastore: {driver: service, replace: {restart: restart}}", files)
	agent, err := config.LoadAgent(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, command := range agent.Actions {
		command.Check = nil
		agent.Actions[name] = command
	}
	want := map[string]config.Command{
		"own": {Command: []string{"a"}}, "flush": {Command: []string{dir + "/flush"}}, "db.warm": {Command: []string{dir + "/db.warm.py"}},
		"restart": {Command: []string{dir + "/restart.sh"}, Effect: "restart", Timeout: time.Minute}, "empty": {Command: []string{dir + "/empty"}},
		"save": {Command: []string{"redis-cli", "save"}, User: "redis"}, "fast": {Command: []string{"sh", dir + "/fast.sh", "restart.sh"}},
	}
	if !reflect.DeepEqual(agent.Actions, want) {
		t.Errorf("want %+v; got %+v", want, agent.Actions)
	}
	if len(agent.Notes) != 1 || !strings.Contains(agent.Notes[0], "forgotten.sh is not executable") {
		t.Errorf("want a note about the script that is not executable; got %q", agent.Notes)
	}
}

func TestAWrongFolderIsRefusedWithPlaceAndCure(t *testing.T) {
	type files = map[string]string
	for _, c := range []struct {
		more  string
		files files
		then  func(dir string) error
		want  string
	}{
		{more: "actions: {a: {command: [a]}}", files: files{"a.sh": "#!"}, want: "the.yaml:3:11: actions.a: the action is also defined by DIR/a.sh"},
		{files: files{"a": "#!", "a.sh": "#!"}, want: "DIR/a.sh: the action a is also defined by DIR/a;"},
		{files: files{"a": "#!", "a.yaml": "command: [b]"}, want: "DIR/a.yaml:1:1: command: the action is also defined by DIR/a;"},
		{files: files{"a.sh": "echo", "a.yaml": "effect: none"}, want: "run chmod +x"},
		{files: files{"a": "#!", "a.yaml": "efect: none"}, want: "DIR/a.yaml:1:1: "},
		{files: files{"a": "#!", "a.yaml": "user: a\neffect: bounce"}, want: "DIR/a.yaml:2:1: effect: must be one of"},
		{more: "secrets: {admin: {env: A}}", files: files{"a": "#!", "a.yaml": "secrets: [admin, hunter2]"}, want: "actions.a.secrets: item 2 must name an entry in the secrets section"},
		{files: files{"a.yaml": "command: []"}, want: "command: is empty"},
		{files: files{"a": "#!", "a.yaml": strings.Repeat("# long\n", 10_000)}, want: "DIR/a.yaml"},
		{files: files{"a": "#!", "a.yaml.txt": "effect: stop"}, want: "rename it to a.yaml"},
		{files: files{"a copy.sh": "#!"}, want: "is not a valid action name"},
		{more: "actions_dir: other", want: "actions_dir: there is no folder"},
		{then: func(dir string) error { return os.Symlink("gone", dir+"/a") }, want: "DIR/a is a broken symbolic link"},
		{files: files{"a": "#!"}, then: func(dir string) error { return os.Chmod(dir, 0o777|os.ModeSticky) }, want: "run chmod go-w DIR"},
		{files: files{"a": "#!"}, then: func(dir string) error { return os.Chmod(filepath.Dir(dir), 0o775) }, want: "run chmod go-w"},
		{files: files{"a": "#!"}, then: func(dir string) error { return os.Chmod(dir+"/a", 0o775) }, want: "run chmod go-w DIR/a"},
		{files: files{"lib/a": "#!"}, then: func(dir string) error { return errors.Join(os.Chmod(dir+"/lib", 0o777), os.Symlink("lib/a", dir+"/a")) },
			want: "run chmod go-w DIR/lib"},
	} {
		file, dir := withFolder(t, c.more, c.files)
		if c.then != nil {
			if err := c.then(dir); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := config.LoadAgent(file, nil); err == nil || !strings.Contains(err.Error(), strings.ReplaceAll(c.want, "DIR", dir)) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want the one problem %q; got %v", c.want, err)
		}
	}
}

func TestAnEmptyFolderIsNeverRefused(t *testing.T) {
	file, dir := withFolder(t, "", nil)
	if err := errors.Join(os.Remove(dir+"/lib"), os.Chmod(filepath.Dir(dir), 0o770), config.CheckAgent(file, nil)); err != nil {
		t.Error(err)
	}
}

func TestAFileThatOthersGetLaterIsNotRun(t *testing.T) {
	file, dir := withFolder(t, "", map[string]string{"a": "#!"})
	agent, err := config.LoadAgent(file, nil)
	if err != nil || agent.Actions["a"].Check() != nil {
		t.Fatalf("want the action accepted; got %v", err)
	}
	if os.Chown(dir+"/a", 12345, -1) != nil { // only root may chown
		_ = os.Chmod(dir+"/a", 0o757)
	}
	if err := agent.Actions["a"].Check(); err == nil || !strings.Contains(err.Error(), "could then choose what the agent runs") {
		t.Errorf("want it refused; got %v", err)
	}
}

func TestAReloadNamesWhatNeedsARestart(t *testing.T) {
	load := func(more string) *config.Agent {
		agent, err := config.LoadAgent(write(t, anAgent+more), nil)
		if err != nil {
			t.Fatal(err)
		}
		return &agent
	}
	const action, store = "actions: {a: {command: [a]}}\n", "datastore: {driver: service, before_stop: a}\n"
	started := load(action + store)
	for next, want := range map[string]string{
		"actions: {a: {command: [b]}}\nlog: {level: debug}\nsecrets: {s: {env: S}}\n" + store: "",
		action + "data_dir: /b\ndatastore: {driver: service, unit: u, before_stop: a}":        "data_dir datastore.unit",
		action:                                   "datastore",
		"datastore: {driver: service}":           "the action a was removed, but datastore.before_stop uses it until the agent restarts; restore the action, or restart the agent",
		action + store + "probe: {command: [a]}": "probe: a reload cannot add or remove this key while a datastore is configured; restart the agent",
	} {
		keys, err := started.ReloadAs(load(next))
		got := strings.Join(keys, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: want %q; got %q", next, want, got)
		}
	}
}
