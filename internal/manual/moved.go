package manual

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
)

// movedText lists the released pages and headings that have moved. Each line has the old and the new location, relative to Path.
//
//go:embed moved.txt
var movedText string

// moved is a heading that has moved to URL. An empty ID means the whole page.
type moved struct{ ID, URL string }

// moves maps each file to the headings that have moved out of it.
var moves = sync.OnceValue(func() map[string][]moved {
	all := map[string][]moved{}
	for line := range strings.Lines(movedText) {
		from, to, _ := strings.Cut(strings.TrimSpace(line), " ")
		page, id, _ := strings.Cut(from, "#")
		file := fileOf(Path + page)
		all[file] = append(all[file], moved{id, Path + to})
	}
	return all
})

// movedFrom returns the headings that have moved out of a file, except IDs that the file uses again. Browsers do not send the URL
// fragment, so the page lists all moves and moved.js redirects to the right one.
func movedFrom(file string, outline []heading) []moved {
	return slices.DeleteFunc(slices.Clone(moves()[file]), func(m moved) bool {
		return slices.ContainsFunc(outline, func(h heading) bool { return h.ID == m.ID })
	})
}
