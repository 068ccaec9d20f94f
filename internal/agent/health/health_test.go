package health

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

const password = "hunter2-and-then-some"

func load(t *testing.T, part string) (config.Agent, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "agent.yaml")
	must(t, os.WriteFile(file, []byte(part+"\nnode: {id: a, cluster: c}\napi: {listen: none}\nreplicas: [http://127.0.0.1:1]\n"), 0o600))
	return config.LoadAgent(file, nil)
}

// open builds a Health from part of a config file. Every secret is set to the test password.
func open(t *testing.T, part string) *Health {
	t.Helper()
	c, err := load(t, part)
	must(t, err)
	secrets := map[string]func() (string, error){"admin": func() (string, error) { return password, nil }}
	for name := range c.Health.Passwords() {
		secrets[name] = secrets["admin"]
	}
	return New(Config{File: *c.Health, Secrets: secrets})
}

func probe(t *testing.T, part string) agent.Info {
	t.Helper()
	info, err := open(t, part).Probe(t.Context())
	must(t, err)
	return info
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serve(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ok":
			fmt.Fprint(w, `{"ok": true, "busy": false, "voters": 5, "lag": 0.5, "error": null, "state": "leader"}`)
		case "/failed":
			http.Error(w, `{"ok": true, "busy": false}`, http.StatusServiceUnavailable)
		case "/moved":
			http.Redirect(w, r, "/ok", http.StatusFound)
		case "/html":
			fmt.Fprint(w, "<html>")
		case "/other":
			fmt.Fprint(w, `{"busy": null}`)
		case "/twice":
			fmt.Fprint(w, `{"ok": false, "ok": true, "busy": false}`)
		case "/large":
			fmt.Fprint(w, `{"ok": true, "busy": false}`+strings.Repeat(" ", agent.MaxProbeOutput))
		case "/slow":
			<-r.Context().Done()
		case "/echo":
			_, given, _ := r.BasicAuth()
			fmt.Fprintf(w, `{"header": %q, "given": %q, "long": %q}`, r.Header.Get("Authorization"), given, strings.Repeat(password, 100))
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func closedURL(t *testing.T) string { return "http://" + porttest.Unused(t) }

func TestReadingsGiveAllFactsOfAProbe(t *testing.T) {
	pid := filepath.Join(t.TempDir(), "pid")
	must(t, os.WriteFile(pid, []byte("42\n"), 0o600))
	url := serve(t)
	got := probe(t, `health:
  readings:
    api: {url: "`+url+`/ok"}
    standby: {url: "`+url+`/failed", any_code: true}
    stats: {command: [sh, -c, 'echo version: $V; exit 3'], env: {V: "7.10"}, any_code: true}
    pid: {file: `+pid+`}
    lock: {file: `+pid+`.lock}
  status: api.json.ok && !has(api.json.error) && standby.json.ok && pid.age < duration("1h")
  role: '{"leader": "PRIMARY"}[api.json.state]'
  shards: '[{"id": "data", "lag": {"value": api.json.lag, "unit": "seconds"}}]'
  min_healthy_copies: api.json.voters / 2 + 1
  start_id: pid.text
  store_id: api.json.voters
  store_version: stats.fields.version
  unsafe_to_stop: lock.exists
  attributes: {codes: '[standby.code, stats.exit_code]', none: api.json.nothing}`)
	want := agent.Info{Status: "HEALTHY", Role: "PRIMARY", StartID: "42", StoreID: "5", StoreVersion: "7.10",
		Shards:     []agent.Shard{{ID: "data", Lag: &agent.Lag{Value: 0.5, Unit: "seconds"}, MinHealthyCopies: 3}},
		Attributes: map[string]any{"codes": []any{json.Number("503"), json.Number("3")}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("want %+v; got %+v", want, got)
	}
}

func TestAReadingThatFailsIsNeitherHealthyNorSafe(t *testing.T) {
	url, dir := serve(t), t.TempDir()
	must(t, syscall.Mkfifo(dir+"/pipe", 0o600))
	const good = `echo "{\"ok\": true, \"busy\": false}"`
	for reading, want := range map[string]string{
		"url: '" + closedURL(t) + "'":                     "nothing listens at",
		"url: '" + url + "/failed'":                       "it answers 503",
		"url: '" + url + "/moved', any_code: true":        "it redirects (302)",
		"url: '" + url + "/html'":                         "its text is not JSON",
		"url: '" + url + "/empty'":                        "it is empty",
		"url: '" + url + "/other'":                        "is absent",
		"url: '" + url + "/twice'":                        "its text is not JSON",
		"url: '" + url + "/large'":                        "more than 1048576 bytes",
		"command: [sh, -c, '" + good + "; exit 1']":       "exit status 1",
		"command: [sh, -c, 'kill -9 $$'], any_code: true": "signal: killed",
		"command: [head, -c, '2000000', /dev/zero]":       "more than 1048576 bytes",
		"command: [" + dir + "/none]":                     "no such file",
		"file: " + dir + "/none":                          "there is no file",
		"file: " + dir + "/pipe":                          "is not a regular file",
	} {
		got := probe(t, "health: {timeout: 1m, readings: {r: {"+reading+"}}, status: r.json.ok, unsafe_to_stop: r.json.busy}")
		if got.Status != "UNKNOWN" || !strings.Contains(got.Reason, want) || !strings.Contains(got.UnsafeToStop, want) {
			t.Errorf("%s: want UNKNOWN and an objection, both with %q; got %+v", reading, want, got)
		}
	}
}

func TestAFileThatWouldBeMisreadObjectsToAStop(t *testing.T) {
	const wide, pattern, busy = "UTF-16", "wildcard or variable", "busy"
	for _, c := range []struct{ file, content, read, want string }{
		{"state", "\xff\xfeb\x00u\x00s\x00y\x00", "state", busy},
		{"state", "\xfe\xff\x00b\x00u\x00s\x00y", "state", busy},
		{"state", "\xff\xfeb\x00u", "state", wide},
		{"state", "\xff\xfe\x00\x00b\x00\x00\x00u\x00\x00\x00", "state", wide},
		{"state", "b\x00u\x00s\x00y\x00", "state", wide},
		{"state", "\x00b\x00u\x00s\x00y", "state", wide},
		{"state", "\x00\x00\xfe\xff\x00\x00\x00b", "state", wide},
		{"state", "1\x00", "state", wide},
		{"state", "\xef\xbb\xbfbusy", "state", busy},
		{"cmdline", "sh\x00-c\x00busy\x00", "cmdline", busy},
		{"a.lock", "busy", "*.lock", pattern},
		{"a.lock", "busy", "{a,b}.lock", pattern},
		{"a.lock", "busy", "$NAME.lock", pattern},
		{"a[1].lock", "busy", "a[1].lock", busy},
	} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, c.file), []byte(c.content), 0o600))
		got := probe(t, `health: {readings: {f: {file: '`+dir+"/"+c.read+`'}}, status: 'true', unsafe_to_stop: 'f.exists && f.text.contains("busy") ? "busy" : ""'}`)
		if !strings.Contains(got.UnsafeToStop, c.want) {
			t.Errorf("%s with %q: want an objection with %q; got %q", c.read, c.content, c.want, got.UnsafeToStop)
		}
	}
}

func TestALockFileExistsWhateverItsEncoding(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	must(t, os.WriteFile(lock, []byte("\xff\xfe1\x00"), 0o600))
	if got := probe(t, "health: {readings: {f: {file: "+lock+"}}, status: f.exists}"); got.Status != "HEALTHY" {
		t.Errorf("want the file found; got %+v", got)
	}
}

func TestWhatIsNotCertainIsAbsent(t *testing.T) {
	url := serve(t)
	for part, want := range map[string]string{
		"timeout: 100ms, readings: {r: {url: '" + url + "/slow'}}, status: '!r.refused'":    "UNKNOWN",
		"timeout: 100ms, readings: {r: {command: [sleep, '60']}}, status: r.exit_code != 1": "UNKNOWN",
		"readings: {r: {url: '" + url + "/moved'}}, status: r.code < 400":                   "UNKNOWN",
		"readings: {r: {url: '" + url + "/failed'}}, status: r.code == 200":                 "UNHEALTHY",
		"readings: {r: {command: ['false']}}, status: r.exit_code == 0":                     "UNHEALTHY",
		"readings: {r: {command: ['true']}}, status: r.text == ''":                          "HEALTHY",
	} {
		if got := probe(t, "health: {"+part+"}"); got.Status != want {
			t.Errorf("%s: want %s; got %+v", part, want, got)
		}
	}
}

func TestANodeIsNotHealthyWithoutTheFactsThatProtectIt(t *testing.T) {
	file := "health: {readings: {lock: {file: " + t.TempDir() + "/lock}, r: {url: '" + serve(t) + "/ok'}}, "
	for _, c := range []struct {
		part, status, reason string
		objects              bool
	}{
		{"status: r.json.ok, role: r.json.none", "UNKNOWN", "health.role is not known: r.json.none is absent", true},
		{"status: lock.exists || r.json.none", "UNKNOWN", "r.json.none is absent", false},
		{"status: r.json.ok, role: r.json.error", "UNKNOWN", "r.json.error is absent", true},
		{"status: r.json.ok, role: '\"\"'", "HEALTHY", "", false},
		{"status: r.json.ok, start_id: r.json.none", "UNKNOWN", "health.start_id", false},
		{"status: r.json.ok, shards: r.json.state", "UNKNOWN", "shards must be a list", false},
		{"status: r.json.ok, min_healthy_copies: r.json.voters / 6", "UNKNOWN", "must be a whole number from 1", false},
		{"status: r.json.busy, min_healthy_copies: r.json.none", "UNHEALTHY", "health.status: r.json.busy is false", false},
		{"status: r.json.busy, role: r.json.none", "UNHEALTHY", "", true},
		{"status: r.json.ok, unsafe_to_stop: r.json.voters / 0 > 1", "HEALTHY", "", true},
		{"status: r.json.ok, unsafe_to_stop: r.json.ok", "HEALTHY", "", true},
		{"status: r.json.ok, attributes: {a: r.json.voters / 0}", "HEALTHY", "division by zero", false},
		{"status: '\"UNAVAILABLE\"', role: r.json.none, unsafe_to_stop: r.json.none", "UNAVAILABLE", "", false},
	} {
		got := probe(t, file+c.part+"}")
		if got.Status != c.status || !strings.Contains(got.StatusReason(), c.reason) || (got.UnsafeToStop != "") != c.objects {
			t.Errorf("want %+v; got %+v", c, got)
		}
	}
}

func TestBesideADriverReadingsOnlyMakeTheAnswerMoreCareful(t *testing.T) {
	file := "datastore: {driver: redis, address: /a}\nhealth: {readings: {r: {url: '" + serve(t) + "/ok'}}, "
	for _, c := range []struct{ status, unsafeToStop, part, wantStatus, wantUnsafe string }{
		{"HEALTHY", "", "status: r.json.ok, unsafe_to_stop: r.json.busy", "HEALTHY", ""},
		{"HEALTHY", "", "unsafe_to_stop: r.json.ok", "HEALTHY", "health.unsafe_to_stop: r.json.ok is true"},
		{"HEALTHY", "", "unsafe_to_stop: r.json.none", "HEALTHY", "health.unsafe_to_stop is not known: r.json.none is absent"},
		{"HEALTHY", "no quorum", "unsafe_to_stop: r.json.busy", "HEALTHY", "no quorum"},
		{"HEALTHY", "no quorum", "unsafe_to_stop: r.json.state", "HEALTHY", "no quorum; leader"},
		{"HEALTHY", "no quorum", `status: '"UNAVAILABLE"'`, "UNHEALTHY", "no quorum; health.status: the expression says so"},
		{"HEALTHY", "", "status: r.json.none", "UNHEALTHY", "health.status is not known: r.json.none is absent"},
		{"UNHEALTHY", "", "status: r.json.ok", "UNHEALTHY", ""},
		{"UNKNOWN", "", "status: r.json.busy", "UNKNOWN", "health.status: r.json.busy is false"},
		{"UNAVAILABLE", "", "status: r.json.ok, unsafe_to_stop: r.json.none", "UNAVAILABLE", ""},
	} {
		got, err := open(t, file+c.part+", attributes: {a: r.json.state, b: r.json.state}}").Beside(func(context.Context) (agent.Info, error) {
			return agent.Info{Status: c.status, UnsafeToStop: c.unsafeToStop, Role: "PRIMARY", Attributes: map[string]any{"a": "driver"}}, nil
		})(t.Context())
		if err != nil || got.Status != c.wantStatus || got.UnsafeToStop != c.wantUnsafe || got.Role != "PRIMARY" ||
			!reflect.DeepEqual(got.Attributes, map[string]any{"a": "driver", "b": "leader"}) {
			t.Errorf("want %+v; got %+v, %v", c, got, err)
		}
	}
	got, err := open(t, file+"unsafe_to_stop: r.json.ok}").Beside(func(context.Context) (agent.Info, error) {
		return agent.Info{}, context.DeadlineExceeded
	})(t.Context())
	if !errors.Is(err, context.DeadlineExceeded) || got.UnsafeToStop == "" {
		t.Errorf("want the driver's timeout with the objection; got %+v, %v", got, err)
	}
}

func TestSecretsAreSentAndNeverShown(t *testing.T) {
	url := serve(t) + "/echo"
	h := open(t, `secrets: {admin: {file: /a}}
health:
  readings:
    basic: {url: "`+url+`", user: u, password: {file: /a}}
    bearer: {url: "`+url+`", token: {file: /a}}
    said: {command: [sh, -c, 'echo $P'], secrets: {P: admin}}
    failed: {command: [sh, -c, 'echo $P >&2; exit 1'], secrets: {P: admin}}
  status: basic.json.long == ""
  role: failed.text
  unsafe_to_stop: said.text
  store_id: int(basic.json.long) + {"a":1}[basic.json.long]
  attributes: {basic: basic.json.header, bearer: bearer.json.header, real: basic.json.given.startsWith("hunter2") && said.text == basic.json.given}`)
	got, err := h.Probe(t.Context())
	must(t, err)
	if want := map[string]any{"basic": "Basic ***", "bearer": "Bearer ***", "real": true}; !reflect.DeepEqual(got.Attributes, want) {
		t.Errorf("want %v; got %v", want, got.Attributes)
	}
	var shown strings.Builder
	fmt.Fprintln(&shown, got, h.Check(t.Context(), &shown))
	if strings.Contains(shown.String(), "hunt") {
		t.Errorf("want no part of the password; got %s", &shown)
	}
}

func TestAReadingChecksTheServerAndShowsItsOwnCertificate(t *testing.T) {
	files := transporttest.NewAuthority(t, "store").Files(t, t.TempDir(), transport.Peer{})
	secure, err := (&config.DatastoreTLS{CAFile: files.CAFile, CertFile: files.CertFile, KeyFile: files.KeyFile}).Load()
	must(t, err)
	secure.ClientAuth, secure.ClientCAs = tls.RequireAndVerifyClientCert, secure.RootCAs
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.TLS, server.Config.ErrorLog = secure, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	own := "cert_file: " + files.CertFile + ", key_file: " + files.KeyFile
	for keys, want := range map[string]string{own + ", ca_file: " + files.CAFile: "HEALTHY", own: "UNKNOWN", "ca_file: " + files.CAFile: "UNKNOWN"} {
		if got := probe(t, "health: {timeout: 1m, readings: {r: {url: '"+server.URL+"', tls: {"+keys+"}}}, status: '!r.refused'}"); got.Status != want {
			t.Errorf("%s: want %s; got %+v", keys, want, got)
		}
	}
}

func TestLinesBecomeFields(t *testing.T) {
	got := parseFields("# Server\r\nrole:master\r\nzk_version\t3.8.0, built: 10:00\n\nMode: leader\nA = b=c\nup{job=\"a b\"} 1\nalone\ntwice 1\ntwice 2\n")
	want := map[string]string{"role": "master", "zk_version": "3.8.0, built: 10:00", "Mode": "leader", "A": "b=c", `up{job="a b"}`: "1", "alone": ""}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("want %v; got %v", want, got)
	}
}

func FuzzATextIsParsedOrRefused(f *testing.F) {
	for _, seed := range []string{`{"a": [null, 1e999]}`, "a{b=\"}\"} 1\n:=", "\uFEFF1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		values := map[string]any{}
		if err := (&reading{json: true, fields: true}).parse(text, values); err != nil && values["json"] != nil {
			t.Errorf("want no value beside %v; got %v", err, values["json"])
		}
	})
}

func TestAWrongFileIsRefusedWithPlaceAndCure(t *testing.T) {
	const web, ok = "health: {readings: {web: {url: 'http://127.0.0.1:1'}}, ", "}}, status: 'true'}"
	for part, want := range map[string]string{
		web + "status: wep.code == 200}":                                          `agent.yaml:1:64: health.status: unknown reading "wep"; did you mean web?`,
		web + "status: web.exit_code == 0}":                                       `the reading web has no field "exit_code"`,
		web + "status: web.fields.n != 0}":                                        "cannot be applied to (string, int)",
		web + "status: web.code}":                                                 "must be a status, or true or false, but the expression returns an int",
		web + "status: HEALTHY}":                                                  `put a status in quotes, such as '"HEALTHY"'`,
		web + `status: 'web.refused ? "UNKNOWN" : "OK"'}`:                         `there is no status "OK"; write HEALTHY`,
		web + "status: node.role == ''}":                                          `unknown reading "node"`,
		web + "status: 'true', role: web.refused}":                                "must be a string or an integer",
		web + "status: 'true', min_healthy_copies: 0}":                            "must be at least 1",
		web + "status: 'true', attributes: {a: 'web.'}}":                          "health.attributes.a: ",
		web + "unsafe_to_stop: web.refused}":                                      "has no status",
		web + "role: web.text}\nprobe: {command: [a]}":                            "the probe reports the facts itself",
		web + "shards: web.json}\ndatastore: {driver: redis, address: /a}":        "the driver redis reports the facts itself",
		"datastore: {driver: redis, address: /a, primary: elected}":               `"elected" is allowed only with driver: service`,
		"health: {readings: {list: {file: /a" + ok:                                "is not a valid reading name",
		"health: {readings: {a: {file: /a, command: [b]" + ok:                     "needs exactly one of the keys url, command and file",
		"health: {readings: {a: {file: a" + ok:                                    "is not an absolute path",
		"health: {readings: {a: {file: /a, user: b" + ok:                          "not used with a file",
		"health: {readings: {a: {url: 'http://u:hunter2@127.0.0.1:1'" + ok:        "use user and password instead",
		"health: {readings: {a: {url: 'http://127.0.0.1:1', token: hunter2" + ok:  "must give the location of the secret",
		"health: {readings: {a: {url: 'http://127.0.0.1:1', user: u" + ok:         "set both user and password",
		"health: {readings: {a: {url: 'http://127.0.0.1:1', tls: {}" + ok:         "does not begin with https",
		"health: {readings: {a: {command: [a], secrets: {PASSWORD: hunter2}" + ok: "must name an entry in the secrets section",
	} {
		if _, err := load(t, part); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: want %q, and no password; got %v", part, want, err)
		}
	}
}
