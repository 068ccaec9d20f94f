package files

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

// folder holds the result of searching a folder.
type folder struct {
	paths  []string // the files to read, in the order of their names
	hidden []string // hidden .yaml, .yml and .json files
	root   string
	below  []string        // subfolders that were not searched
	seen   map[string]bool // the visited folders, keyed by path with symlinks resolved
}

// findFiles finds the .yaml, .yml and .json files in a folder, and in its subfolders if recursive is set. It skips names that begin with a dot or with
// ~$: they belong to editors, linters and version control. It follows links, and searches each folder once.
func findFiles(root string, recursive bool) (*folder, error) {
	f := &folder{root: root, seen: map[string]bool{}}
	absolute, err := filepath.Abs(root)
	if err == nil {
		absolute, err = filepath.EvalSymlinks(absolute)
	}
	if err != nil {
		return nil, unreadable(root, err)
	}
	if err := f.search(root, absolute, recursive, 0); err != nil {
		return nil, err
	}
	if len(f.paths) == 0 {
		hint := ""
		if len(f.below) > 0 {
			hint = "; -R reads its subfolders too"
		}
		return nil, fmt.Errorf("%s contains no .yaml, .yml or .json file%s", root, hint)
	}
	return f, nil
}

// search collects the files in the folder at path. The parameter "real" is the same path with symlinks resolved.
func (f *folder) search(path, real string, recursive bool, depth int) error {
	if f.seen[real] {
		return nil
	}
	f.seen[real] = true
	if depth > maxFolderDepth {
		return fmt.Errorf("read %s: folders are nested more than %d deep", path, maxFolderDepth)
	}
	if len(f.seen) > maxFolders {
		return usage.WithAdvice(fmt.Errorf("read %s: it contains more than %d folders", f.root, maxFolders), "Name only the folders that contain your documents.")
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return unreadable(path, err)
	}
	for _, entry := range entries {
		below := filepath.Join(path, entry.Name())
		hidden, document := strings.HasPrefix(entry.Name(), ".") || strings.HasPrefix(entry.Name(), "~$"), isDocument(entry.Name())
		if hidden {
			if document && entry.Type().IsRegular() {
				f.hidden = append(f.hidden, below)
			}
			continue
		}
		info, err := os.Stat(below)
		switch {
		case err != nil && !document && !recursive: // ignore a broken symlink, unless -R is given and it may point to a folder
		case err != nil:
			return unreadable(below, err)
		case info.IsDir() && !recursive:
			f.below = append(f.below, below)
		case info.IsDir():
			if err := f.searchBelow(below, filepath.Join(real, entry.Name()), entry, depth); err != nil {
				return err
			}
		case !document:
		case !info.Mode().IsRegular():
			return usage.WithAdvice(fmt.Errorf("read %s: it is not a regular file", below), "Name it with -f to read it anyway.")
		case len(f.paths) == maxFiles:
			return usage.WithAdvice(fmt.Errorf("read %s: it contains more than %d .yaml, .yml and .json files", f.root, maxFiles), "Name only the folders that contain your documents.")
		default:
			f.paths = append(f.paths, below)
		}
	}
	return nil
}

// searchBelow searches a subfolder, or the folder that a link leads to. It skips a link to one of the link's own parents.
func (f *folder) searchBelow(path, real string, entry fs.DirEntry, depth int) error {
	if entry.Type()&fs.ModeSymlink != 0 {
		target, err := filepath.EvalSymlinks(real)
		if err != nil {
			return unreadable(path, err)
		}
		if within(filepath.Dir(real), target) {
			return nil
		}
		real = target
	}
	return f.search(path, real, true, depth+1)
}

// within reports whether a path is the given parent folder or is inside it.
func within(path, parent string) bool {
	relative, err := filepath.Rel(parent, path)
	return err == nil && relative != ".." && !strings.HasPrefix(relative, ".."+string(filepath.Separator))
}

// isDocument reports whether a file name has a YAML or JSON extension.
func isDocument(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
}
