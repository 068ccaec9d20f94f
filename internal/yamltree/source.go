package yamltree

import (
	"reflect"
	"strings"
)

// Sources returns the source text, with comments, of each root that Parse returned. A single document gets the whole text.
// Otherwise the text is split at each "---". A source is empty if it is not valid on its own, for example because it ends with a
// directive for the next document.
func (r *Reader) Sources(roots []Value) []string {
	if len(roots) < 2 {
		return []string{r.source}[:len(roots)]
	}
	written := newText(r.source) // has the same lines as r.text, but keeps byte order marks and directives
	sources := make([]string, len(roots))
	end := len(r.source)
	for i := len(roots) - 1; i >= 0; i-- {
		marker, start := 0, 0
		if i > 0 {
			line := roots[i].Line()
			for line > 1 && !beginsDocument(r.text.line(line)) {
				line--
			}
			marker = min(written.starts[line-1], end)
			start = marker
			if strings.TrimSpace(r.text.line(line)) == "---" && line < len(written.starts) {
				start = min(written.starts[line], end)
			}
		}
		if source := r.source[start:end]; meansAlone(source, roots[i]) {
			sources[i] = source
		}
		end = marker
	}
	return sources
}

func beginsDocument(line string) bool {
	rest, found := strings.CutPrefix(line, "---")
	return found && (rest == "" || rest[0] == ' ' || rest[0] == '\t')
}

// meansAlone reports whether the source text parses on its own to a single document that equals the given root.
func meansAlone(source string, root Value) bool {
	reader, alone := Parse("", []byte(source), len(source))
	return len(reader.problems) == 0 && len(alone) == 1 && reflect.DeepEqual(alone[0].Decode(), root.Decode())
}
