package imports_test

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/replicante-io/playbooks/"

// ctl is the folder that contains replictl's packages.
const ctl = "cmd/replictl/internal/"

// drivers is the folder that contains the datastore drivers.
const drivers = "internal/agent/driver/"

// supervisor says how a server is run. Only the packages below it, and the installer, may use systemd.
const supervisor = "internal/agent/supervisor"

// allowed lists the packages of this module that each package may import. An unlisted package uses the entry of its nearest listed
// parent.
var allowed = map[string][]string{
	strings.TrimSuffix(module, "/"): {}, // the embedded documents
	"playbook":                      {"internal/calendar", "internal/keys", "internal/spelling", "internal/yamltree", "internal/expr", "record"},
	"internal/builtin":              {"playbook", "record"},
	"internal/expr":                 {"internal/spelling", "internal/yamltree", "record"},
	"record":                        {},
	"access":                        {"record"},
	"internal/text":                 {"internal/condition", "internal/command", "internal/verdict", "playbook", "record"},
	"election":                      {"internal/version", "internal/etcd", "internal/failpoint", "internal/transport"},
	"membership":                    {"internal/etcd", "internal/jsonkeys", "record"},
	"store":                         {"internal/retry", "record"},
	"store/mongo":                   {"internal/atomicfile", "internal/failpoint", "internal/retry", "record", "store"},
	"store/sqlite":                  {"internal/atomicfile", "record", "store"},
	"internal/agent":                {"internal/agent/reason", "internal/agent/journal", "internal/agent/machine", "internal/agent/mask", "internal/agent/output", "internal/agent/process", "agent/wire", "internal/atomicfile", "internal/cmdline", "internal/failpoint", "internal/jsonkeys", "internal/retry", "membership", "record", "internal/charset"},
	"internal/agent/handover":       {"internal/agent/reason", "agent/wire", "internal/atomicfile", "internal/failpoint", "internal/retry", "record"},
	"internal/agent/datastore":      {"internal/agent/handover", "internal/agent/entries", "internal/release", "internal/agent/needs", "internal/agent", "internal/agent/reason", "internal/agent/installer", "internal/agent/installer/*", drivers + "*", "internal/agent/driver", "internal/agent/logcause", "internal/agent/machine", supervisor, supervisor + "/host", "internal/agent/watched", "agent/wire", "internal/atomicfile", "internal/config", "internal/failpoint", "internal/retry", "internal/spelling", "record", "internal/escape"},
	"internal/agent/entries":        {"internal/atomicfile", "internal/config", "record"},
	"internal/agent/health":         {"internal/agent", "agent/wire", "internal/config", "internal/expr", "internal/jsonkeys", "internal/transport", "internal/yamltree", "record", "internal/charset"},
	"internal/agent/installer/apt":  {"internal/agent/reason", "internal/agent/installer", "internal/agent/machine", "internal/escape"},
	"internal/agent/installer/dnf":  {"internal/atomicfile", "internal/release", "internal/agent/reason", "internal/agent/installer", "internal/agent/machine", "internal/escape"},
	"internal/agent/installer":      {"internal/release", "internal/agent/reason", "internal/agent/machine", "internal/agent/units", "internal/retry", "record"},
	"internal/agent/driver":         {"internal/agent/logcause", "internal/agent/handover", "internal/release", "internal/agent/needs", "internal/agent/machine", "internal/agent", "internal/agent/reason", supervisor, "agent/wire", "internal/failpoint", "internal/retry", "record"}, // also applies to each driver
	drivers + "etcd":                {"internal/agent/logcause", "internal/release", "internal/spelling", "internal/agent/needs", drivers + "flatyaml", "internal/agent", "internal/agent/reason", "internal/agent/driver", "internal/agent/machine", "agent/wire", "internal/failpoint", "record", "internal/escape"},
	drivers + "kafka":               {"internal/agent/logcause", "internal/release", "internal/agent/needs", "internal/agent", "internal/agent/reason", "internal/agent/driver", "internal/agent/machine", "agent/wire", "record", "internal/escape"},
	drivers + "mysql":               {"internal/agent/logcause", "internal/failpoint", "internal/spelling", "internal/agent/handover", "internal/atomicfile", "internal/release", "internal/agent/needs", "internal/agent", "internal/agent/reason", "internal/agent/driver", "internal/agent/machine", "agent/wire", "internal/retry", "record"},
	drivers + "opensearch":          {"internal/agent/logcause", "internal/release", "internal/agent/needs", drivers + "flatyaml", "internal/agent", "internal/agent/reason", "internal/agent/driver", "internal/agent/machine", "agent/wire", "internal/duration", "internal/failpoint", "record"},
	drivers + "patroni":             {"internal/agent/logcause", "internal/release", "internal/agent/needs", drivers + "flatyaml", "internal/agent", "internal/agent/reason", "internal/agent/driver", drivers + "pg", "internal/agent/machine", "agent/wire", "internal/config", "internal/failpoint", "record"},
	drivers + "pg":                  {"internal/release", "internal/agent/needs", "internal/agent", "internal/agent/reason", "internal/agent/driver", "internal/agent/machine", "agent/wire", "internal/retry", "record"},
	drivers + "postgresql":          {"internal/agent/logcause", "internal/agent/handover", "internal/retry", "internal/agent/needs", "internal/agent", "internal/agent/reason", "internal/agent/driver", drivers + "pg", "internal/agent/machine", "agent/wire", "record"},
	drivers + "recorded":            {"internal/agent", "internal/agent/reason", "internal/agent/driver", "agent/wire", "record"},
	drivers + "redis":               {"internal/agent/logcause", "internal/release", "internal/agent/needs", "internal/agent", "internal/agent/reason", "internal/agent/driver", drivers + "redis/conf", "internal/agent/machine", "agent/wire", "internal/atomicfile", "internal/failpoint", "record"},
	drivers + "redis/conf":          {"internal/agent/machine"},
	drivers + "statustest":          {"internal/agent/driver", "agent/wire", "tests/wait"},
	drivers + "flatyaml":            {},
	drivers + "mongodb":             {"internal/agent/logcause", "internal/agent/machine", "internal/release", "internal/agent", "internal/agent/reason", "internal/agent/driver", "internal/agent/needs", drivers + "flatyaml", "agent/wire", "internal/failpoint", "internal/retry", "record"},
	"internal/agent/needs":          {"internal/agent/machine", supervisor, "internal/spelling"},
	supervisor:                      {},
	supervisor + "/command":         {supervisor, "internal/agent/process"},
	supervisor + "/unit":            {supervisor, "internal/agent/machine", "internal/agent/reason", "internal/agent/units", "internal/escape"},
	supervisor + "/container":       {supervisor, supervisor + "/unit", "internal/agent/machine", "internal/agent/reason", "internal/agent/units", "internal/config", "internal/escape", "internal/retry", "internal/transport"},
	supervisor + "/host":            {supervisor, supervisor + "/*", "internal/agent/machine", "internal/agent/process", "internal/agent/units", "internal/config"},
	"internal/agent/reason":         {"record"},
	"internal/agent/journal":        {"internal/agent/process", "agent/wire", "internal/failpoint"},
	"internal/agent/mask":           {"agent/wire"},
	"internal/agent/output":         {"internal/agent/mask", "agent/wire", "internal/jsonkeys", "internal/retry"},
	"internal/agent/process":        {"internal/agent/machine", "internal/retry"},
	"internal/agent/logcause":       {},
	"internal/agent/machine":        {"record"},
	"internal/agent/units":          {"internal/retry"},
	"internal/agent/watched":        {"internal/agent/machine", "internal/atomicfile"},
	"agent/wire":                    {},
	"agent/client":                  {"agent/wire", "internal/failpoint", "internal/jsonkeys", "internal/transport", "record"},
	"controller/reservation":        {"record"},
	"controller/policy/ledger":      {"playbook", "record"},
	"controller/policy/choose":      {"internal/release", "internal/outage", "controller/policy/ledger", "controller/reservation", "internal/calendar", "playbook", "record"},
	"controller/preview":            {"internal/release", "controller/policy", "controller/policy/choose", "controller/policy/ledger", "controller/reservation", "internal/calendar", "playbook", "record"},
	"controller/agenda":             {"controller/campaign", "controller/policy/choose", "internal/calendar", "playbook", "record", "internal/text"},
	"controller/campaign":           {"internal/command", "controller/policy", "controller/policy/choose", "controller/policy/ledger", "playbook", "record"},
	"controller/policy":             {"internal/outage", "internal/command", "controller/policy/choose", "controller/policy/ledger", "controller/reservation", "playbook", "record"},
	"controller/run":                {"controller/reservation", "internal/outage", "internal/condition", "agent/wire", "controller/campaign", "controller/policy", "controller/policy/choose", "controller/cluster", "internal/failpoint", "internal/jsonkeys", "internal/retry", "playbook", "record", "store"},
	"controller/notify":             {"internal/retry", "internal/transport", "internal/yamltree", "record", "store", "internal/text", "internal/textfile"},
	"controller/cluster":            {"internal/version", "internal/outage", "agent/wire", "controller/reservation", "internal/retry", "membership", "record", "store"},

	"controller":                        {"access", "agent/wire", "controller/cluster", "controller/internal/*", "controller/notify", "controller/policy", "controller/run", "membership", "record", "store"},
	"controller/internal/children":      {"access", "controller/campaign", "controller/internal/runners", "controller/internal/start", "controller/policy", "controller/run", "record", "store"},
	"controller/internal/announce":      {"controller/notify", "internal/condition", "internal/outage", "record", "internal/text"},
	"controller/internal/keeper":        {"controller/cluster", "controller/internal/announce", "controller/internal/history", "controller/notify", "internal/condition", "internal/outage", "internal/retry", "record", "store"},
	"controller/internal/forwarder":     {"agent/wire", "internal/retry", "record"},
	"controller/internal/exec":          {"agent/wire", "controller/internal/start", "record", "store"},
	"controller/internal/holds":         {"controller/cluster", "controller/internal/rules", "controller/internal/runners", "controller/internal/start", "controller/policy", "controller/policy/choose", "internal/retry", "playbook", "record", "store"},
	"controller/internal/restartimpact": {"internal/release", "record"},
	"controller/internal/compare":       {"controller/internal/restartimpact", "record"},
	"controller/internal/history":       {"internal/outage", "internal/condition", "internal/retry", "record", "store"},
	"controller/internal/planner":       {"internal/release", "agent/wire", "controller/internal/restartimpact", "controller/campaign", "controller/internal/runners", "controller/internal/start", "controller/policy/choose", "controller/preview", "internal/condition", "internal/verdict", "playbook", "record", "store"},
	"controller/internal/rules":         {"controller/policy/choose", "playbook", "record"},
	"controller/internal/runners":       {"internal/outage", "internal/condition", "controller/campaign", "controller/internal/rules", "controller/policy", "controller/run", "internal/failpoint", "internal/retry", "playbook", "record", "store"},
	"controller/internal/scheduler":     {"controller/cluster", "controller/internal/start", "controller/notify", "internal/calendar", "internal/retry", "playbook", "record", "store"},
	"controller/internal/start":         {"access", "controller/reservation", "internal/calendar", "controller/preview", "internal/verdict", "internal/release", "agent/wire", "controller/internal/restartimpact", "controller/campaign", "controller/cluster", "controller/internal/rules", "controller/internal/runners", "controller/policy", "controller/policy/choose", "controller/run", "internal/cmdline", "internal/command", "internal/spelling", "playbook", "record", "store"},

	"internal/api":          {"internal/version", "access", "agent/wire", "internal/api/auth", "internal/api/checkup", "internal/api/jsonbody", "internal/api/limit", "internal/api/problem", "internal/api/recap", "internal/api/stream", "internal/api/upload", "internal/api/view", "internal/api/live", "election", "internal/ca", "internal/calendar", "internal/command", "internal/duration", "internal/failpoint", "internal/manual", "internal/openid", "internal/schema", "internal/transport", "membership", "controller/agenda", "playbook", "internal/builtin", "record", "store", "internal/text", "internal/web"},
	"internal/api/auth":     {"access", "internal/api/problem", "internal/ca", "internal/openid", "internal/transport", "record", "store"},
	"internal/api/checkup":  {"internal/condition", "internal/release", "internal/api/auth", "internal/api/view", "internal/transport", "playbook", "record", "store", "internal/text"},
	"internal/api/jsonbody": {"internal/api/problem", "internal/jsonkeys", "record", "internal/text"},
	"internal/api/limit":    {},
	"internal/api/problem":  {"internal/transport", "record", "store", "internal/text"},
	"internal/api/recap":    {"internal/condition", "internal/api/auth", "internal/api/limit", "record", "store", "internal/text"},
	"internal/api/stream":   {"access", "agent/wire", "internal/api/auth", "internal/api/limit", "internal/api/problem", "internal/api/view", "internal/api/live", "election", "internal/retry", "playbook", "record", "store", "internal/text"},
	"internal/api/upload":   {"access", "internal/api/auth", "internal/api/limit", "internal/api/problem", "internal/api/view", "controller/agenda", "internal/spelling", "playbook", "record", "store", "internal/text"},
	"internal/api/view":     {"internal/release", "internal/text", "internal/outage", "internal/condition", "election", "access", "internal/api/auth", "internal/api/limit", "internal/api/problem", "controller/agenda", "controller/policy/choose", "playbook", "record", "store"},
	"internal/api/live":     {"record", "store"},
	"api/client":            {"internal/version", "access", "internal/retry", "internal/transport", "record"},
	"internal/outage":       {"record"},
	"internal/condition":    {"internal/release", "internal/outage", "record"},
	"internal/release":      {"internal", "record"},
	"internal/verdict":      {"record"},
	"internal/command":      {"record"},
	"internal/calendar":     {"internal/duration"},
	"internal/charset":      {},
	"internal":              {}, // the embedded files of the drivers
	"internal/textfile":     {"internal/charset"},
	"internal/escape":       {},
	"internal/duration":     {},
	"cmd/internal/flags":    {"internal/duration"},
	"internal/atomicfile":   {},
	"internal/ca":           {"internal/atomicfile", "internal/textfile"},
	"cmd/internal/contexts": {"internal/atomicfile", "internal/textfile"},
	"cmd/internal/holder":   {"api/client", "internal/retry", "record", "internal/escape"},
	"cmd/internal/setup":    {"internal/atomicfile", "internal/ca", "internal/config", "internal/escape"},
	"internal/cmdline":      {},
	"internal/config":       {"internal/cmdline", "internal/expr", "internal/keys", "internal/transport", "internal/yamltree", "record", "internal/escape", "internal/textfile"},
	"internal/keys":         {"internal/duration", "internal/yamltree"},
	"internal/schema":       {"internal/config", "internal/keys"},
	"internal/yamltree":     {"internal/duration", "internal/spelling", "record", "internal/charset"},
	"internal/etcd":         {"internal/failpoint", "internal/retry"},
	"internal/failpoint":    {},
	"internal/imports":      {},
	"internal/freeport":     {},
	"internal/installation": {"internal/freeport", "internal/retry", "internal/transport"},
	"internal/jsonkeys":     {},
	"internal/manpages":     {},
	"internal/openid":       {},
	"internal/retry":        {},
	"internal/spelling":     {},
	"internal/systemd":      {"internal/transport"},
	"internal/tracing":      {"record"},
	"internal/manual":       {},
	"internal/transport":    {"internal/ca", "internal/failpoint", "internal/textfile"},
	"internal/version":      {},
	"cmd/internal/node":     {"internal/version", "internal/agent", "agent/client", "agent/wire", "internal/failpoint", "internal/retry", "internal/transport", "internal/agent/tunnel", "membership", "record"},
	"internal/agent/tunnel": {"agent/wire", "election", "internal/atomicfile", "internal/failpoint", "internal/retry", "internal/transport", "membership"},
	"cmd":                   everything,
	"examples":              everything,
	"docs":                  everything,

	ctl + "complete":   {"api/client", "cmd/internal/contexts", ctl + "layout", ctl + "lookup", ctl + "render", ctl + "settings", "internal/escape", "record"},
	ctl + "connection": {"api/client", ctl + "console", ctl + "exit", ctl + "settings", "internal/transport", "internal/version"},
	ctl + "console":    {ctl + "exit", ctl + "layout", ctl + "render", "internal/escape", "record"},
	ctl + "exit":       {ctl + "render", "record"},
	ctl + "files":      {"api/client", ctl + "console", ctl + "exit", ctl + "layout", ctl + "usage", "internal/escape", "internal/spelling", "internal/yamltree", "playbook", "record", "internal/text", "internal/textfile"},
	ctl + "inventory":  {"record"},
	ctl + "layout":     {"internal/escape", "internal/yamltree"},
	ctl + "lookup":     {"api/client", ctl + "connection", ctl + "exit", ctl + "layout", ctl + "render", ctl + "usage", "internal/escape", "record", "internal/text"},
	ctl + "render":     {ctl + "layout", "internal/command", "internal/yamltree", "record", "internal/text", "internal/escape"},
	ctl + "settings":   {"cmd/internal/contexts", ctl + "usage", "internal/escape"},
	ctl + "usage":      {ctl + "exit", ctl + "layout", ctl + "render", "internal/calendar", "internal/duration", "internal/schema", "internal/spelling", "internal/yamltree", "record", "internal/escape"},
	ctl + "watch":      {"api/client", ctl + "connection", ctl + "console", ctl + "exit", ctl + "layout", ctl + "render", "internal/escape", "record", "internal/text"},

	"internal/web": {},

	"tests/storetest":           {"record", "store", "tests/wait"},
	"tests/apitest":             {"internal/api", "election", "internal/transport", "playbook", "record", "store", "tests/porttest", "tests/storetest"}, // used by the tests of API clients
	"tests/openapi":             {"internal/api", "tests/apitest"},
	"tests/testenv":             {"api/client", "internal/transport", "record", "tests/robustness/cluster", "tests/wait"},
	"tests/example":             {"api/client", "record", "tests/testenv", "tests/wait"},
	"tests/drivertest":          {"internal/failpoint", "internal/transport", "internal/builtin", "record", "tests/figures", "tests/robustness/cluster", "tests/testenv", "tests/transporttest", "tests/wait"},
	"tests/wait":                {},
	"tests/porttest":            {"internal/freeport"},
	"tests/programs":            {"tests/robustness/cluster"},
	"tests/lanes":               {},
	"tests/etcdtest":            {},
	"tests/transporttest":       {"internal/transport"},
	"tests/keystest":            {"internal/keys"},
	"tests/figures":             {},
	"tests/golden":              {},
	"tests/stored":              {},
	"tests/generated":           {},
	"tests/robustness":          everything,
	"tests/robustness/cluster":  {"internal/freeport", "internal/installation"},
	"tests/robustness/traffic":  {"access", "api/client", "internal/retry", "internal/transport", "record", "tests/robustness/cluster", "tests/robustness/harm", "tests/robustness/validate"},
	"tests/robustness/faults":   {"internal/failpoint", "internal/retry", "tests/robustness/cluster", "tests/robustness/harm"},
	"tests/robustness/harm":     {},                        // the model must be independent of the product
	"tests/robustness/validate": {"tests/robustness/harm"}, // the checker must share no code with the product
	"tests/walkthrough":         {},
	"tests/packages":            {"tests/testenv", "tests/walkthrough"},
	"tests/clients":             {"tests/testenv"},
	"tests/systemd":             {"tests/testenv"},
}

var everything = []string{"*"}

// only is the allowlist for third-party imports. It maps an import path prefix to the packages of this module that may use it.
var only = map[string][]string{
	"go.etcd.io/etcd/client/":               {"election", "membership", "internal/etcd", "cmd/internal", "tests/etcdtest", drivers + "etcd"},
	"go.etcd.io/etcd/server/":               {"internal/etcd", "tests/robustness"},
	"go.mongodb.org/mongo-driver/":          {"store/mongo", "cmd/internal/replicaset", "tests/robustness", drivers + "mongodb"},
	"modernc.org/sqlite":                    {"store/sqlite"},
	"cel.dev/":                              {"internal/expr"},
	"github.com/robfig/cron":                {"internal/calendar"},
	"github.com/coreos/go-oidc":             {"internal/openid"},
	"github.com/santhosh-tekuri/jsonschema": {"internal/schema"},
	"github.com/spf13/viper":                {"internal/config", ctl + "settings"},
	"go.etcd.io/bbolt":                      {"internal/agent/journal"},
	"github.com/danielgtaylor/huma":         {"internal/api"},
	"github.com/klauspost/compress":         {"internal/api"},
	"github.com/coreos/go-systemd/":         {"internal/systemd", "internal/agent/units", "internal/agent/machine"},
	"github.com/moby/":                      {supervisor + "/container"},
	"github.com/opencontainers/":            {supervisor + "/container"},
	"oras.land/":                            {supervisor + "/container"},
	"mvdan.cc/sh/":                          {supervisor + "/container"},
	"github.com/redis/go-redis":             {drivers + "redis"},
	"github.com/jackc/pgx":                  {drivers + "pg"},
	"github.com/go-sql-driver/mysql":        {drivers + "mysql"},
	"github.com/twmb/franz-go":              {drivers + "kafka"},
	"gopkg.in/yaml.v3":                      {drivers + "flatyaml", supervisor + "/container", "cmd/repliagent/internal/join", "cmd/internal/contexts", "cmd/internal/provision", "internal/release", "internal/yamltree", "tests/drivertest", "tests/lanes", ctl + "layout"},
	"github.com/spf13/cobra":                {"cmd", "internal/manpages", "tests/generated"},
	"golang.org/x/text/":                    {"internal/charset"},
	"github.com/yuin/goldmark":              {"internal/manual"},
}

type pkg struct {
	ImportPath     string
	Imports        []string
	TestImports    []string
	XTestImports   []string
	Standard       bool
	GoFiles        []string
	IgnoredGoFiles []string
	Dir            string
}

// listings caches the results of list(), keyed by pattern. It needs no lock, because the tests do not run in parallel.
var listings = map[string][]pkg{}

func list(t *testing.T, patterns ...string) []pkg {
	t.Helper()
	key := strings.Join(patterns, " ")
	if listings[key] == nil {
		listings[key] = goList(t, patterns)
	}
	return slices.Clone(listings[key])
}

func goList(t *testing.T, patterns []string) []pkg {
	t.Helper()
	command := exec.Command("go", append([]string{"list", "-json=ImportPath,Imports,TestImports,XTestImports,Standard,GoFiles,IgnoredGoFiles,Dir"}, patterns...)...)
	command.Dir = "../.."
	out, err := command.Output()
	if err != nil {
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Fatalf("go list: %s", failed.Stderr)
		}
		t.Fatal(err)
	}
	var pkgs []pkg
	decoder := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p pkg
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

// under reports whether a path equals one of the given folders, or is inside one.
func under(path string, places []string) bool {
	return slices.ContainsFunc(places, func(place string) bool {
		return place == "*" || path == place || strings.HasPrefix(path, strings.TrimSuffix(place, "/")+"/")
	})
}

// rule returns the allowed imports of a package, from its own entry or from its nearest parent's entry.
func rule(path string) ([]string, bool) {
	for {
		if may, ok := allowed[path]; ok {
			return may, true
		}
		cut := strings.LastIndexByte(path, '/')
		if cut < 0 {
			return nil, false
		}
		path = path[:cut]
	}
}

func TestPackagesImportOnlyWhatTheirRuleAllows(t *testing.T) {
	for _, p := range list(t, "./...") {
		path := strings.TrimPrefix(p.ImportPath, module)
		may, known := rule(path)
		if !known {
			t.Errorf("%s has no rule: add one to allowed", path)
			continue
		}
		for _, imported := range p.Imports {
			if ours, ok := strings.CutPrefix(imported, module); ok {
				if !slices.Contains(may, ours) && !slices.Contains(may, "*") && !slices.Contains(may, filepath.Dir(ours)+"/*") && !sameRule(path, ours) {
					t.Errorf("%s imports %s: only %v are allowed", path, ours, may)
				}
				continue
			}
			if path == "agent/wire" && strings.Contains(imported, ".") {
				t.Errorf("agent/wire imports %s: only the standard library is allowed", imported)
			}
			for prefix, places := range only {
				if strings.HasPrefix(imported, prefix) && !under(path, places) {
					t.Errorf("%s imports %s: only %v may", path, imported, places)
				}
			}
		}
	}
}

// sameRule reports whether package a is below b, and has no entry of its own. An example is internal/etcd/embedded below
// internal/etcd.
func sameRule(a, b string) bool {
	return under(a, []string{b}) && allowed[a] == nil
}

// The driver service stands for any product, so the agent may know that one.
func TestOnlyTheListOfDriversImportsADriver(t *testing.T) {
	files, _ := filepath.Glob("../agent/datastore/*.go")
	product := regexp.MustCompile(`"` + module + drivers + `(\w+)"`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range product.FindAllSubmatch(text, -1) {
			if name := filepath.Base(file); name != "drivers.go" && !strings.HasSuffix(name, "_test.go") && string(found[1]) != "service" {
				t.Errorf("%s imports the driver %s: add what it needs to driver.Kind", file, found[1])
			}
		}
	}
}

// TestOnlyProgramsAndTheirTestsLinkTheServerOfEtcd keeps libraries small, and most tests fast to build.
func TestOnlyProgramsAndTheirTestsLinkTheServerOfEtcd(t *testing.T) {
	may := []string{"election", "membership", "internal/etcd", "cmd", "tests/etcdtest", "tests/robustness"}
	for _, p := range list(t, "./...") {
		path := strings.TrimPrefix(p.ImportPath, module)
		for _, imported := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			if (strings.HasPrefix(imported, "go.etcd.io/etcd/server/") || strings.HasPrefix(imported, "go.etcd.io/etcd/tests/")) && !under(path, may) {
				t.Errorf("%s imports %s: only %v may", path, imported, may)
			}
		}
	}
}

// floors lists the layers and their folders, highest first. A package belongs to the first layer that has one of its parent folders.
// ARCHITECTURE.md has the diagram.
var floors = [][]string{{"cmd"}, {"internal/api", "api"}, {"internal/web"}, {"controller"}, {"internal/text"}, {"playbook", "internal/builtin"}, {"store"},
	{"internal/agent", "agent"}, {"election"}, {"membership"}, {"access"}, {"internal"}, {"record"}}

func TestNoImportRunsUpward(t *testing.T) {
	floor := func(path string) int {
		return slices.IndexFunc(floors, func(folders []string) bool { return under(strings.TrimPrefix(path, module), folders) })
	}
	for _, p := range list(t, "./...") {
		for _, imported := range p.Imports {
			if strings.HasPrefix(imported, module) && floor(imported) >= 0 && floor(imported) < floor(p.ImportPath) {
				t.Errorf("%s imports %s, which stands above it", p.ImportPath, imported)
			}
		}
	}
}

func TestOnlyThePackagesOfTheManualArePublic(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/go.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list(t, "./...") {
		path := strings.TrimPrefix(p.ImportPath, module)
		switch {
		case len(p.GoFiles) == 0, slices.Contains(strings.Split(path, "/"), "internal"):
		case under(path, []string{"cmd", "controller", "store", "tests"}): // the layout fixes these folders
		case p.ImportPath+"/" == module: // only a package at the top can embed the documents
		case !regexp.MustCompile("(?m)^\\|[^|]*`" + path + "`").Match(manual):
			t.Errorf("other programs can import %s: move it under an internal folder, or list it in docs/reference/go.md", path)
		}
	}
}

func TestWhatOnlyTestsUseStandsUnderTests(t *testing.T) {
	const statustest, recorded = drivers + "statustest", drivers + "recorded" // they stand beside the drivers, which nothing under tests/ may import
	for _, p := range list(t, "./...") {
		path := strings.TrimPrefix(p.ImportPath, module)
		for _, imported := range p.Imports {
			forTests := imported == "testing" || imported == module+"cmd/cmdtest" || imported == module+statustest || imported == module+recorded ||
				strings.HasPrefix(imported, module+"tests/")
			if forTests && !under(path, []string{"tests", statustest, recorded}) {
				t.Errorf("%s imports %s outside its tests", path, imported)
			}
		}
	}
}

func TestReplictlLinksNoPartOfAServer(t *testing.T) {
	command := exec.Command("go", "list", "-deps", "./cmd/replictl")
	command.Dir = "../.."
	out, err := command.Output()
	if err != nil {
		t.Fatal(err)
	}
	for path := range strings.Lines(string(out)) {
		for _, part := range []string{"mongo-driver", "modernc.org/sqlite", "go.etcd.io", "huma", "jsonschema"} {
			if strings.Contains(path, part) {
				t.Errorf("cmd/replictl links %s", path)
			}
		}
	}
}

func TestWhatRendersForATerminalKnowsNeitherFlagsNorAClient(t *testing.T) {
	for _, p := range list(t, "-deps", "./"+ctl+"render") {
		if under(p.ImportPath, []string{"github.com/spf13", module + "api", module + "internal/api"}) {
			t.Errorf("%srender links %s", ctl, p.ImportPath)
		}
	}
}

// Without the build tag, package failpoint must not import anything that would let it inject a fault.
func TestFailpointsDoNothingWithoutTheirTag(t *testing.T) {
	for _, p := range list(t, "./internal/failpoint") {
		if !slices.Equal(p.Imports, []string{"context", "net", "time"}) {
			t.Errorf("%s imports %v without the tag failpoints: only context, net and time, for the types of Dial and Wall, are allowed", p.ImportPath, p.Imports)
		}
	}
}
