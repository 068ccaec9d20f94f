// Package manual serves this version's documentation as searchable web pages. The pages work without scripts.
package manual

import (
	"embed"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
)

// Path is the URL path at which the handler must be mounted.
const Path = "/docs/"

//go:embed page.html style.css keys.js
var files embed.FS

var page = template.Must(template.ParseFS(files, "page.html"))

// contents are the documents in the order of the menu.
var contents = []struct{ Title, File string }{
	{"Overview", "README.md"},
	{"All pages", "docs/README.md"},
	{"Inspect a server", "docs/inspect.md"},
	{"Install", "docs/install.md"},
	{"FAQ", "docs/faq.md"},
	{"Restart", "docs/tasks/restart.md"},
	{"Roll out a setting", "docs/tasks/settings.md"},
	{"Upgrade", "docs/tasks/minor-upgrade.md"},
	{"Major upgrade", "docs/tasks/upgrade-series.md"},
	{"Patch and reboot", "docs/tasks/patch.md"},
	{"Read a plan", "docs/tasks/plan.md"},
	{"A run waits or has failed", "docs/tasks/waiting.md"},
	{"Uninstall", "docs/tasks/uninstall.md"},
	{"Concepts", "docs/concepts.md"},
	{"Playbooks", "docs/playbooks.md"},
	{"Clusters", "docs/clusters.md"},
	{"Campaigns", "docs/campaigns.md"},
	{"Datastores", "docs/datastores.md"},
	{"What works where", "docs/reference/support.md"},
	{"Operations", "docs/operations.md"},
	{"Security", "docs/security.md"},
	{"Web page", "docs/page.md"},
	{"Troubleshooting", "docs/troubleshooting.md"},
	{"Overrides", "docs/reference/overrides.md"},
	{"Performance", "docs/performance.md"},
	{"Comparison", "docs/comparison.md"},
	{"Examples", "examples"},
	{"Architecture", "ARCHITECTURE.md"},
}

// Manual serves documents.
type Manual struct {
	documents fs.FS
	version   string
	// sections returns the search index, which is built on first use.
	sections func() []section
}

// New returns a Manual that serves the given file system, which must have the same layout as the repository.
func New(documents fs.FS, version string) *Manual {
	m := &Manual{documents: documents, version: version}
	m.sections = sync.OnceValue(m.allSections)
	return m
}

// view is what the template shows.
type view struct {
	Title, Version string
	Menu           []entry
	Query          string
	Found          []found       // the search results
	Searched       bool          // true if the page shows search results
	Outline        []heading     // the document's headings
	Body           template.HTML // safe, because goldmark does not pass raw HTML through
}

type entry struct {
	Title, URL string
	Current    bool
}

func (m *Manual) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := fileOf(r.URL.Path)
	if isOwnFile(name) {
		http.ServeFileFS(w, r, files, name)
		return
	}
	v := view{Title: "Search", Version: m.version, Query: r.URL.Query().Get("q")}
	for _, c := range contents {
		v.Menu = append(v.Menu, entry{c.Title, urlOf(c.File), v.Query == "" && name == c.File})
	}
	if v.Query != "" {
		v.Found, v.Searched = m.search(v.Query), true
		m.show(w, &v)
		return
	}
	info, err := fs.Stat(m.documents, name)
	switch {
	case err != nil:
		http.NotFound(w, r)
	case info.IsDir():
		m.folder(w, &v, name)
	case path.Ext(name) == ".md":
		text, err := fs.ReadFile(m.documents, name)
		if err != nil {
			http.NotFound(w, r)
			return
		}
		d := render(name, text)
		v.Title, v.Outline, v.Body = d.title, d.outline, d.html
		m.show(w, &v)
	default:
		if ext := path.Ext(name); ext != ".png" && ext != ".svg" {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		}
		http.ServeFileFS(w, r, m.documents, name)
	}
}

// folder shows the README.md of a folder, and the files in it.
func (m *Manual) folder(w http.ResponseWriter, v *view, name string) {
	entries, err := fs.ReadDir(m.documents, name)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	v.Title = name
	var list strings.Builder
	list.WriteString("\n\n## Files\n\n")
	for _, e := range entries {
		file := path.Join(name, e.Name())
		title := e.Name()
		if text, err := fs.ReadFile(m.documents, file); err == nil && path.Ext(file) == ".md" {
			title = render(file, text).title
		}
		list.WriteString("- [" + title + "](" + e.Name() + ")\n")
	}
	text, err := fs.ReadFile(m.documents, path.Join(name, "README.md"))
	if err != nil {
		text = []byte("# " + strings.ToUpper(name[:1]) + name[1:])
	}
	d := render(path.Join(name, "README.md"), append(text, list.String()...))
	v.Title, v.Outline, v.Body = d.title, d.outline, d.html
	m.show(w, v)
}

func (m *Manual) show(w http.ResponseWriter, v *view) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	w.Header().Set("Cache-Control", "no-cache")
	_ = page.Execute(w, v) // fails only if the client has disconnected
}

// urlOf returns the URL of a repository file. For example, docs/install.md is at /docs/install. Other kinds of files are below /docs/files.
func urlOf(file string) string {
	switch {
	case file == "README.md":
		return Path
	case strings.HasPrefix(file, "docs/") && path.Ext(file) == ".md":
		return Path + strings.TrimSuffix(strings.TrimPrefix(file, "docs/"), ".md")
	}
	return Path + "files/" + file
}

// isOwnFile reports whether name is one of the manual's own stylesheets or scripts.
func isOwnFile(name string) bool {
	return name == "style.css" || name == "keys.js"
}

// fileOf returns the repository file that is served at a URL.
func fileOf(url string) string {
	name := strings.Trim(strings.TrimPrefix(path.Clean(url), strings.TrimSuffix(Path, "/")), "/")
	switch {
	case name == "":
		return "README.md"
	case isOwnFile(name):
		return name
	case strings.HasPrefix(name, "files/"):
		return strings.TrimPrefix(name, "files/")
	}
	return "docs/" + name + ".md"
}
