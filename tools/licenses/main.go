// Command licenses writes the copyright files for a program. They list the licences of this project, the linked Go modules, Go
// itself, and the web page's dependencies. GOOS and GOARCH select the build.
//
//	licenses ./cmd/replicore FILE DEBIAN-FILE
//
// Both files have the format https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/. As Debian policy requires,
// DEBIAN-FILE refers to the system's copy of the Apache licence instead of repeating the text.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

const project = "github.com/replicante-io/playbooks"

var (
	named      = regexp.MustCompile(`(?i)^(un)?(licen[sc]es?|copying|notice|patents)([-._].*)?$|-notices$`)
	copyrights = regexp.MustCompile(`(?im)^\W*copyright +((?:\(c\)|©|\d{4}|the ).*?)\s*$`)
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: licenses PROGRAM FILE DEBIAN-FILE")
		os.Exit(2)
	}
	if err := write(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "licenses:", err)
		os.Exit(1)
	}
}

func write(program, complete, debian string) error {
	components, err := componentsOf(program)
	if err != nil {
		return err
	}
	var all, short strings.Builder
	header := "Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/\nUpstream-Name: Replicante Playbooks\nSource: https://" + project + "\n"
	all.WriteString(header)
	short.WriteString(header)
	for _, name := range slices.Sorted(maps.Keys(components)) {
		texts, err := components[name].texts()
		if err != nil {
			return err
		}
		if len(texts) == 0 && name != "*" {
			return fmt.Errorf("%s has no licence in %s", name, components[name].root)
		}
		all.WriteString("\n" + stanza(name, texts, false))
		short.WriteString("\n" + stanza(name, texts, true))
	}
	return errors.Join(os.WriteFile(complete, []byte(all.String()), 0o644), os.WriteFile(debian, []byte(short.String()), 0o644))
}

// component is a separately licensed part of a program. Its licence files are in its root, or next to the linked packages.
type component struct {
	root     string
	packages []string
}

// componentsOf returns a program's components, keyed by their name in the copyright file. This project is named "*".
func componentsOf(program string) (map[string]*component, error) {
	out, err := run("go", "list", "-deps", "-json=ImportPath,Dir,Standard,Module", program)
	if err != nil {
		return nil, err
	}
	goroot, err := run("go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	components := map[string]*component{"go": {root: strings.TrimSpace(goroot)}}
	for packages := json.NewDecoder(strings.NewReader(out)); ; {
		var p struct {
			ImportPath, Dir string
			Standard        bool
			Module          struct {
				Path, Version, Dir string
				Main               bool
			}
		}
		if err := packages.Decode(&p); errors.Is(err, io.EOF) {
			return components, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the packages of %s: %w", program, err)
		}
		if p.Standard {
			continue
		}
		if p.ImportPath == project+"/internal/web" {
			components["internal/web/dist/app.js"] = &component{root: filepath.Join(p.Dir, "dist")}
		}
		name := "*"
		if !p.Module.Main {
			name = p.Module.Path + "@" + p.Module.Version
		}
		if components[name] == nil {
			components[name] = &component{root: p.Module.Dir}
		}
		components[name].packages = append(components[name].packages, p.Dir)
	}
}

func run(name string, args ...string) (string, error) {
	command := exec.Command(name, args...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", command, err)
	}
	return string(out), nil
}

// texts returns the component's licence texts, keyed by their path relative to its root.
func (c component) texts() (map[string]string, error) {
	texts, seen := map[string]string{}, map[string]bool{}
	for _, folder := range append([]string{c.root}, c.packages...) {
		for ; !seen[folder] && strings.HasPrefix(folder, c.root); folder = filepath.Dir(folder) {
			seen[folder] = true
			entries, err := os.ReadDir(folder)
			if err != nil {
				return nil, err
			}
			for _, entry := range entries {
				if entry.IsDir() || !named.MatchString(entry.Name()) || filepath.Ext(entry.Name()) == ".go" {
					continue
				}
				path := filepath.Join(folder, entry.Name())
				text, err := os.ReadFile(path)
				if err != nil {
					return nil, err
				}
				texts[strings.TrimPrefix(path, c.root+"/")] = string(text)
			}
		}
	}
	return texts, nil
}

func stanza(name string, texts map[string]string, common bool) string {
	if len(texts) == 0 {
		return "Files: *\nCopyright: the authors of Replicante Playbooks\nLicense: none\n The source has no licence: ask its authors before you pass the program on.\n"
	}
	var ids, owners, body []string
	for _, path := range slices.Sorted(maps.Keys(texts)) {
		text := texts[path]
		matches := licensecheck.Scan([]byte(text)).Match
		for _, match := range matches {
			ids = append(ids, match.ID)
		}
		for _, match := range copyrights.FindAllStringSubmatch(text, -1) {
			owners = append(owners, match[1])
		}
		for _, match := range slices.Backward(matches) {
			if common && match.ID == "Apache-2.0" && match.End-match.Start > 5000 { // not a short notice
				text = text[:match.Start] + "On Debian systems the Apache License 2.0 is in /usr/share/common-licenses/Apache-2.0.\n" + text[match.End:]
			}
		}
		if len(texts) > 1 {
			body = append(body, path+":", "")
		}
		body = append(body, strings.Split(strings.TrimSpace(text), "\n")...)
		body = append(body, "")
	}
	if len(ids) == 0 {
		ids = []string{"other"}
	}
	if len(owners) == 0 {
		owners = []string{"the authors of " + name}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Files: %s\nCopyright: %s\nLicense: %s\n", name, strings.Join(unique(owners), "\n "), strings.Join(unique(ids), " and "))
	for _, line := range body[:len(body)-1] {
		line = strings.TrimRight(line, " \t\r\f")
		if line == "" {
			line = "."
		}
		fmt.Fprintf(&b, " %s\n", strings.ReplaceAll(line, "\f", ""))
	}
	return b.String()
}

func unique(texts []string) []string {
	slices.Sort(texts)
	return slices.Compact(texts)
}
