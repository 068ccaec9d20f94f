package docs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/schema"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// minimalAgent has the required keys that turn a snippet into a complete agent configuration.
const minimalAgent = "node: {id: node-1, cluster: orders}\netcd: {endpoints: [http://etcd-1:2379]}\n"

// minimalReplica has the required keys that turn a snippet into a complete replica configuration.
const minimalReplica = "tls: {cert_file: /a, key_file: /b, ca_file: /c}\nstore: {url: sqlite:///var/lib/core.db}\netcd: {endpoints: [http://etcd-1:2379]}\n"

// TestYAMLOfTheDocumentsIsValid parses each YAML block. The first key tells whether it is a playbook, a stage or a configuration.
func TestYAMLOfTheDocumentsIsValid(t *testing.T) {
	s := readSample(t)
	count := 0
	password := file(t, "secret")
	for _, b := range blocksIn(t, "yaml") {
		if isExampleOfKey(b) { // checked by TestEveryKeyHasAnExampleThatTheParserAccepts
			continue
		}
		count++
		b.text = strings.ReplaceAll(b.text, "/etc/replicante/etcd-password", password)
		first, _, _ := strings.Cut(b.text, "\n")
		switch key, _, _ := strings.Cut(first, ":"); key {
		case "# yaml-language-server":
			if _, kind, _ := strings.Cut(first, "/schemas/"); schema.JSON(strings.TrimSuffix(kind, ".json"), playbook.Keys) == nil {
				t.Errorf("%s: there is no such schema", b)
			}
		case "apiVersion":
			checkPlaybook(t, b, b.text)
		case "params": // a spec
			checkPlaybook(t, b, "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: example}\nspec:\n"+indented(b.text, 2))
		case "- name":
			checkPlaybook(t, b, s.playbook+indented(b.text, 4))
		case "- hosts", "replicante_agent_config": // Ansible; run by tests/packages and by the Redis driver's tests
		case "args": // checked by TestArgsOfTheDocumentsBecomeWhatTheySay
		case "name":
			_, err := config.LoadCore(file(t, b.text), nil)
			check(t, b, err)
		case "node":
			_, err := config.LoadAgent(file(t, b.text), nil)
			check(t, b, err)
		case "auth", "notify":
			_, err := config.LoadCore(file(t, minimalReplica+b.text), nil)
			check(t, b, err)
		case "actions", "probe", "datastore", "health", "secrets":
			_, err := config.LoadAgent(file(t, minimalAgent+b.text), nil)
			check(t, b, err)
		case "rule_files", "scrape_configs", "uri": // config files of Prometheus and of MongoDB's tools
			var settings map[string]any
			check(t, b, yaml.Unmarshal([]byte(b.text), &settings))
		default:
			t.Errorf("%s: it is not known what this is: %s", b, first)
		}
	}
	if count < 5 {
		t.Errorf("only %d blocks were found", count)
	}
}

func checkPlaybook(t *testing.T, b block, text string) {
	t.Helper()
	documents, err := playbook.Parse(b.String(), []byte(text))
	check(t, b, err)
	for _, document := range documents {
		if document.Spec != nil {
			checkDownNodesPass(t, b, document.Spec)
		}
	}
}

// checkDownNodesPass checks that a step whose "when" reads node.role is skipped, without an error, on a node that is down.
// A down node has no role, and a run processes down nodes first.
func checkDownNodesPass(t *testing.T, b block, spec *playbook.Spec) {
	t.Helper()
	down := map[string]any{"id": "node-2", "cluster": "orders", "status": record.StatusUnavailable, "attributes": map[string]any{}}
	for i := range spec.Stages {
		for _, step := range spec.Stages[i].Steps {
			if step.When == nil || !strings.Contains(step.When.String(), "node.role") {
				continue
			}
			if runs, err := step.When.Bool(playbook.Vars{"node": down, "nodes": []any{down}}); runs || err != nil {
				t.Errorf("%s: step %s of a node that is down is not skipped: %v", b, step.Name, err)
			}
		}
	}
}

func check(t *testing.T, b block, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", b, err)
	}
}

func file(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestExamplePlaybooksAreValid(t *testing.T) {
	for _, pattern := range []string{"../examples/*.yaml", "../examples/*/*.yaml", "../deploy/recipes/*.yaml"} {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Errorf("no examples match %s: %v", pattern, err)
		}
		for _, name := range names {
			checkPlaybook(t, block{file: name, line: 1}, read(t, name))
		}
	}
}
