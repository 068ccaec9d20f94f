package mongodb

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// dataFiles lists what a start uses in a directory that has data. A file to read may be missing, because the server makes it anew.
var dataFiles = []struct {
	name   string
	access needs.Access
}{
	{"WiredTiger.lock", needs.Write}, {"WiredTiger.wt", needs.Update}, {"WiredTigerHS.wt", needs.Update}, {"_mdb_catalog.wt", needs.Update},
	{"sizeStorer.wt", needs.Update}, {"journal", needs.MakeDirectory}, {"WiredTiger.turtle", needs.Read}, {"storage.bson", needs.Read},
}

// listDataFiles adds the files in a data directory, including the tables and the journal that the server has open.
func listDataFiles(dir string, l *needs.List) {
	need := func(name, what string, access needs.Access) {
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: what}, Path: filepath.Join(dir, name), Access: access, Fatal: true, OfData: true,
			What: what + " in its data directory", Advice: saveData})
	}
	if l.View.Missing(filepath.Join(dir, "WiredTiger")) { // the check of the data reports that
		return
	}
	const maxFiles = 500
	open, _ := machine.OpenFiles(l.PID, maxFiles)
	for _, f := range dataFiles {
		switch path := filepath.Join(dir, f.name); {
		case f.access == needs.Read && !errors.Is(l.View.Access(path, unix.R_OK), unix.EACCES): // the agent would watch it, and each checkpoint writes the turtle file
		case f.access == needs.Update && l.View.Missing(path) && !slices.ContainsFunc(open, func(o machine.OpenFile) bool { return filepath.Base(o.Path) == f.name }): // this series has none
		default:
			need(f.name, f.name, f.access)
		}
	}
	if info, err := l.View.Stat(filepath.Join(dir, "storage.bson")); err == nil && info.Size() == 0 {
		l.Faults = append(l.Faults, needs.Fault{Place: needs.Place{Setting: "storage.bson"}, Fatal: true, Proven: true,
			Cause: "storage.bson in its data directory is empty", Advice: "remove that file, which the server then makes anew"})
	}
	resolved, _ := l.View.Resolve(dir)
	found := map[string]bool{}
	for _, file := range open {
		name, inside := strings.CutPrefix(file.Path, resolved+"/")
		kind := ""
		if parts := openFile.FindStringSubmatch(name); parts != nil {
			kind = parts[1] + parts[2]
		}
		what := map[string]string{"collection": "a collection's file", "index": "an index's file", "WiredTigerLog": "a file of the journal"}[kind]
		switch {
		case !inside || what == "" || found[kind]:
			continue
		case file.Deleted: // the server rebuilds an index, and needs its journal only after a crash
			l.Faults = append(l.Faults, needs.Fault{Place: needs.Place{Setting: what}, Proven: true, OfData: true, Fatal: kind == "collection" && l.View.Missing(file.Path),
				Cause: what + " has been deleted or replaced while the server has it open", Advice: saveData, Detail: "The path is " + file.Path + "."})
		case errors.Is(l.View.Access(file.Path, unix.R_OK|unix.W_OK), unix.EACCES):
			need(name, what, needs.Update)
		default:
			continue
		}
		found[kind] = true
	}
}

const saveData = "save the data while the server still runs, and then restore it or resync the member"

// openFile matches the files of tables, in any layout, and those of the journal.
var openFile = regexp.MustCompile(`\b(collection|index)[-/][-\da-f]+\.wt$|(WiredTigerLog)\.\d+$`)

// unusableFiles finds a key file or a file of certificates that has changed, and whose content the server rejects.
func (o *startOptions) unusableFiles(p *needs.Process, next settings) (faults []needs.Fault) {
	check := func(name, lacks, advice string, usable func(text []byte) bool) {
		path := p.Next.Path(next[name])
		if text, _, err := p.View.ReadFile(path); path != "" && err == nil && !usable(text) {
			faults = append(faults, needs.Fault{Place: o.at(name), Fatal: true, Proven: p.Edited(path), Cause: "the file in " + o.at(name).String() + " " + lacks, Advice: advice})
		}
	}
	if next.usesKey() {
		check("security.keyFile", "has no valid key", "give it one or two keys of 6 to 1024 characters of base64", func(text []byte) bool { return parseKeys(text) != nil })
	}
	for _, file := range [][2]string{{"net.tls.CAFile", "CERTIFICATE"}, {"net.tls.clusterCAFile", "CERTIFICATE"}, {"net.tls.CRLFile", "CRL"}} {
		if next.hasTLS() {
			check(file[0], "has nothing of its kind in PEM format", "restore that file", func(text []byte) bool { return strings.Contains(string(text), file[1]+"-----") })
		}
	}
	return faults
}

var validKey = regexp.MustCompile(`^[A-Za-z0-9+/=]{6,}$`)

// parseKeys returns the keys in a key file, or nil if the server rejects it. The file is YAML, with one key or a list.
func parseKeys(text []byte) (keys []string) {
	keys = flatyaml.Texts(text)
	for i := range keys {
		keys[i] = strings.Join(strings.Fields(keys[i]), "")
	}
	if len(keys) > 2 || slices.ContainsFunc(keys, func(key string) bool { return !validKey.MatchString(key) || len(key) > 1024 }) || len(keys) == 0 {
		return nil
	}
	return keys
}
