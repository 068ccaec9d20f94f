// Package builtin contains the playbooks that are embedded in the program.
package builtin

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// files has a folder for each revision. Never change a released file, because campaigns and schedules may refer to its revision.
// Copy the file to the next folder, and change the copy.
//
//go:embed */*.yaml
var files embed.FS

// All returns all revisions of the built-in playbooks, sorted by name and then newest first. Callers must not change them.
func All() []record.Playbook { return builtins() }

var builtins = sync.OnceValue(func() (all []record.Playbook) {
	names, _ := fs.Glob(files, "*/*.yaml") // cannot fail, because the pattern is valid
	for _, file := range names {
		text, _ := files.ReadFile(file)
		parsed, err := playbook.Parse(file, []byte(strings.Replace(string(text), "name: "+record.BuiltinPrefix, "name: ", 1)))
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
