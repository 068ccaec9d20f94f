package playbook

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// builtinFiles has a folder for each revision. A released file never changes, because campaigns and schedules may name its revision: a change is
// a copy in the next folder.
//
//go:embed builtin
var builtinFiles embed.FS

// Builtins returns all revisions of the built-in playbooks, by name and with the newest of each first. Callers must not change them.
func Builtins() []record.Playbook { return builtins() }

var builtins = sync.OnceValue(func() (all []record.Playbook) {
	files, _ := fs.Glob(builtinFiles, "builtin/*/*.yaml") // the pattern is valid
	for _, file := range files {
		text, _ := builtinFiles.ReadFile(file)
		parsed, err := Parse(file, []byte(strings.Replace(string(text), "name: "+record.BuiltinPrefix, "name: ", 1)))
		if err != nil {
			panic(fmt.Sprintf("a built-in playbook is not valid: %v", err))
		}
		p := record.Playbook{Name: record.BuiltinPrefix + parsed[0].Name, Spec: parsed[0].Document, Text: string(text)}
		p.Revision, _ = strconv.ParseInt(path.Base(path.Dir(file)), 10, 64)
		p.SetDigest()
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b record.Playbook) int {
		if a.Name != b.Name {
			return strings.Compare(a.Name, b.Name)
		}
		return int(b.Revision - a.Revision)
	})
	return all
})

// ownName reads the name of a playbook that is being applied. It also returns v, if the name is valid.
func (w *walk) ownName(v yamltree.Value) (name string, valid yamltree.Value) {
	if v.IsString() && record.IsBuiltin(v.Text()) {
		w.Add(v, yamltree.CodeBadName, "names that begin with %q are reserved; give your copy a name such as my-%s",
			record.BuiltinPrefix, strings.TrimPrefix(record.CleanText(v.Text(), maxName), record.BuiltinPrefix))
		return "", valid
	}
	return w.dnsName(v)
}

// startedName reads the name of a playbook to start, which may be a built-in one. It also returns v, if the name is valid.
func (w *walk) startedName(v yamltree.Value) (name string, valid yamltree.Value) {
	if v.IsString() && record.IsBuiltin(v.Text()) && playbookName.MatchString(v.Text()) && len(v.Text()) <= maxName {
		return v.Text(), v
	}
	return w.dnsName(v)
}
