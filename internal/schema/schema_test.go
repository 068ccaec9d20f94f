package schema_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/schema"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/keystest"
)

// parsers parse a document of each kind.
var parsers = map[string]func(t tester, document []byte) error{
	"playbook": parse, "schedule": parse, "freeze": parse, "cluster": parse, "campaign": parse,
	"replicore": func(t tester, document []byte) error {
		_, err := config.LoadCore(written(t, document), nil)
		return err
	},
	"repliagent": func(t tester, document []byte) error {
		_, err := config.LoadAgent(written(t, document), nil)
		return err
	},
}

// tester is what *testing.T and *rapid.T have in common.
type tester interface {
	Fatal(...any)
	Cleanup(func())
}

func parse(_ tester, document []byte) error {
	_, err := playbook.ParseDocuments("x.yaml", document)
	return err
}

func written(t tester, document []byte) string {
	dir, err := os.MkdirTemp("", "schema")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	file := filepath.Join(dir, "x.yaml")
	if err := os.WriteFile(file, document, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// beyond matches the problems that a JSON Schema cannot detect. They concern expressions, relations between values, or the meaning
// of a value.
var beyond = regexp.MustCompile(strings.Join([]string{
	`but the expression returns`, `expression is (empty|longer)`, `there is no `,
	`is a reserved word`, `at least two stages`, `must be the stage that follows`, `has (an approval|a confirmation), but`,
	`no effect without a timeout`, `must be shorter than the timeout`, `must be at least the backoff`, `requires a health check`, `requires rollback steps`,
	`cannot have a default`, `and cannot have`, `nothing holds a stage`, `default: must be`, `cannot contain an expression`, `must be between \S+[a-z]\S* and`, // durations
	`\b(choices(\[\d+\])?|pattern|min|max): (must|is) `, `default: must (have|match)`, // the rules of a param depend on its type
	`is not a valid (address|URL|id|name|prefix|host name)`, `is not a host name`, `(etcd\.endpoints|store\.url|node\.id|node\.cluster|store\.database|data_dir|api\.advertise)\b.* is missing`,
	`can be reached from other machines`, `nobody can reach`, `no other machine can reach`, `a user name`, `are mixed`, `is not the URL of`,
	`is not a valid (issuer|etcd|replicore) URL`, `is not a valid (action|secret|reading|header) name`, `may contain at most \d+ readings`, `absolute path`,
	`is set, but etcd`, `read etcd.password_file`, `etcd.password_file is missing`, `must be whole seconds`, `must be at least \d+(m|h)`, `must be greater than`, `must not be (shorter|negative|more than)`,
	`is not a valid time`, `never matches`, `time_zone: `, `cron: `, `cannot be given together`, `must be later than from`, `is not a valid cluster`,
	`name 1 to \d+ patterns`, `tokens issued for other services`, `claims: is empty`, `logging in requires TLS`, `auth\.oidc\.(issuer|client_id) is missing`,
	`has no command`, `: (name|data_dir) is missing`, `needs exactly one of the keys file, env and credential`, `is not a valid credential name`,
	`must be exclusive with maintenance`, `must both have pick`, `remove groups\.at_once`, `has no meaning in maintenance`, `in maintenance, be an expression`,
	`this step only waits`, `param \w+ (allows|must have the type|may be left out|has no bounds)`, `may be over before this step begins`,
	`needs either choices or pattern`, `is not in the command`, `which is not declared`, `has the choice`, `\$\{args\.\w+\} cannot be`, `declares args`,
	`has a pattern of more than \d+ bytes`, // JSON Schema counts characters, not bytes
	`a binding must name exactly one`, `is not a valid pattern`,
	`api\.listen: (is )?none`, `only an agent can use`, `would run commands for whoever`, `needs TLS; set`, `but the tls section is set`,
	`another hook is already named`, `is not an event type`, `is not a network`, `not by \S+$`, `is not used for (Slack|Alertmanager)`, `secret_file: is missing`,
	`matchers: (applies only|must have)`, `min_rank: applies only`, `only ends an? (outage|finding)`,
	`is not a valid label name`, `is not a regular expression`, `does not apply to an Alertmanager hook`,
	`renamed_commands: (each key|names|has no new name)`,
	`datastore\.allow: `, `is not a valid (systemd unit|package) name`, `reports the facts itself`, `"elected" is allowed only`, `contradicts replace`, `needs an address such as`,
	`datastore\.hand_over: (has no effect|needs|must say)`, `the section datastore\.hand_over is missing`, `contradicts leave and arrive`, `may list only hand_over`,
	`is not a valid address; write HOST:PORT`, `hand_over\.accept: may contain only`,
	`a Compose service needs all`, `the unit that runs datastore\.sentinel`,
	`actions_dir: open `, `any public certificate would be accepted`, `an entry in the secrets section`, `is not a valid variable name`,
	`health: has no status`, `needs exactly one of the keys url, command and file`, `conflicting credentials`, `remove it if there is no minimum`,
	`health\.(status|unsafe_to_stop|role|shards|min_healthy_copies|start_id|store_id|store_version|attributes\.\S*): .*(unknown|syntax error|expression|has no field|cannot be applied)`,
	`tls\.\w+ is missing`, `no certificate is`, `only one of cert_file and key_file`, `is set, but not used`, `does not begin with https`,
}, "|"))

// TestTheParserAndTheSchemaAgreeOnRandomDocuments mutates valid documents at random. The schema must accept everything that the
// parser accepts. The parser may be stricter only in ways that a schema cannot express.
func TestTheParserAndTheSchemaAgreeOnRandomDocuments(t *testing.T) {
	for _, kind := range schema.Kinds {
		t.Run(kind, func(t *testing.T) {
			compiled := compile(t, kind)
			samples := samplesOf(t, kind)
			if unused := keystest.Unused(schema.Table(kind, playbook.Keys), samples...); len(unused) > 0 {
				t.Fatalf("testdata/%s.yaml does not use %v", kind, unused)
			}
			var accepted, refused, further int
			one := func(t *rapid.T) {
				document := rapid.SampledFrom(samples).Draw(t, "sample")
				for range rapid.IntRange(0, 3).Draw(t, "changes") {
					if rapid.Bool().Draw(t, "anywhere") {
						document = changedAnywhere(t, document)
					} else {
						document = changed(t, schema.Table(kind, playbook.Keys), document)
					}
				}
				text, err := json.Marshal(document)
				if err != nil {
					t.Fatal(err)
				}
				parsed := parsers[kind](t, text)
				instance, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
				if err != nil {
					t.Fatal(err)
				}
				invalid := compiled.Validate(instance)
				switch {
				case parsed == nil && invalid != nil:
					t.Fatalf("the parser accepts, and the schema does not: %v\n%s", invalid, text)
				case parsed == nil:
					accepted++
				case invalid != nil:
					refused++
				default:
					further++
					for problem := range strings.Lines(messages(parsed)) {
						if !beyond.MatchString(problem) {
							t.Fatalf("the schema accepts, and the parser does not: %s\n%s", problem, text)
						}
					}
				}
			}
			rapid.Check(t, func(t *rapid.T) {
				for range 10 {
					one(t)
				}
			})
			if accepted == 0 || refused == 0 {
				t.Errorf("both accept %d documents, both refuse %d: nothing was compared", accepted, refused)
			}
			t.Logf("both accept %d documents, both refuse %d, only the parser refuses %d", accepted, refused, further)
		})
	}
}

// Templating tools often write "" for a key that has no value.
func TestTheSchemaAcceptsEveryEmptyStringThatTheParserAccepts(t *testing.T) {
	for _, kind := range []string{"replicore", "repliagent"} {
		compiled := compile(t, kind)
		for _, document := range samplesOf(t, kind) {
			emptyEachString(document, func() {
				text, err := json.Marshal(document)
				if err != nil {
					t.Fatal(err)
				}
				if invalid := compiled.Validate(document); invalid != nil && parsers[kind](t, text) == nil {
					t.Errorf("want the schema to accept what the parser accepts; got %v", invalid)
				}
			})
		}
	}
}

// emptyEachString sets each string in a document's mappings to "" in turn, and calls check() each time.
func emptyEachString(document any, check func()) {
	switch document := document.(type) {
	case []any:
		for _, item := range document {
			emptyEachString(item, check)
		}
	case map[string]any:
		for key, value := range document {
			if _, isString := value.(string); isString {
				document[key] = ""
				check()
				document[key] = value
			}
			emptyEachString(value, check)
		}
	}
}

// beyondCodes lists the codes of problems that a schema can never detect.
var beyondCodes = []string{"bad_expression", "unknown_param", "duplicate"}

// messages returns the messages of an error's problems, except problems with a code in beyondCodes.
func messages(err error) string {
	var lines []string
	if problems, ok := errors.AsType[record.Problems](err); ok {
		for _, p := range problems {
			if !slices.Contains(beyondCodes, p.Code) {
				lines = append(lines, p.String())
			}
		}
		return strings.Join(lines, "\n")
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, one := range joined.Unwrap() {
			lines = append(lines, one.Error())
		}
		return strings.Join(lines, "\n")
	}
	return err.Error()
}

func compile(t *testing.T, kind string) *jsonschema.Schema {
	t.Helper()
	compiler := jsonschema.NewCompiler()
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(schema.JSON(kind, playbook.Keys)))
	if err != nil {
		t.Fatal(err)
	}
	if err := compiler.AddResource(kind+".json", document); err != nil {
		t.Fatal(err)
	}
	compiled, err := compiler.Compile(kind + ".json")
	if err != nil {
		t.Fatal(err)
	}
	return compiled
}

// samplesOf are valid documents that use all keys.
func samplesOf(t *testing.T, kind string) []any {
	t.Helper()
	text, err := os.ReadFile("testdata/" + kind + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	reader, roots := yamltree.Parse(kind, text, 1<<20)
	if problems := reader.Problems(); len(problems) > 0 {
		t.Fatal(problems)
	}
	var samples []any
	for _, root := range roots {
		samples = append(samples, root.Decode())
	}
	return samples
}

// others lists the replacement values for mutations.
var others = []any{nil, true, false, int64(0), int64(1), int64(-1), int64(101), int64(2_000_000), 1.5, "", " ", "a", "A b", "true", "node.id", "x == ", "none", "required", "shared", "pause", "rollback",
	"restart", "reboot", "restart now", "Reboot", int64(2), int64(3),
	"25%", "0%", "101%", "2", "30s", "0s", "30", "800h", "health", "http://etcd-1:2379", "127.0.0.1:1", "debug", "2026-12-01T00:00:00Z", strings.Repeat("x", 5000),
	[]any{}, []any{int64(1)}, []any{"a"}, []any{[]any{"a", "b"}}, map[string]any{}, map[string]any{"a": "true"}, map[string]any{"": "b"}, map[string]any{"A": int64(1)}}

// changed returns the document with one random mutation: a replaced value, a removed key or an added key.
func changed(t *rapid.T, table *keys.Mapping, value any) any {
	other := rapid.SampledFrom(append(slices.Clone(others), value))
	if alike := slices.DeleteFunc(slices.Clone(others), func(o any) bool { return reflect.TypeOf(o) != reflect.TypeOf(value) }); len(alike) > 0 && rapid.Bool().Draw(t, "alike") {
		other = rapid.SampledFrom(alike)
	}
	switch value := value.(type) {
	case map[string]any:
		names := slices.Sorted(maps.Keys(value))
		changedMap := maps.Clone(value)
		switch what := rapid.IntRange(0, 19).Draw(t, "what"); {
		case what == 0:
			return other.Draw(t, "other")
		case what == 1 && len(names) > 0:
			delete(changedMap, rapid.SampledFrom(names).Draw(t, "key"))
		case what == 2:
			changedMap[rapid.SampledFrom(namesOf(table)).Draw(t, "key")] = other.Draw(t, "other")
		case len(names) > 0:
			name := rapid.SampledFrom(names).Draw(t, "key")
			changedMap[name] = changed(t, table, value[name])
		}
		return changedMap
	case []any:
		changedList := slices.Clone(value)
		switch what := rapid.IntRange(0, 9).Draw(t, "what"); {
		case what == 0 || len(value) == 0:
			return other.Draw(t, "other")
		case what == 1:
			changedList = append(changedList, value[0])
		default:
			i := rapid.IntRange(0, len(value)-1).Draw(t, "item")
			changedList[i] = changed(t, table, value[i])
		}
		return changedList
	}
	return other.Draw(t, "other")
}

// changedAnywhere replaces one value in the document. It chooses uniformly among all values, because most keys are deeply nested.
func changedAnywhere(t *rapid.T, document any) any {
	at := rapid.IntRange(0, places(document)-1).Draw(t, "place")
	return replaced(t, document, &at)
}

// places counts the given value and all values nested in it.
func places(value any) int {
	count := 1
	switch value := value.(type) {
	case map[string]any:
		for _, inner := range value {
			count += places(inner)
		}
	case []any:
		for _, inner := range value {
			count += places(inner)
		}
	}
	return count
}

// replaced decrements *at for each nested value, and replaces the value at which the countdown ends.
func replaced(t *rapid.T, value any, at *int) any {
	*at--
	if *at == -1 {
		if alike := slices.DeleteFunc(slices.Clone(others), func(o any) bool { return reflect.TypeOf(o) != reflect.TypeOf(value) }); len(alike) > 0 && rapid.Bool().Draw(t, "alike") {
			return rapid.SampledFrom(alike).Draw(t, "other")
		}
		return rapid.SampledFrom(others).Draw(t, "other")
	}
	switch value := value.(type) {
	case map[string]any:
		other := map[string]any{}
		for _, name := range slices.Sorted(maps.Keys(value)) {
			other[name] = replaced(t, value[name], at)
		}
		return other
	case []any:
		other := make([]any, len(value))
		for i := range value {
			other[i] = replaced(t, value[i], at)
		}
		return other
	}
	return value
}

// namesOf returns all key names in a table, plus some unknown names.
func namesOf(table *keys.Mapping) []string {
	names := []string{"x-any", "foo", ""}
	for _, path := range keystest.Unused(table) {
		names = append(names, path[strings.LastIndexByte(path, '.')+1:])
	}
	return names
}

func TestEveryKeyHasADescription(t *testing.T) {
	for _, kind := range schema.Kinds {
		for path, about := range abouts(schema.Table(kind, playbook.Keys), "") {
			if !strings.HasSuffix(about, ".") {
				t.Errorf("%s: %s is described as %q: write a sentence", kind, path, about)
			}
		}
	}
}

func abouts(t keys.Type, path string) map[string]string {
	found := map[string]string{}
	switch t := t.(type) {
	case *keys.Mapping:
		for _, k := range t.Keys {
			found[path+"."+k.Name] = k.About
			maps.Copy(found, abouts(k.Type, path+"."+k.Name))
		}
	case keys.List:
		return abouts(t.Of, path)
	case keys.Map:
		return abouts(t.Of, path)
	case keys.OneOf:
		for _, one := range t {
			maps.Copy(found, abouts(one, path))
		}
	}
	return found
}
