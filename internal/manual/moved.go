package manual

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
)

// movedText has a line for each page and heading that was released and has moved: its old and its new place below Path.
//
//go:embed moved.txt
var movedText string

// moved is a heading that stands elsewhere now. An empty ID stands for the whole page.
type moved struct{ ID, URL string }

// moves has the moved headings of each file.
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

// movedFrom returns the moved headings of a file, except those whose names it uses again. A browser does not send the heading of a link,
// so the page has to list them all; moved.js follows the right one.
func movedFrom(file string, outline []heading) []moved {
	return slices.DeleteFunc(slices.Clone(moves()[file]), func(m moved) bool {
		return slices.ContainsFunc(outline, func(h heading) bool { return h.ID == m.ID })
	})
}
