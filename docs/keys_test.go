package docs_test

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/tests/generated"
)

// keyPart is a generated part of the reference. It describes one YAML mapping, and any nested mappings without their own part.
type keyPart struct {
	file, name string
	table      *keys.Mapping
	// The test builds a document around each example. The field head goes before the example, and the field rest goes after it.
	// A line in that suffix is dropped if the example sets the same key.
	head   string
	indent int
	rest   []string
}

// keyParts returns all generated parts. If several parts contain the same mapping, only the first describes it.
func keyParts() []keyPart {
	inner := func(m *keys.Mapping, key string) *keys.Mapping { return mappingIn(m.Key(key).Type) }
	var parts []keyPart
	specs := map[string][]string{
		"Playbook": {"stages: [{name: stop_primary, steps: [{name: a, action: a}]}, {name: promote, steps: [{name: a, action: a}]}]"},
		"Schedule": {"playbook: backup", "cluster: orders", `cron: "0 2 * * *"`},
		"Freeze":   {"clusters: [orders]"},
		"Cluster":  {"description: orders"},
		"Campaign": {"stages: [{name: all, run: {playbook: upgrade}}]"},
	}
	for _, kind := range []string{"Playbook", "Schedule", "Freeze", "Cluster", "Campaign"} {
		file, table, spec := "reference/"+strings.ToLower(kind)+".md", playbook.Keys(kind), specs[kind]
		top := []string{"apiVersion: replicante.io/v1", "kind: " + kind, "metadata: {name: example}"}
		parts = append(parts,
			keyPart{file, "top-level keys", table, "", 0, append(top, "spec: {"+strings.Join(spec, ", ")+"}")},
			keyPart{file, "keys of spec", inner(table, "spec"), strings.Join(top, "\n") + "\nspec:\n", 2, spec})
	}
	const stages = "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: example}\nspec:\n  stages:\n" +
		"    - {name: first, steps: [{name: a, action: a}]}\n    -\n"
	stage := inner(inner(playbook.Keys("Playbook"), "spec"), "stages")
	const campaign = "apiVersion: replicante.io/v1\nkind: Campaign\nmetadata: {name: example}\nspec:\n  stages:\n    -\n"
	parts = slices.Insert(parts, 2,
		keyPart{"reference/stage.md", "keys of a stage", stage, stages, 6, []string{"name: example", "steps: [{name: a, action: a}]"}},
		keyPart{"reference/step.md", "keys of a step", inner(stage, "steps"), stages + "      name: example\n      steps:\n        -\n", 10,
			[]string{"name: example", "action: a"}})
	return append(parts, keyPart{"reference/campaign.md", "keys of a stage", inner(inner(playbook.Keys("Campaign"), "spec"), "stages"), campaign, 6,
		[]string{"name: example", "run: {playbook: upgrade}"}})
}

// mappingIn returns the mapping that t accepts, either directly or as an item. It returns nil if t accepts no mapping.
func mappingIn(t keys.Type) *keys.Mapping {
	switch t := t.(type) {
	case *keys.Mapping:
		return t
	case keys.List:
		return mappingIn(t.Of)
	case keys.OneOf:
		for _, one := range t {
			if m := mappingIn(one); m != nil {
				return m
			}
		}
	}
	return nil
}

// describedKey is a YAML key that a generated part of the reference describes.
type describedKey struct {
	keys.Key
	path string // such as health.settle
	like string // a link to an earlier key with the same nested keys, or empty
}

// described returns the keys of the part, each followed by the keys inside it.
func (p keyPart) described() []describedKey {
	seen := map[*keys.Mapping]string{}
	for _, other := range keyParts() {
		seen[other.table] = ""
	}
	var found []describedKey
	var visit func(file string, m *keys.Mapping, prefix string)
	visit = func(file string, m *keys.Mapping, prefix string) {
		for _, k := range m.Keys {
			inner := mappingIn(k.Type)
			like, known := seen[inner]
			found = append(found, describedKey{k, prefix + k.Name, like})
			if inner != nil && !known {
				seen[inner] = keyLink(prefix + k.Name)
				if file != p.file {
					seen[inner] = strings.Replace(seen[inner], "](", " in "+path.Base(strings.TrimSuffix(file, ".md"))+"s]("+path.Base(file), 1)
				}
				visit(file, inner, prefix+k.Name+".")
			}
		}
	}
	for _, other := range keyParts() {
		found = nil
		visit(other.file, other.table, "")
		if other.file == p.file && other.name == p.name {
			break
		}
	}
	return found
}

func TestGeneratedKeysOfDocuments(t *testing.T) {
	for _, p := range keyParts() {
		var sections, earlier string
		for _, k := range p.described() {
			if p.name == "top-level keys" && p.file != "reference/playbook.md" && !strings.HasPrefix(k.path, "metadata") {
				continue // apiVersion, kind and spec are alike in all documents, and the example of each page shows them
			}
			if k.Of != "" {
				earlier += fmt.Sprintf("| `%s` | %s | `%s` |\n", k.path, keyLink(k.Of), k.Example)
				continue
			}
			sections += k.section()
		}
		if earlier != "" {
			sections += "### Earlier names\n\nThese names still work. A key cannot be given by both its names.\n\n" +
				"| earlier name | name | example |\n|---|---|---|\n" + earlier
		}
		generated.Part(t, p.file, p.name, sections)
	}
}

func keyLink(path string) string {
	return "[`" + path + "`](#" + strings.ToLower(strings.ReplaceAll(path, ".", "")) + ")"
}

func (k describedKey) section() string {
	about := k.About
	if k.like != "" {
		about += " The nested keys are the same as for " + k.like + "."
	}
	if k.See != "" {
		about += "\n\nSee " + k.See + "."
	}
	level := "###"
	if k.path != k.Name {
		level = "####"
	}
	return fmt.Sprintf("%s `%s`\n\n%s\n%s\n```yaml\n%s\n```\n\n",
		level, k.path, wrapLines("**Type:** "+typeInWords(k.Type)+". "+k.defaultInWords()), wrapLines(about), k.Example)
}

func (k describedKey) defaultInWords() string {
	if k.Required != "" {
		return "**Required.**"
	}
	if k.Default == nil && k.Unset == "" {
		return "Optional."
	}
	var value string
	if d, ok := k.Default.(time.Duration); ok {
		value = "`" + yamltree.FormatDuration(d) + "`"
	} else {
		value = fmt.Sprintf("`%v`", k.Default)
	}
	return "**Default:** " + cmp.Or(k.Unset, value) + "."
}

// typeInWords names a type as reference/values.md does.
func typeInWords(t keys.Type) string {
	switch t := t.(type) {
	case keys.Text:
		if t.Called == "" && t.Most > 0 {
			return fmt.Sprintf("string (up to %d characters)", t.Most)
		}
		return cmp.Or(t.Called, "string")
	case keys.Bool:
		return "boolean"
	case keys.Int:
		if t.Most >= 1_000_000 {
			return fmt.Sprintf("integer (at least %d)", t.Least)
		}
		return fmt.Sprintf("integer (%d to %d)", t.Least, t.Most)
	case keys.Amount:
		return "count or percentage"
	case keys.Duration:
		return "duration (" + yamltree.FormatDuration(t.Least) + " to " + yamltree.FormatDuration(t.Most) + ")"
	case keys.Time:
		return "time"
	case keys.Choice:
		return "`" + strings.Join(t, "`, `") + "`"
	case keys.List:
		return fmt.Sprintf("list of up to %d %s", t.Most, t.Items)
	case keys.Map:
		if text, ok := t.Of.(keys.Text); ok && t.Most > 0 {
			return fmt.Sprintf("mapping of up to %d %ss", t.Most, cmp.Or(text.Called, "string"))
		} else if ok {
			return "mapping of strings"
		}
		return "mapping of any values"
	case keys.Any:
		return "any"
	case *keys.Mapping:
		return "mapping"
	case keys.OneOf:
		var each []string
		for _, one := range t {
			each = append(each, typeInWords(one))
		}
		return strings.Join(each, ", or ")
	}
	panic(fmt.Sprintf("typeInWords has no case for %T: add one", t))
}

// unbreakable matches a word that must stay on one line. A code span counts as one word, even if it contains spaces.
var unbreakable = regexp.MustCompile("(?:`[^`]*`|\\S)+")

// wrapLines breaks the paragraphs and list items of Markdown at 140 characters.
func wrapLines(text string) string {
	var b strings.Builder
	for paragraph := range strings.SplitSeq(text, "\n") {
		line, indent := "", ""
		if strings.HasPrefix(paragraph, "- ") {
			indent = "  "
		}
		for i, word := range unbreakable.FindAllString(paragraph, -1) {
			switch {
			case i == 0:
				line = word
			case len([]rune(line+word)) < 140:
				line += " " + word
			default:
				b.WriteString(line + "\n")
				line = indent + word
			}
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

func TestEveryKeyHasAnExampleThatTheParserAccepts(t *testing.T) {
	for _, p := range keyParts() {
		for _, k := range p.described() {
			name := p.file + ": " + k.path
			_, roots := yamltree.Parse(name, []byte(k.Example), 1<<20)
			if k.About == "" || len(roots) != 1 || !usesKey(roots[0].Decode(), strings.Split(k.path, ".")) {
				t.Errorf("%s needs an About, and an Example that uses the key", name)
				continue
			}
			documents, err := playbook.ParseDocuments(name, []byte(p.around(k.Example, roots[0])))
			if err != nil {
				t.Error(err)
			}
			for _, parsed := range documents.Playbooks {
				if warnings := parsed.Spec.Warnings(); len(warnings) > 0 {
					t.Error(warnings)
				}
				checkDownNodesPass(t, block{file: name}, parsed.Spec)
			}
		}
	}
}

// usesKey reports whether value contains the key at path. For a list, any item may contain it.
func usesKey(value any, path []string) bool {
	if len(path) == 0 {
		return value != nil
	}
	if items, ok := value.([]any); ok {
		return slices.ContainsFunc(items, func(item any) bool { return usesKey(item, path) })
	}
	mapping, _ := value.(map[string]any)
	return usesKey(mapping[path[0]], path[1:])
}

// around wraps an example in a complete document.
func (p keyPart) around(example string, parsed yamltree.Value) string {
	given := func(key string) bool { return parsed.Child(key).Given() }
	for _, line := range p.rest {
		key, _, _ := strings.Cut(line, ":")
		if replaced := slices.Contains(p.table.Either, key) && slices.ContainsFunc(p.table.Either, given) || key == "action" && given("sleep"); !replaced && !given(key) {
			example += "\n" + line
		}
	}
	return p.head + indented(example+"\n", p.indent)
}

// isExampleOfKey reports whether a block is generated from the table of keys.
func isExampleOfKey(b block) bool {
	return slices.ContainsFunc(keyParts(), func(p keyPart) bool {
		return p.file == b.file && slices.ContainsFunc(p.described(), func(k describedKey) bool { return k.Example+"\n" == b.text })
	})
}
