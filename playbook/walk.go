package playbook

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// walk holds the parser's state while it reads the documents of one file.
type walk struct {
	*yamltree.Reader
	exprs    *expr.Reader // compiles the expressions of the current document
	rollback bool         // true if one of the stages read so far has rollback steps
	stored   bool         // true if the document was applied before
	// firstDefaults is true for a playbook that was stored with the first defaults. Its durations may exceed today's limits, and its
	// guards pause by default, because failing instead could start a rollback that its author never expected.
	firstDefaults bool

	params []Param // the current playbook's params
	paces  []pace  // the current stage's references to params

	durations map[string]bool // the paths of the durations in the document being read

	fresh  yamltree.Reader  // a copy of the reader from before anything was read
	advice *yamltree.Reader // collects the warnings about the current document; starts as a copy of w.fresh
}

func newWalk(reader *yamltree.Reader) *walk {
	w := &walk{Reader: reader}
	if len(reader.Problems()) == 0 { // a text with problems is rejected, so it needs no warnings
		w.fresh = *reader
	}
	return w
}

// advise starts to collect the warnings about a new document.
func (w *walk) advise() {
	advice := w.fresh
	w.advice = &advice
}

// reservedWords lists the CEL keywords that cannot be field names. For example, results.true is a syntax error.
var reservedWords = []string{"true", "false", "null", "in"}

// name parses the name of a stage, a step or a param. The argument `names` maps each name already in use to its line number.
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
