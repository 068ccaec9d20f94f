package playbook

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// walk reads the documents of one file.
type walk struct {
	*yamltree.Reader
	exprs    *expr.Reader // of the document being read
	rollback bool         // a stage so far has rollback steps
	stored   bool         // the document was applied before
	version  int          // of the defaults of the document being read

	params []Param // of the playbook being read
	paces  []pace  // of the stage being read

	durations map[string]bool // the paths of the durations in the document being read

	fresh  yamltree.Reader  // a copy of the reader from before anything was read
	advice *yamltree.Reader // a copy of fresh: its problems are the warnings about the document being read
	lacks  map[string][]int // by code, the indexes of the stages that today's defaults would change
}

func newWalk(reader *yamltree.Reader) *walk {
	w := &walk{Reader: reader}
	if len(reader.Problems()) == 0 { // else the text is refused, and nobody asks for warnings
		w.fresh = *reader
	}
	return w
}

// advise starts to collect the warnings about a new document.
func (w *walk) advise() {
	advice := w.fresh
	w.advice = &advice
}

// beforeLimits reports whether a version without limits on durations stored the document. It was accepted then, so it must still load.
func (w *walk) beforeLimits() bool { return w.stored && w.version == defaultsFirst }

// reservedWords of CEL cannot be selected in an expression: results.true is a syntax error.
var reservedWords = []string{"true", "false", "null", "in"}

// name reads the name of a stage, a step or a param. Names maps those already used to their lines.
func (w *walk) name(v yamltree.Value, names map[string]int) string {
	name, ok := w.String(v, maxName)
	switch {
	case !ok:
		return ""
	case !plainName.MatchString(name):
		hint := ""
		if better := strings.Map(func(r rune) rune {
			if r == '-' || r == ' ' || r == '.' {
				return '_'
			}
			return unicode.ToLower(r)
		}, name); plainName.MatchString(better) {
			hint = ", such as " + better
		}
		w.Add(v, yamltree.CodeBadName, "%s is not a valid name; use lower-case letters, digits and _, starting with a letter%s", yamltree.Quote(name), hint)
		return ""
	case slices.Contains(reservedWords, name):
		w.Add(v, yamltree.CodeBadName, "%s is a reserved word in expressions; choose another name", yamltree.Quote(name))
		return ""
	}
	if line, twice := names[name]; twice {
		where := ""
		if line > 0 {
			where = " at line " + strconv.Itoa(line)
		}
		w.Add(v, yamltree.CodeDuplicate, "%s is already used%s; choose another name", yamltree.Quote(name), where)
		return ""
	}
	names[name] = v.Line()
	return name
}
