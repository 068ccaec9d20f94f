package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/internal/config"
)

const minimal = `
etcd: {endpoints: [http://etcd-1:2379]}
store: {url: "sqlite:///var/lib/core.db"}
`

func write(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "the.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestCoreHasTheDefaultsOfTheReference(t *testing.T) {
	got, err := config.LoadCore(write(t, minimal), nil)
	if err != nil {
		t.Fatal(err)
	}
	host, _ := os.Hostname()
	want := config.Core{
		Name:       host,
		API:        config.API{Listen: "127.0.0.1:16016", Advertise: "http://127.0.0.1:16016"},
		Auth:       config.Auth{OIDC: config.OIDC{Scopes: []string{"profile", "email"}, GroupsClaim: "groups"}},
		Etcd:       config.Etcd{Endpoints: []string{"http://etcd-1:2379"}, Prefix: "/replicante", LeaseTTL: 5 * time.Second},
		TLS:        config.TLS{Mode: config.TLSRequired},
		Store:      config.Store{URL: "sqlite:///var/lib/core.db", Database: "replicante"},
		Runs:       config.Runs{FinishedTTL: 336 * time.Hour},
		Audit:      config.Audit{TTL: 2160 * time.Hour},
		Membership: config.Membership{Grace: 30 * time.Second, ForgetAfter: 72 * time.Hour},
		Log:        config.Log{Level: "info", Format: "text"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestEveryKeyOfACoreFileIsRead(t *testing.T) {
	password := write(t, "s3cret\n")
	got, err := config.LoadCore(write(t, `
name: core-1
api: {listen: 0.0.0.0:1, advertise: "http://core-1:1/", insecure: true}
tls: {cert_file: /x.crt, key_file: /x.key, ca_file: /ca.crt, mode: optional}
ca: {cert_file: /issuing.crt, key_file: /issuing.key}
metrics: {listen: "0.0.0.0:2"}
auth:
  bindings: [{user: alice, role: admin, clusters: [a*], playbooks: [b]}, {group: dba, role: viewer}, {token: ci, role: operator}]
  oidc: {issuer: "https://c", client_id: d, client_secret_file: /e, redirect_url: "https://f/login/callback", scopes: [g], user_claim: h, groups_claim: i}
  jwt: {Dep.loy: {issuer: "https://j", audience: k, claims: {Ref: main}}}
etcd: {endpoints: ["https://a:2379", "https://b:2379/"], prefix: /x/, lease_ttl: 7s, username: me, password_file: `+password+`}
store: {url: "mongodb://db-1:27017,db-2:27017/?replicaSet=rs0&tls=true", database: other, tls: {ca_file: /db.crt}}
runs: {finished_ttl: 1h}
audit: {ttl: 8760h}
membership: {grace: 31s, forget_after: 73h}
notify:
  - {name: chat, format: slack, url_file: /url, on: [run.finished], clusters: [a*], addresses: [10.0.0.0/8, "fd00::1"], ca_file: /chat.crt}
  - {name: bus, url_file: /url, secret_file: /secret}
  - {name: alerts, format: alertmanager, url_file: /url, matchers: {instance: "{node}:.*"}}
log: {level: debug, format: json}
`), nil)
	if err != nil {
		t.Fatal(err)
	}
	want := config.Core{
		Name: "core-1",
		Notify: []config.Hook{
			{Name: "chat", Format: "slack", URLFile: "/url", Events: []string{"run.finished"}, Clusters: []string{"a*"},
				Addresses: []string{"10.0.0.0/8", "fd00::1"}, CAFile: "/chat.crt"},
			{Name: "bus", Format: "cloudevents", URLFile: "/url", SecretFile: "/secret", Events: []string{"run.finished", "run.waiting", "schedule.not_started"}, Clusters: []string{"*"}},
			{Name: "alerts", Format: "alertmanager", URLFile: "/url", Clusters: []string{"*"}, Matchers: map[string]string{"instance": "{node}:.*"}},
		},
		API: config.API{Listen: "0.0.0.0:1", Advertise: "http://core-1:1", Insecure: true},
		TLS: config.TLS{CertFile: "/x.crt", KeyFile: "/x.key", CAFile: "/ca.crt", Mode: config.TLSOptional},
		Auth: config.Auth{
			Bindings: []config.Binding{{User: "alice", Role: "admin", Clusters: []string{"a*"}, Playbooks: []string{"b"}}, {Group: "dba", Role: "viewer", Clusters: []string{"*"}, Playbooks: []string{"*"}},
				{Token: "ci", Role: "operator", Clusters: []string{"*"}, Playbooks: []string{"*"}}},
			OIDC: config.OIDC{Issuer: "https://c", ClientID: "d", ClientSecretFile: "/e", RedirectURL: "https://f/login/callback", Scopes: []string{"g"},
				UserClaim: "h", GroupsClaim: "i"},
			JWT: map[string]config.JWT{"Dep.loy": {Issuer: "https://j", Audience: "k", Claims: map[string]string{"Ref": "main"}}},
		},
		Etcd: config.Etcd{Endpoints: []string{"https://a:2379", "https://b:2379"}, Prefix: "/x", LeaseTTL: 7 * time.Second,
			Username: "me", PasswordFile: password, TLS: config.Files{CertFile: "/x.crt", KeyFile: "/x.key", CAFile: "/ca.crt"}},
		CA:      config.CA{CertFile: "/issuing.crt", KeyFile: "/issuing.key"},
		Metrics: config.Metrics{Listen: "0.0.0.0:2"},
		Store: config.Store{URL: "mongodb://db-1:27017,db-2:27017/?replicaSet=rs0&tls=true", Database: "other",
			TLS: config.Files{CAFile: "/db.crt"}},
		Runs:       config.Runs{FinishedTTL: time.Hour},
		Audit:      config.Audit{TTL: 8760 * time.Hour},
		Membership: config.Membership{Grace: 31 * time.Second, ForgetAfter: 73 * time.Hour},
		Log:        config.Log{Level: "debug", Format: "json"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if secret, err := got.Etcd.Password(); err != nil || secret != "s3cret" {
		t.Errorf("password is %q, %v", secret, err)
	}
}

func TestKeysOfAttributesAndActionsAreKeptAsWritten(t *testing.T) {
	got, err := config.LoadAgent(write(t, `
node: {id: redis-1, cluster: orders, attributes: {Zone: a, "dotted.key": {Rack: 7, tags: [x, true]}}}
etcd: {endpoints: [http://etcd-1:2379]}
actions:
  Restart.Redis: {command: [/bin/restart, "--fast"], timeout: 60s}
secrets:
  Admin.PW: {file: /etc/replicante/admin.pw}
  root: {env: ROOT_PW}
  ca: {credential: ca}
probe: {command: [/bin/info]}
`), nil)
	if err != nil {
		t.Fatal(err)
	}
	want := config.Agent{
		Node: config.Node{ID: "redis-1", Cluster: "orders", Attributes: map[string]any{
			"Zone": "a", "dotted.key": map[string]any{"Rack": int64(7), "tags": []any{"x", true}}}},
		API:     config.API{Listen: "127.0.0.1:16018", Advertise: "http://127.0.0.1:16018"},
		TLS:     config.TLS{Mode: config.TLSRequired},
		Etcd:    config.Etcd{Endpoints: []string{"http://etcd-1:2379"}, Prefix: "/replicante", LeaseTTL: 10 * time.Second},
		DataDir: "/var/lib/replicante-agent",
		Actions: map[string]config.Command{"Restart.Redis": {Command: []string{"/bin/restart", "--fast"}, Timeout: time.Minute}},
		Secrets: map[string]config.Secret{"Admin.PW": {File: "/etc/replicante/admin.pw"}, "root": {Env: "ROOT_PW"}, "ca": {Credential: "ca"}},
		Output:  config.Output{MaxSize: "256MiB", TTL: 24 * time.Hour},
		Probe:   &config.Probe{Command: []string{"/bin/info"}, Interval: 5 * time.Second, Timeout: 10 * time.Second},
		Log:     config.Log{Level: "info", Format: "text"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAFlagWinsOverTheEnvironmentOverTheFileOverTheDefault(t *testing.T) {
	layers := []struct {
		name            string
		file, env, flag bool
		want            time.Duration
		endpoints       []string
	}{
		{"default", false, false, false, 336 * time.Hour, []string{"http://etcd-1:2379"}},
		{"file", true, false, false, 2 * time.Hour, []string{"http://etcd-1:2379"}},
		{"environment", true, true, false, 3 * time.Hour, []string{"http://a:1", "http://b:2"}},
		{"flag", true, true, true, 4 * time.Hour, []string{"http://c:3", "http://d:4"}},
		{"flag over file", true, false, true, 4 * time.Hour, []string{"http://c:3", "http://d:4"}},
	}
	for _, layer := range layers {
		t.Run(layer.name, func(t *testing.T) {
			text := minimal
			if layer.file {
				text += "runs: {finished_ttl: 2h}\n"
			}
			if layer.env {
				t.Setenv("REPLICORE_RUNS_FINISHED_TTL", "3h")
				t.Setenv("REPLICORE_ETCD_ENDPOINTS", "http://a:1, http://b:2")
			}
			flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
			config.CoreFlags(flags)
			if layer.flag {
				if err := flags.Parse([]string{"--runs-finished-ttl=4h", "--etcd-endpoints=http://c:3,http://d:4"}); err != nil {
					t.Fatal(err)
				}
			}
			got, err := config.LoadCore(write(t, text), flags)
			if err != nil {
				t.Fatal(err)
			}
			if got.Runs.FinishedTTL != layer.want {
				t.Errorf("runs.finished_ttl is %v, want %v", got.Runs.FinishedTTL, layer.want)
			}
			if diff := cmp.Diff(layer.endpoints, got.Etcd.Endpoints); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestTheEnvironmentIsEnoughWithoutAFile(t *testing.T) {
	t.Setenv("REPLICORE_ETCD_ENDPOINTS", "http://a:1")
	t.Setenv("REPLICORE_STORE_URL", "sqlite:///x.db")
	t.Setenv("REPLICORE_API_LISTEN", "0.0.0.0:16016")
	t.Setenv("REPLICORE_API_ADVERTISE", "http://core:16016")
	t.Setenv("REPLICORE_API_INSECURE", "true")
	if _, err := config.LoadCore("", nil); err != nil {
		t.Fatal(err)
	}
}

const withTLS = "tls: {cert_file: /a, key_file: /b, ca_file: /c}\n"

func TestWithTLSItsFilesAreThoseForEtcdAndMongoDBToo(t *testing.T) {
	own := config.Files{CertFile: "/a", KeyFile: "/b", CAFile: "/c"}
	for text, want := range map[string][2]config.Files{ // the expected files for etcd and for the store
		"etcd: {endpoints: [https://a:1]}\nstore: {url: 'mongodb://a/?ssl=true'}\n":              {own, own},
		"etcd: {endpoints: [https://a:1]}\nstore: {url: 'mongodb+srv://a/'}\n":                   {own, own},
		"etcd: {endpoints: [https://a:1]}\nstore: {url: 'mongodb://a/?tls=true&tlsCAFile=/x'}\n": {own, {}},
		"etcd: {endpoints: [http://a:1]}\nstore: {url: 'mongodb://a/'}\n":                        {},
		"etcd: {endpoints: [https://a:1], tls: {ca_file: /d}}\nstore: {url: 'sqlite:///x.db'}\n": {{CAFile: "/d"}, {}},
	} {
		got, err := config.LoadCore(write(t, text+withTLS), nil)
		if err != nil || got.Etcd.TLS != want[0] || got.Store.TLS != want[1] || got.API.Advertise != "https://127.0.0.1:16016" {
			t.Errorf("%s: %+v, %+v, %s, %v", text, got.Etcd.TLS, got.Store.TLS, got.API.Advertise, err)
		}
	}
}

func TestProblemsOfACoreFileHaveAPlace(t *testing.T) {
	cases := []struct{ name, text, want string }{
		{"unknown key", minimal + "runs:\n  finish_ttl: 2h\n", "the.yaml:5:3: runs.finish_ttl: unknown key; did you mean finished_ttl?"},
		{"key at the wrong place", minimal + "database: x\n", "the.yaml:4:1: database: unknown key; expected one of name, api, "},
		{"key twice", minimal + "name: a\nname: b\n", "the.yaml:5:1: the key \"name\" is already given at line 4"},
		{"mapping expected", minimal + "api: 7\n", "the.yaml:4:6: api: must be a mapping"},
		{"list expected", "etcd:\n  endpoints: http://a:1\n", "the.yaml:2:14: etcd.endpoints: must be a list"},
		{"single value expected", minimal + "name: [a]\n", "the.yaml:4:7: name: must be a string, not a list"},
		{"number for a string", minimal + "name: 012\n", `the.yaml:4:7: YAML parsers do not agree which number "012" is`},
		{"an invisible character in the name", minimal + "name: \"core\u200b\"\n", `the.yaml:4:1: name: "core\u200b" is not a valid name`},
		{"a replica without a port", minimal + "api: {listen: none}\n", "the.yaml:4:7: api.listen: only an agent can use the value \"none\""},
		{"a URL for a host", minimal + "api: {hosts: [\"http://x\"]}\n", `the.yaml:4:7: api.hosts: "http://x" is not a host name`},
		{"a name for a proxy", minimal + "auth: {trusted_proxies: [10.0.0.1, proxy]}\n", `auth.trusted_proxies[1]: "proxy" is not a network`},
		{"everybody as a proxy", minimal + "auth: {trusted_proxies: [0.0.0.0/0]}\n", `auth.trusted_proxies[0]: 0.0.0.0/0 matches every address`},
		{"boolean for a string", minimal + "name: true\n", `the.yaml:4:7: name: must be a string, not the boolean true; quote it: "true"`},
		{"string for a boolean", minimal + "api: {insecure: yes}\n", `the.yaml:4:17: api.insecure: must be true or false, not the string "yes"; write true`},
		{"key without a value", minimal + "api:\n", "the.yaml:4:1: api: has no value; give one, or remove the key"},
		{"merge key", "etcd: &e {endpoints: [http://a:1]}\nstore: {<<: *e, url: sqlite:///x.db}", "the.yaml:2:9: merge keys (<<) are not supported"},
		{"tag", minimal + "name: !!str 5\n", `the.yaml:4:7: the tag "!!str" is not supported`},
		{"number for a duration", minimal + "runs: {finished_ttl: 7200}\n", "the.yaml:4:22: runs.finished_ttl: must be a duration with a unit, such as 7200s"},
		{"binding for two", minimal + "auth: {bindings: [{user: a, token: b, role: viewer}]}\n", "the.yaml:4:19: auth.bindings[0]: a binding must name exactly one user, group or"},
		{"unknown role", minimal + "auth: {bindings: [{user: a, role: root}]}\n", `auth.bindings[0]: "root" is not a role`},
		{"short ttl of the audit", minimal + "audit: {ttl: 59m}\n", "the.yaml:4:9: audit.ttl: must be at least 1h, not 59m"},
		{"short ttl", minimal + "runs: {finished_ttl: 59m}\n", "the.yaml:4:8: runs.finished_ttl: must be at least 1h, not 59m"},
		{"no boolean", minimal + "api: {insecure: maybe}\n", `the.yaml:4:17: api.insecure: must be true or false, not the string "maybe"`},
		{"beyond loopback", minimal + "api: {listen: 0.0.0.0:16016, advertise: http://a:1}\n", "the.yaml:4:7: api.listen: 0.0.0.0:16016 can be reached from other machines"},
		{"all addresses", minimal + "api: {listen: ':16016', advertise: http://a:1}\n", "api.listen: :16016 can be reached from other machines"},
		{"a name of another machine", minimal + "api: {listen: 'db-1:16016'}\n", "can be reached from other machines"},
		{"every address is advertised", minimal + "api: {listen: 0.0.0.0:1, insecure: true, advertise: 'http://0.0.0.0:1'}\n",
			"the.yaml:4:42: api.advertise: nobody can reach http://0.0.0.0:1"},
		{"every address of IPv6 is advertised", minimal + "api: {listen: 127.0.0.1:1, advertise: 'http://[::]:1/x'}\n", "api.advertise: nobody can reach"},
		{"loopback is advertised", minimal + "api: {listen: ':1', insecure: true, advertise: 'https://127.1.2.3:1'}\n", "api.advertise: no other machine can reach"},
		{"localhost is advertised", minimal + "api: {listen: '10.0.0.1:1', insecure: true, advertise: 'http://LOCALHOST:1'}\n", "example http://this-machine:1, or listen"},
		{"loopback of IPv6 is advertised", minimal + "api: {listen: '[::]:1', insecure: true, advertise: 'http://[::1]:1'}\n", "api.advertise: no other machine can reach"},
		{"nothing to advertise", minimal + "api: {listen: 0.0.0.0:16016, insecure: true}\n", "api.advertise: is missing"},
		{"a certificate without its key", minimal + "tls: {cert_file: /a, ca_file: /b}\n", "tls.key_file is missing; set it in "},
		{"a mode without a certificate", minimal + "tls: {mode: optional}\n", "the.yaml:4:7: tls.mode: is set, but no certificate is"},
		{"no such mode", minimal + "tls: {cert_file: /a, key_file: /b, ca_file: /c, mode: off}\n", "tls.mode: "},
		{"optional beyond loopback", minimal + "api: {listen: ':1', advertise: 'https://a:1'}\ntls: {cert_file: /a, key_file: /b, ca_file: /c, mode: optional}\n",
			"tls.mode: optional accepts connections without TLS; remove tls.mode, or set api.insecure: true"},
		{"http is advertised with TLS", minimal + "api: {listen: ':1', advertise: 'http://a:1'}\n" + withTLS, "api.advertise: http://a:1 does not begin with https://"},
		{"nothing to advertise with TLS", minimal + "api: {listen: ':1'}\n" + withTLS, "for example https://this-machine:1"},
		{"files for etcd without TLS", "etcd: {endpoints: [http://a:1], tls: {ca_file: /a}}\nstore: {url: sqlite:///x.db}", "the.yaml:1:33: etcd.tls: is set, but not used: etcd.endpoints begin with http://"},
		{"half a pair for etcd", "etcd: {endpoints: [https://a:1], tls: {cert_file: /a}}\nstore: {url: sqlite:///x.db}", "etcd.tls: has only one of cert_file and key_file"},
		{"files for a store without TLS", "etcd: {endpoints: [http://a:1]}\nstore: {url: 'mongodb://a', tls: {ca_file: /a}}", "store.tls: is set, but not used: store.url does not contain tls=true"},
		{"no address of metrics", minimal + "metrics: {listen: here}\n", `the.yaml:4:11: metrics.listen: "here" is not a valid address`},
		{"logins without TLS", minimal + "auth: {oidc: {client_id: a, issuer: 'https://a'}}\n", "auth.oidc: is set, but logging in requires TLS"},
		{"a provider without an id", minimal + "auth: {oidc: {issuer: 'https://a'}}\n", "auth.oidc.client_id is missing"},
		{"a provider without an issuer", minimal + "auth: {oidc: {client_id: a}}\n", "auth.oidc.issuer is missing"},
		{"a provider without TLS", minimal + "auth: {oidc: {client_id: a, issuer: 'http://a'}}\n", "auth.oidc.issuer: http://a does not begin with https://"},
		{"an address elsewhere", minimal + "auth: {oidc: {client_id: a, issuer: 'https://a', redirect_url: 'https://b/'}}\n", `auth.oidc.redirect_url: "https://b/" is not a valid URL`},
		{"tokens of everybody", minimal + "auth: {jwt: {ci: {issuer: 'https://a', audience: b}}}\n", "auth.jwt.ci.claims: is empty"},
		{"tokens for others", minimal + "auth: {jwt: {ci: {issuer: 'https://a', claims: {a: b}}}}\n", "auth.jwt.ci.audience: is empty"},
		{"no port", minimal + "api: {listen: localhost}\n", `api.listen: "localhost" is not a valid address`},
		{"no etcd", "store: {url: 'mongodb://db/?replicaSet=rs0'}", "etcd.endpoints is missing; set it in "},
		{"no store", "etcd: {endpoints: [http://a:1]}", "store.url is missing; set it in "},
		{"etcd without scheme", "etcd: {endpoints: ['a:2379']}\nstore: {url: sqlite:///x.db}", `the.yaml:1:8: etcd.endpoints: "a:2379" is not a valid etcd URL`},
		{"mixed schemes", "etcd: {endpoints: ['http://a:1', 'https://b:1']}\nstore: {url: sqlite:///x.db}", "http and https are mixed"},
		{"another store", "etcd: {endpoints: [http://a:1]}\nstore: {url: postgres://me:secret@x/}", `store.url: "postgres://***@x/" is not the URL of a primary store`},
		{"relative sqlite", "etcd: {endpoints: [http://a:1]}\nstore: {url: sqlite://x.db}", "the absolute path of the file is missing"},
		{"second document", minimal + "---\nname: x\n", "the.yaml:5:1: a second document starts here"},
		{"lease", "etcd: {endpoints: [http://a:1], lease_ttl: 500ms}\nstore: {url: sqlite:///x.db}", "etcd.lease_ttl: must be whole seconds"},
		{"user without password", "etcd: {endpoints: [http://a:1], username: me}\nstore: {url: sqlite:///x.db}", "etcd.password_file is missing"},
		{"no password file", "etcd: {endpoints: [http://a:1], username: me, password_file: /not/there}\nstore: {url: sqlite:///x.db}", "/not/there: no such file"},
		{"level", minimal + "log: {level: loud}\n", `log.level: must be one of trace, debug, info, warn, error, not "loud"`},
		{"forgetting", minimal + "membership: {grace: 1h, forget_after: 1m}\n", "membership.forget_after: must not be shorter"},
		{"no YAML", "a: [\n", "the.yaml:1:1: this is not valid YAML"},
		{"a tab", "api:\n\tlisten: x\n", "the.yaml:2:1: YAML cannot be indented with tabs"},
		{"URL for a list", "etcd: {endpoints: 'http://me:secret@a:1'}", "must be a list of strings"},
		{"URL for a mapping", "store: mongodb://me:secret-that-is-so-long-that-the-message-cuts-it-off-before-its-end@a", "must be a mapping"},
		{"no mapping", "hello", "the.yaml:1:1: must be a mapping"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := config.LoadCore(write(t, c.text), nil)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v\nwant something with %q", err, c.want)
			}
			if err != nil && strings.Contains(err.Error(), "secret") {
				t.Errorf("the error shows a password: %v", err)
			}
		})
	}
}

func TestProblemsOfAnAgentFileHaveAPlace(t *testing.T) {
	const head = "node: {id: a, cluster: b}\netcd: {endpoints: [http://a:1]}\n"
	cases := []struct{ name, text, want string }{
		{"no node", "etcd: {endpoints: [http://a:1]}", "node.id is missing; set it in "},
		{"a slash", "node: {id: a/b, cluster: c}\netcd: {endpoints: [http://a:1]}", `the.yaml:1:8: node.id: "a/b" is not a valid id`},
		{"dots as an id", "node: {id: .., cluster: c}\netcd: {endpoints: [http://a:1]}", `node.id: ".." is not a valid id`},
		{"a dot as a cluster", "node: {id: a, cluster: .}\netcd: {endpoints: [http://a:1]}", `node.cluster: "." is not a valid id`},
		{"an id with an invisible character", "node: {id: \"a\u200b\", cluster: c}\netcd: {endpoints: [http://a:1]}", `node.id: "a\u200b" is not a valid id`},
		{"a cluster with a no-break space", "node: {id: a, cluster: \"c\u00a0\"}\netcd: {endpoints: [http://a:1]}", `"c\u00a0" is not a valid id`},
		{"a missing space", head + "api: {listen:127.0.0.1:22160}\n", `the.yaml:3:7: "listen:127.0.0.1:22160" is a key without a value: a space is missing`},
		{"a missing space among attributes", "node: {id: a, cluster: c, attributes: {zone:a}}\netcd: {endpoints: [http://a:1]}", `the.yaml:1:40: "zone:a" is a key without a value`},
		{"unknown key of an action", head + "actions:\n  go: {command: [x], timout: 1s}\n", "the.yaml:4:22: actions.go.timout: unknown key; did you mean timeout?"},
		{"a shell line", head + "actions:\n  go: {command: rm -rf x}\n", "the.yaml:4:17: actions.go.command: must be a list of strings"},
		{"no command", head + "actions:\n  go: {timeout: 1s}\n", "the.yaml:4:3: actions.go: has no command"},
		{"name of an action", head + "actions:\n  'go now': {command: [x]}\n", `the.yaml:4:3: actions.go now: "go now" is not a valid action name`},
		{"name of an action with its prefix", head + "actions:\n  external.agent.replicante.io/restart: {command: [x]}\n",
			"use letters, digits, '.', '_' and '-'; write restart here, and in playbooks write action: restart"},
		{"name of an action with a slash", head + "actions:\n  redis/restart: {command: [x]}\n", "; write restart here, and in playbooks"},
		{"a secret of two places", head + "secrets:\n  pw: {file: /a, env: B}\n", "the.yaml:4:3: secrets.pw: needs exactly one of the keys file, env and credential"},
		{"a secret without a place", head + "secrets:\n  pw: {file: ''}\n", "the.yaml:4:3: secrets.pw: needs exactly one of the keys file, env and credential"},
		{"a secret in the file", head + "secrets:\n  pw: hunter2\n", "the.yaml:4:7: secrets.pw: must give the location of the secret, not the secret itself; write for example {file: /etc/replicante/pw}"},
		{"a secret in the file as a key", head + "secrets:\n  pw: {value: hunter2}\n", "the.yaml:4:8: secrets.pw.value: unknown key"},
		{"name of a secret", head + "secrets:\n  a b: {env: B}\n", `the.yaml:4:3: secrets.a b: "a b" is not a valid secret name`},
		{"relative file of a secret", head + "secrets:\n  pw: {file: pw.txt}\n", `the.yaml:4:8: secrets.pw.file: is not an absolute path`},
		{"path of a credential", head + "secrets:\n  pw: {credential: /run/x}\n", `the.yaml:4:8: secrets.pw.credential: is not a valid credential name`},
		{"timeout of an action", head + "actions:\n  go: {command: [x], timeout: 5}\n", "the.yaml:4:31: actions.go.timeout: must be a duration with a unit, such as 5s"},
		{"effect of an action", head + "actions:\n  go: {command: [x], effect: reload}\n", `the.yaml:4:22: actions.go.effect: must be one of none, restart, reboot, stop, not "reload"`},
		{"a value in a script", head + "actions:\n  go: {command: [sh, -c, '${args.a}'], args: {a: {pattern: .+}}}\n", "the.yaml:4:40: actions.go.args: ${args.a} cannot be where sh"},
		{"a read-only restart", head + "actions:\n  go: {command: [x], effect: restart, read_only: true}\n", "actions.go.read_only: cannot be given together"},
		{"probe", head + "probe: {interval: 1s}\n", "the.yaml:3:1: probe: has no command"},
		{"pace of the probe", head + "probe: {command: [x], interval: 0s}\n", "the.yaml:3:23: probe.interval: must be at least"},
		{"unknown key", head + "node2: {}\n", "the.yaml:3:1: node2: unknown key; did you mean node?"},
		{"attributes that are not JSON", "node: {id: a, cluster: b, attributes: {x: .nan}}\netcd: {endpoints: [http://a:1]}", `the.yaml:1:43: ".nan" is not a finite number`},
		{"an octal attribute", "node: {id: a, cluster: b, attributes: {rack: 012}}\netcd: {endpoints: [http://a:1]}", `the.yaml:1:46: YAML parsers do not agree which number "012" is`},
		{"an attribute that loses a digit", "node: {id: a, cluster: b, attributes: {version: 7.10}}\netcd: {endpoints: [http://a:1]}",
			"node.attributes.version: "},
		{"an attribute that is a date", "node: {id: a, cluster: b, attributes: {built: 2026-01-02}}\netcd: {endpoints: [http://a:1]}",
			"node.attributes.built: "},
		{"attributes that YAML parsers disagree about", "node: {id: a, cluster: b, attributes: {x: {y: no}}}\netcd: {endpoints: [http://a:1]}",
			"the.yaml:1:47: node.attributes.x.y: some YAML parsers read no as a boolean; quote it"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := config.LoadAgent(write(t, c.text), nil)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v\nwant something with %q", err, c.want)
			}
		})
	}
}

func TestAllProblemsAreReportedAtOnce(t *testing.T) {
	_, err := config.LoadCore(write(t, "nmae: x\napi: {lisen: y}\n"), nil)
	if err == nil || strings.Count(err.Error(), "unknown key") != 2 {
		t.Errorf("got %v", err)
	}
}

func TestAnInvalidEnvironmentVariableIsNamed(t *testing.T) {
	t.Setenv("REPLICORE_RUNS_FINISHED_TTL", "soon")
	_, err := config.LoadCore(write(t, minimal), nil)
	if want := "environment variable REPLICORE_RUNS_FINISHED_TTL: "; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestAFileThatAliasesMakeHugeIsRefused(t *testing.T) {
	var b strings.Builder
	b.WriteString("node: {id: a, cluster: b, attributes: {a0: &a0 [x, x]")
	for _, n := range "123456789" {
		p := string(n - 1)
		b.WriteString(", a" + string(n) + ": &a" + string(n) + " [*a" + p + ", *a" + p + ", *a" + p + ", *a" + p + ", *a" + p + ", *a" + p + ", *a" + p + ", *a" + p + "]")
	}
	b.WriteString("}}\netcd: {endpoints: [http://a:1]}\n")
	if _, err := config.LoadAgent(write(t, b.String()), nil); err == nil || !strings.Contains(err.Error(), "the.yaml:1:1: the document is too large with its aliases expanded") {
		t.Errorf("got %v", err)
	}
}

func TestTextsShowNoCredentials(t *testing.T) {
	for _, url := range []string{
		"mongodb://me:hunter2@a:1,b:2/?replicaSet=rs0",
		"mongodb://me:hunter2/@a/",
		"mongodb:/me:hunter2 x@a/", "mongodb//me:hunter2@a/", "mongodb:me:hunter2@a/", "me:hunter2@a/",
		"mongodb://a/?tlsCertificateKeyFilePassword=hunter2&x=y",
		"mongodb://a/?authMechanismProperties=AWS_SESSION_TOKEN:hunter2",
	} {
		core := config.Core{Store: config.Store{URL: url}}
		for _, text := range []string{core.String(), core.Store.String()} {
			if strings.Contains(text, "hunter2") {
				t.Errorf("%s is shown as %s", url, text)
			}
		}
	}
}

func TestTheStoreCommandsNeedNoEtcd(t *testing.T) {
	got, err := config.LoadStore(write(t, "store: {url: sqlite:///x.db}\n"), nil)
	if err != nil || got.Store.URL != "sqlite:///x.db" || got.Runs.FinishedTTL != 336*time.Hour {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := config.LoadStore("", nil); err == nil || !strings.Contains(err.Error(), "store.url is missing") {
		t.Errorf("got %v", err)
	}
}

func TestValuesOfVariablesAndFilesAreReadWithoutWhatIsAroundThem(t *testing.T) {
	t.Setenv("REPLICORE_NAME", "\ufeffcore-7\r\n")
	t.Setenv("REPLICORE_ETCD_ENDPOINTS", "http://etcd-1:2379, http://etcd-2:2379\r")
	core, err := config.LoadCore(write(t, minimal), nil)
	if err != nil || core.Name != "core-7" || len(core.Etcd.Endpoints) != 2 || core.Etcd.Endpoints[1] != "http://etcd-2:2379" {
		t.Errorf("name %q, endpoints %q, %v", core.Name, core.Etcd.Endpoints, err)
	}
	t.Setenv("REPLICORE_NAME", `"core-7"`)
	if _, err := config.LoadCore(write(t, minimal), nil); err == nil || !strings.Contains(err.Error(), "environment variable REPLICORE_NAME: begins and ends with") {
		t.Errorf("quotes are reported as %v", err)
	}
	password, err := config.Etcd{PasswordFile: write(t, "\ufeffs3cret\r\n")}.Password()
	if err != nil || password != "s3cret" {
		t.Errorf("the password is %q, %v", password, err)
	}
}

func TestAProgramStartsWithWhatEarlierVersionsAcceptedAndWarns(t *testing.T) {
	file := write(t, "node:\n  id: n\n  cluster: c\n  attributes:\n    zone:\n    rack: \"r\u00a01\"\nactions: {a: {command: [/a, “x”]}}\netcd: {endpoints: ['http://etcd-1:2379']}\n")
	agent, err := config.LoadAgent(file, nil)
	if err != nil || agent.Node.Attributes["rack"] != "r\u00a01" {
		t.Fatalf("attributes %v, %v", agent.Node.Attributes, err)
	}
	var log strings.Builder
	agent.Log.Logger("repliagent", &log)
	refused := config.CheckAgent(file, nil)
	if refused == nil {
		t.Fatal("the check accepts it")
	}
	for _, want := range []string{":5:5: node.attributes.zone: has no value", ":6:13: node.attributes.rack: has a no-break space", ":7:29: actions.a.command[1]: “ is not a quote"} {
		if !strings.Contains(log.String(), want) || !strings.Contains(refused.Error(), want) {
			t.Errorf("%q is missing in the log or in the check:\n%s\n%v", want, log.String(), refused)
		}
	}
	if strings.Count(refused.Error(), "\n") != 2 {
		t.Errorf("the check says more: %v", refused)
	}
}

func TestAnEmptyListIsAcceptedUnlessItCouldMeanAllOrNone(t *testing.T) {
	const agent = "node: {id: n, cluster: c}\netcd: {endpoints: [http://etcd-1:2379]}\ndatastore: {driver: redis, %s: []}\n"
	for key, valid := range map[string]bool{"watch_files": true, "allow": true, "packages": false} {
		if _, err := config.LoadAgent(write(t, fmt.Sprintf(agent, key)), nil); (err == nil) != valid {
			t.Errorf("%s: want valid=%t; got %v", key, valid, err)
		}
	}
	for text, valid := range map[string]bool{
		"notify: []\napi: {hosts: []}\nauth: {bindings: [], trusted_proxies: []}": true,
		"auth: {bindings: [{user: al, role: admin, clusters: []}]}":               false,
	} {
		if _, err := config.LoadCore(write(t, minimal+text), nil); (err == nil) != valid {
			t.Errorf("%s: want valid=%t; got %v", text, valid, err)
		}
	}
}
