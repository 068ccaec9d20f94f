package docs_test

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/generated"
	"github.com/replicante-io/playbooks/tests/keystest"
)

// dataKey matches a key, or a remark in parentheses, in the text after "Data:" in a comment.
var dataKey = regexp.MustCompile(`\((?:[^()]|\([^)]*\))*\)|[a-z_]+`)

// constantTable returns a table with a row for each constant. The "Cure:" and "Data:" parts of comments become separate columns.
func constantTable(t *testing.T, title string, list []constant) string {
	rows := [][]string{{title, "meaning", "what to do", "keys in `data`"}}
	for _, c := range list {
		meaning, data, _ := strings.Cut(c.comment, " Data: ")
		meaning, cure, _ := strings.Cut(meaning, " Cure: ")
		if meaning == "" {
			t.Errorf("the %s %s has no comment", title, c.value)
		}
		rows = append(rows, []string{"`" + c.value + "`", meaning, cure, dataKey.ReplaceAllStringFunc(strings.TrimSuffix(data, "."), func(s string) string {
			if s == "and" || s[0] == '(' {
				return s
			}
			return "`" + s + "`"
		})})
	}
	for _, column := range []int{3, 2} {
		if !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[column] != "" }) {
			for i := range rows {
				rows[i] = slices.Delete(rows[i], column, column+1)
			}
		}
	}
	return generated.Table(rows)
}

func byValue(list []constant) []constant {
	return slices.SortedFunc(slices.Values(list), func(a, b constant) int { return cmp.Compare(a.value, b.value) })
}

func TestGeneratedTablesOfConstants(t *testing.T) {
	for _, p := range []struct {
		page, part, title string
		list              []constant
	}{
		{"states", "runs", "state", declared(t, "../record/run.go", "RunState")},
		{"states", "stages", "state", declared(t, "../record/run.go", "StageState")},
		{"states", "nodes", "state", declared(t, "../record/run_node.go", "NodeState")},
		{"states", "nodes in stages", "state", declared(t, "../record/run_node.go", "NodeStageState")},
		{"states", "actions", "state", declared(t, "../record/run_node.go", "ActionState")},
		{"states", "waits", "reason", byValue(declared(t, "../record/wait.go", "WaitReason"))},
		{"reasons", "kinds", "kind", declared(t, "../record/node_reason.go", "ReasonKind")},
		{"events", "events", "type", byValue(declared(t, "../record/event.go", "EventType"))},
		{"metrics", "reasons", "reason", declared(t, "../cmd/internal/replica/leadership_log.go", "reason")},
		{"commands", "exit codes", "code", declared(t, "../cmd/replictl/internal/exit/exit.go", "")},
	} {
		generated.Part(t, "reference/"+p.page+".md", p.part, constantTable(t, p.title, p.list))
	}
}

func TestGeneratedReasonKeys(t *testing.T) {
	rows := [][]string{{"key", "meaning", "needs a person"}}
	for _, c := range byValue(declared(t, "../record/reason_key.go", "ReasonKey")) {
		if c.comment == "" {
			t.Errorf("the key %s has no comment", c.value)
		}
		person := ""
		if (record.NodeReason{Key: record.ReasonKey(c.value)}).NeedsPerson() {
			person = "yes"
		}
		rows = append(rows, []string{"`" + c.value + "`", c.comment, person})
	}
	generated.Part(t, "reference/reasons.md", "keys", generated.Table(rows))
}

// codes are all codes that users see.
func codes(t *testing.T) []constant {
	return slices.Concat(declared(t, "../record/code*.go", "C"), declared(t, "../internal/api/problem/codes.go", "Code"),
		declared(t, "../record/schedule.go", "CodeSchedule"), declared(t, "../internal/yamltree/*.go", "Code"),
		declared(t, "../internal/expr/*.go", "Code"), declared(t, "../playbook/*.go", "code"))
}

// TestGeneratedCodes generates one section per const block. The first line of the block's comment becomes the heading.
func TestGeneratedCodes(t *testing.T) {
	text := ""
	for rest := codes(t); len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].block == rest[0].block {
			n++
		}
		heading, about, found := strings.Cut(rest[0].block, ".\n")
		if !found || strings.Contains(heading, "\n") {
			t.Errorf("the block of the code %s has no comment that begins with a heading", rest[0].value)
		}
		text += "## " + heading + "\n" + about + "\n" + constantTable(t, "code", byValue(rest[:n])) + "\n"
		rest = rest[n:]
	}
	generated.Part(t, "reference/codes.md", "codes", text)
}

func TestGeneratedMetrics(t *testing.T) {
	rows := [][]string{{"metric", "type", "labels", "meaning"}}
	for _, m := range metrics(t) {
		labels := ""
		if len(m.labels) > 0 {
			labels = "`" + strings.Join(m.labels, "`, `") + "`"
		}
		rows = append(rows, []string{"`" + m.name + "`", m.kind, labels, m.help})
	}
	generated.Part(t, "reference/metrics.md", "metrics", generated.Table(rows))
}

// TestGeneratedConfiguration generates the tables of config keys. A key that both programs share is listed only once.
func TestGeneratedConfiguration(t *testing.T) {
	rows := map[string][][]string{}
	for part, program := range map[string]struct {
		table *keys.Mapping
		add   func(*pflag.FlagSet)
	}{"replicore": {config.CoreKeys(), config.CoreFlags}, "repliagent": {config.AgentKeys(), config.AgentFlags}} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		program.add(flags)
		rows[part] = keyRows(t, "", program.table, flags)
	}
	in := func(part string) func([]string) bool {
		return func(row []string) bool {
			return slices.ContainsFunc(rows[part], func(other []string) bool { return slices.Equal(row, other) })
		}
	}
	for _, row := range rows["replicore"] {
		if in("repliagent")(row) {
			rows["both"] = append(rows["both"], row)
		}
	}
	for part, list := range rows {
		if part != "both" {
			list = slices.DeleteFunc(list, in("both"))
		}
		generated.Part(t, "reference/configuration.md", part, generated.Table(append([][]string{{"key", "default", "meaning"}}, list...)))
	}
}

var statedDefault = regexp.MustCompile(` \(default: (.*)\)\.?$`)

// keyRows returns a table row for each config key that takes a value. A list or map of mappings also gets a row.
func keyRows(t *testing.T, prefix string, table *keys.Mapping, flags *pflag.FlagSet) (rows [][]string) {
	for _, key := range table.Keys {
		path, about, value := prefix+key.Name, statedDefault.ReplaceAllString(key.About, "."), key.About
		if inner, ok := key.Type.(*keys.Mapping); ok && slices.ContainsFunc(inner.Keys, func(k keys.Key) bool { return k.Name == "credential" }) {
			rows = append(rows, []string{"`" + path + "`", "", "Where the agent reads the " + key.Name + " from. Set one of the subkeys `file`, `env` or `credential`."})
			continue
		} else if path == "health.readings.<name>.tls" {
			rows = append(rows, []string{"`" + path + "`", "", "The TLS settings for the request. The subkeys are the same as under `datastore.tls`."})
			continue
		} else if ok {
			rows = append(rows, keyRows(t, path+".", inner, flags)...)
			continue
		}
		if about == "" {
			t.Errorf("the key %s has no usage", path)
		}
		if choices, ok := key.Type.(keys.Choice); ok {
			choices = slices.DeleteFunc(slices.Clone(choices), func(choice string) bool { return choice == "" })
			about = regexp.MustCompile(`(?i)\b(`+strings.Join(choices, "|")+`)\b`).ReplaceAllStringFunc(about, func(choice string) string {
				return "`" + strings.ToLower(choice) + "`"
			})
		}
		if flag := flags.Lookup(strings.NewReplacer(".", "-", "_", "-").Replace(path)); flag != nil {
			value = flag.Usage
		} else if !strings.ContainsAny(path, "[<") && !strings.HasPrefix(path, "datastore.") && !strings.HasPrefix(path, "health.") { // the page says "file only" once for these whole sections
			about += " File only."
		}
		if key.Of == "" {
			rows = append(rows, []string{"`" + path + "`", defaultOf(key, value), generated.Plain(about)})
		}
		if list, ok := key.Type.(keys.List); ok {
			if inner, ok := list.Of.(*keys.Mapping); ok {
				rows = append(rows, keyRows(t, path+"[].", inner, flags)...)
			}
		} else if named, ok := key.Type.(keys.Map); ok {
			if inner, ok := named.Of.(*keys.Mapping); ok {
				rows = append(rows, keyRows(t, path+".<name>.", inner, flags)...)
			}
		}
	}
	return rows
}

// defaultOf extracts a key's default from its usage text. It formats a literal value as code, and a description as plain text.
func defaultOf(key keys.Key, usage string) string {
	m := statedDefault.FindStringSubmatch(usage)
	switch {
	case key.Required != "":
		return "required"
	case key.Type == keys.Type(keys.Bool{}) && m == nil:
		return "`false`"
	case m == nil:
		return ""
	case m[1] == "all" || strings.Contains(m[1], " ") && m[1][0] != '{':
		return m[1]
	}
	return "`" + m[1] + "`"
}

func TestEveryKeyOfTheConfigurationHasAnExample(t *testing.T) {
	examples := map[string][]any{}
	for _, file := range matching(t, "reference/configuration.md", "reference/tls.md", "reference/access.md", "reference/hooks.md") {
		for _, b := range blocks(t, file) {
			_, roots := yamltree.Parse(b.String(), []byte(b.text), 1<<20)
			program := "replicore"
			if strings.HasPrefix(b.text, "node:") {
				program = "repliagent"
			}
			for _, root := range roots {
				examples[program] = append(examples[program], root.Decode())
			}
		}
	}
	for program, table := range map[string]*keys.Mapping{"replicore": config.CoreKeys(), "repliagent": config.AgentKeys()} {
		if missing := keystest.Unused(table, examples[program]...); len(missing) > 0 {
			t.Errorf("the reference has no example of these keys of %s: %s", program, strings.Join(missing, ", "))
		}
	}
}
