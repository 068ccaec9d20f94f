package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
)

func loadPart(t *testing.T, part string) (config.Agent, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "repliagent.yaml")
	if err := os.WriteFile(file, []byte("node: {id: a, cluster: c}\napi: {listen: none}\nreplicas: [http://127.0.0.1:1]\n"+part), 0o600); err != nil {
		t.Fatal(err)
	}
	return config.LoadAgent(file, nil)
}

func TestAWrongDatastoreIsRefusedWithItsCure(t *testing.T) {
	const redis = "datastore: {driver: redis, address: /nowhere/redis.sock, "
	for part, want := range map[string]string{
		"datastore: {driver: rediss}":                          "did you mean redis",
		"datastore: {address: /a}":                             "has no driver",
		"datastore: {driver: redis}":                           "datastore.address: is required",
		"datastore: {driver: service}":                         "needs datastore.unit",
		"datastore: {driver: redis, address: 'u:hunter2@h:1'}": "is not a valid address",
		redis + "password: hunter2}":                           "must give the location of the secret",
		redis + "allow: [restart]}":                            "set datastore.unit or datastore.container, or replace.restart",
		redis + "log_file: redis.log}":                         "is not an absolute path",
		redis + "show_log: true}":                              "set datastore.log_file or datastore.unit",
		redis + "unit: r, allow: [upgrade]}":                   "set datastore.packages",
		redis + "unit: r, allow: [patch]}":                     "set datastore.packages (write [none]",
		redis + "allow: [everything]}":                         "may contain only restart",
		redis + "packages: ['--purge']}":                       "is not a valid package name",
		redis + "after_start: in}":                             `there is no action "in"`,
		redis + "options: {colour: red}}":                      `has no option "colour"`,
		redis + "tls: {verify: ca}}":                           "set ca_file",
		redis + "max_lag: 0s}":                                 "must be at least 100ms",
		redis + "}\nprobe: {command: [a]}":                     "reports the facts itself",
		"probe: {command: [a], secrets: {PASSWORD: hunter2}}":  "must name an entry in the secrets section",
	} {
		c, err := loadPart(t, part)
		if err == nil {
			_, _, err = agentConfig(c, nil, hclog.NewNullLogger())
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: want %q, and no password; got %v", part, want, err)
		}
	}
}

func TestNothingIsAllowedByDefault(t *testing.T) {
	const checks = 2 // leave and check_start, which change nothing unless a stop is allowed
	for part, want := range map[string]int{"": checks, "allow: [restart]": checks + 3, "allow: [patch], packages: [none]": checks + 2} {
		c, err := loadPart(t, "datastore: {driver: redis, address: /nowhere/redis.sock, unit: r, "+part+"}")
		if err != nil {
			t.Fatal(err)
		}
		if a, _, err := agentConfig(c, nil, hclog.NewNullLogger()); err != nil || len(a.Builtins) != want {
			t.Errorf("%q: want %d built-in actions; got %v, %v", part, want, a.Builtins, err)
		}
	}
}

func TestAProbeGetsVariablesAndSecretsAndDoesNotRevealThem(t *testing.T) {
	t.Setenv("ADMIN", "hunter2")
	c, err := loadPart(t, `secrets: {admin: {env: ADMIN}}
probe:
  command: [sh, -c, 'test "$PW" = hunter2 && echo "{\"status\": \"UNHEALTHY\", \"reason\": \"$PORT $PW $ADMIN\"}"']
  env: {PORT: "6380"}
  secrets: {PW: admin}`)
	if err != nil {
		t.Fatal(err)
	}
	a, _, _ := agentConfig(c, nil, hclog.NewNullLogger())
	if info, err := a.Probe(t.Context()); err != nil || info.Status != wire.StatusUnhealthy || info.Reason != "6380 *** " {
		t.Errorf("want the variable, and the secret hidden; got %+v, %v", info, err)
	}
}
