package expr

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/types"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

var (
	undefinedField = regexp.MustCompile(`^undefined field '(.*)'$`)
	undeclared     = regexp.MustCompile(`^undeclared reference to '([^']*)'`)
	noOverload     = regexp.MustCompile(`^found no matching overload for '([^']*)' applied to '(.*)'$`)
)

// explain turns the errors of CEL into issues that tell the author of a playbook what to write.
func (s *Scope) explain(text string, errors []*common.Error, k Kind) []issue {
	var issues []issue
	for _, e := range errors {
		at := min(character(text, e.Location), utf8.RuneCountInString(text))
		if mistake, found := dashedKey(text, at); found { // the other errors are consequences of this one
			return []issue{mistake}
		}
		code, message := CodeBadExpression, e.Message
		if m := undefinedField.FindStringSubmatch(message); m != nil {
			if of, ok := s.missed[m[1]]; ok {
				code, message = s.noField(of, m[1])
				if strings.HasPrefix(string([]rune(text)[at:]), ".") { // CEL points at the dot
					at++
				}
			}
		} else if m := undeclared.FindStringSubmatch(message); m != nil {
			message = s.unknownName(text, m[1], k)
			if strings.HasSuffix(message, "results") {
				message += ", or a text in quotes"
			}
		} else if m := noOverload.FindStringSubmatch(message); m != nil {
			message = fmt.Sprintf("the operator or function %s cannot be applied to %s", strings.Trim(m[1], "_"), m[2])
		} else if syntax, ok := strings.CutPrefix(message, "Syntax error: "); ok {
			syntax, _, _ = strings.Cut(syntax, " expecting {")
			if mistake := syntaxMistake(text, at); mistake != "" { // later errors are consequences of this one
				return append(issues, issue{at, code, "syntax error: " + mistake})
			}
			message = "syntax error: " + strings.ReplaceAll(syntax, "<EOF>", "the end of the expression")
			if strings.Contains(syntax, "'<EOF>'") {
				message = "the expression is incomplete"
			}
		}
		issues = append(issues, issue{at, code, message})
	}
	return issues
}

// keyAfterDot matches a map key that contains a dash. CEL reads the dash as a minus.
var keyAfterDot = regexp.MustCompile(`(has\(\s*)?((?:\w+\.)+(?:labels|attributes|payload))\.(\w+(?:-\w+)+)([.(]?)`)

// dashedKey explains an error inside a key that contains a dash, such as cluster.labels.cost-center. It returns false if the error
// is elsewhere.
func dashedKey(text string, at int) (mistake issue, found bool) {
	offset := len(string([]rune(text)[:at]))
	for _, m := range keyAfterDot.FindAllStringSubmatchIndex(text, -1) {
		of, key := text[m[4]:m[5]], text[m[6]:m[7]]
		if offset < m[6] || offset >= m[7] || m[8] != m[9] { // with a dot or a bracket after it, the dash is meant as a minus
			continue
		}
		form := fmt.Sprintf("%s[%q]", of, key)
		if m[2] >= 0 {
			form = fmt.Sprintf("%q in %s", key, of)
		}
		return issue{utf8.RuneCountInString(text[:m[6]]), CodeBadExpression, "the - in " + key + " is read as a minus; write " + form}, true
	}
	return mistake, false
}

// syntaxMistake explains a common mistake at the given position, such as an operator or a quote from another language. It returns
// "" for other mistakes.
func syntaxMistake(text string, at int) string {
	before, rest := string([]rune(text)[:at]), string([]rune(text)[at:])
	word := regexp.MustCompile(`^\w*`).FindString(rest)
	switch r, _ := utf8.DecodeRuneInString(rest); {
	case word == "and":
		return "and is not an operator; use &&"
	case word == "or":
		return "or is not an operator; use ||"
	case word == "is":
		return "is is not an operator; use == to compare"
	case word == "not", regexp.MustCompile(`\bnot\s+$`).MatchString(before):
		return "not is not an operator; use !"
	case r == '=' && !strings.HasPrefix(rest, "=="):
		return "= is not an operator; use == to compare"
	case strings.ContainsRune("“”„‘’‚«»", r):
		return string(r) + " is not a quote here; use \" or '"
	}
	return ""
}

func (s *Scope) noField(of, field string) (code, message string) {
	names := s.shapes[of].names
	hint := yamltree.DidYouMean(field, names)
	switch {
	case of == typeParams && len(names) == 0:
		return CodeUnknownParam, "unknown param " + yamltree.Quote(field) + "; the playbook declares no params"
	case of == typeParams:
		return CodeUnknownParam, "unknown param " + yamltree.Quote(field) + hint
	case of == typeResults:
		return CodeBadExpression, "unknown stage " + yamltree.Quote(field) + hint
	case strings.HasPrefix(of, typeStage):
		return CodeBadExpression, "stage " + strings.TrimPrefix(of, typeStage) + " has no step " + yamltree.Quote(field) + hint
	case of == typeNode:
		hint += " (custom attributes are in node.attributes)"
	}
	return CodeBadExpression, of + " has no field " + yamltree.Quote(field) + hint
}

func (s *Scope) unknownName(text, name string, k Kind) string {
	known := []string{"params", "run", "cluster", "node", "nodes", "results"}
	if regexp.MustCompile(`\b` + regexp.QuoteMeta(name) + `\s*\(`).MatchString(text) {
		if name == "secret" {
			return misusedSecret(k)
		}
		return "unknown function " + yamltree.Quote(name) + spelling.Hint(name, slices.Sorted(maps.Keys(s.cluster.Functions())))
	}
	switch {
	case k.overReadings():
		return s.unknownReading(name)
	case k == ForExpect:
		known = append(known, "result")
	case k == ForEffect:
		known = append(known, "before")
		if slices.Contains(s.Effects, name) {
			return name + " cannot be part of an expression; write wait_for: " + name + ", and check the rest with health"
		}
	case name == "before":
		return "the variable before (the node's state before the step) is available only in a step's wait_for"
	}
	if k == ForGuard {
		known = slices.DeleteFunc(known, func(name string) bool { return name == "node" })
		if name == "node" || strings.HasPrefix(name, "node.") {
			return "a guard is evaluated for the whole cluster; use nodes, not node"
		}
	}
	if k == forMessage && name == "node" {
		return "an approval message can use only params and run, not node"
	}
	if slices.Contains(known, name) {
		return name + " is a variable, not a type; { } cannot follow it"
	}
	if s.shapes[typeParams].fields[name] != nil {
		return "unknown name " + yamltree.Quote(name) + "; did you mean params." + name + "?"
	}
	return "unknown name " + yamltree.Quote(name) + yamltree.DidYouMean(name, known)
}

// withArticle returns the name of a CEL type with its article, such as "an int".
func withArticle(name string) string {
	switch {
	case strings.HasPrefix(name, "a "), strings.HasPrefix(name, "an "), strings.HasPrefix(name, "the "):
		return name
	case name == types.IntType.TypeName():
		return "an int"
	case name == types.NullType.TypeName():
		return "null"
	}
	return "a " + name
}
