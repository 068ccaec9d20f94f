package expr

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Template reads the args of a step. It returns nil if there are none.
func (r *Reader) Template(v yamltree.Value, stage int) *Template {
	if o, ok := r.YAML.Object(v); !ok || len(o.Keys()) == 0 {
		return nil
	}
	r.YAML.CheckUntyped(v)
	t := &Template{kind: forArgs, written: v.Decode()}
	t.root = r.part(v, stage, "", t)
	return t
}

// part compiles one value of a template. pointer is the value's JSON Pointer (RFC 6901) within the args.
func (r *Reader) part(v yamltree.Value, stage int, pointer string, t *Template) part {
	before := len(t.exprs) + len(t.secrets)
	var built part
	switch {
	case v.IsMapping():
		o, _ := r.YAML.Object(v)
		object := objectPart{}
		for _, key := range o.Keys() {
			object[key] = r.part(o.Untyped(key), stage, pointer+"/"+pointerEscapes.Replace(key), t)
		}
		built = object
	case v.IsList():
		items := v.Items()
		list := make(listPart, len(items))
		for i, item := range items {
			list[i] = r.part(item, stage, pointer+"/"+strconv.Itoa(i), t)
		}
		built = list
	case v.IsString() && strings.Contains(v.Text(), "${"):
		return r.textPart(v, stage, pointer, t)
	case v.IsString() && v.Line() > 0 && otherTemplate.MatchString(v.Text()):
		r.YAML.AddInside(v, utf8.RuneCountInString(v.Text()[:otherTemplate.FindStringIndex(v.Text())[0]]), CodeBadExpression,
			"{{ … }} is not an expression here: write ${…}; for the text itself write ${'{{ … }}'}")
	}
	if built == nil {
		return literal{v.Decode()}
	}
	if len(t.exprs)+len(t.secrets) == before {
		// The template has no expressions, but resolving it still unescapes $${ to ${.
		plain, _ := built.resolve(nil, &resolution{})
		return literal{plain}
	}
	return built
}

// otherTemplate matches our variables in the template syntax of other tools, such as {{ params.x }}.
var otherTemplate = regexp.MustCompile(`\{\{-?\s*(params|node|nodes|run|results)\b`)

// textPart reads a string that contains ${.
func (r *Reader) textPart(v yamltree.Value, stage int, pointer string, t *Template) part {
	var pieces textPart
	var text strings.Builder
	rest, at := v.Text(), 0 // "at" is the character index at which "rest" begins
	skip := func(size int) {
		at += utf8.RuneCountInString(rest[:size])
		rest = rest[size:]
	}
	for rest != "" {
		dollar := strings.Index(rest, "${")
		if dollar < 0 {
			text.WriteString(rest)
			break
		}
		if dollar > 0 && rest[dollar-1] == '$' {
			text.WriteString(rest[:dollar-1] + "${")
			skip(dollar + 2)
			continue
		}
		text.WriteString(rest[:dollar])
		skip(dollar)
		end := exprEnd(rest[2:])
		if end < 0 {
			r.YAML.AddInside(v, at, CodeBadExpression, "${ is not closed with }; write $${ for a literal ${")
			return literal{v.Text()}
		}
		source := rest[2 : 2+end]
		if text.Len() > 0 {
			pieces = append(pieces, text.String())
			text.Reset()
		}
		if s := r.secret(v, source, at+2, pointer, t); s != nil {
			pieces = append(pieces, s)
		} else {
			e := r.compile(v, source, at+2, t.kind, stage)
			if e == nil {
				e = &Expr{text: source} // never evaluated, since a problem was reported
			}
			t.exprs = append(t.exprs, e)
			pieces = append(pieces, e)
		}
		skip(2 + end + 1)
	}
	if text.Len() > 0 {
		pieces = append(pieces, text.String())
	}
	switch {
	case len(pieces) == 0:
		return literal{""}
	case len(pieces) > 1:
		return pieces
	}
	switch piece := pieces[0].(type) {
	case *Expr:
		return whole{piece}
	case *secret:
		return pieces
	default:
		return literal{piece}
	}
}

// exprEnd returns the index of the } that ends the expression at the start of s, or -1. It skips strings and nested braces.
func exprEnd(s string) int {
	depth := 0
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '{':
			depth++
		case '}':
			if depth == 0 {
				return i
			}
			depth--
		case '"', '\'':
			size := stringEnd(s[i:], i > 0 && (s[i-1] == 'r' || s[i-1] == 'R') && !identBefore(s[:i-1]))
			if size < 0 {
				return -1
			}
			i += size - 1
		}
	}
	return -1
}

// identBefore reports whether s ends in an identifier. A following "r" then belongs to that identifier, and does not start a raw
// string such as r"" or br"".
func identBefore(s string) bool {
	if s == "" {
		return false
	}
	c := s[len(s)-1]
	if c == 'b' || c == 'B' {
		return identBefore(s[:len(s)-1])
	}
	return c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// stringEnd returns the length of the CEL string at the start of s, or -1 if it does not end. A raw string has no escapes.
func stringEnd(s string, raw bool) int {
	quotes := s[:1]
	if triple := strings.Repeat(quotes, 3); strings.HasPrefix(s, triple) {
		quotes = triple
	}
	for i := len(quotes); i < len(s); i++ {
		switch {
		case s[i] == '\\' && !raw:
			i++
		case strings.HasPrefix(s[i:], quotes):
			return i + len(quotes)
		}
	}
	return -1
}

// maxSecrets is the maximum number of secret references in a step's args.
const maxSecrets = 100

// secret is a ${secret('name')} in args. Only the agent knows its value, so the text stays as it was written.
type secret struct {
	text string
	ref  record.SecretRef // ref.At is set when the template is resolved
}

// pointerEscapes escapes a key for a JSON Pointer.
var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

var (
	secretCall = regexp.MustCompile(`^\s*secret\(\s*(?:'([^'\\]*)'|"([^"\\]*)")\s*\)\s*$`)
	secretName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,126}[A-Za-z0-9])?$`)
)

// secret parses source as secret('name'), and returns nil for any other expression. "at" is the character index of source within v.
func (r *Reader) secret(v yamltree.Value, source string, at int, pointer string, t *Template) *secret {
	call := secretCall.FindStringSubmatch(source)
	if call == nil || t.kind != forArgs {
		return nil
	}
	name := call[1] + call[2]
	if !secretName.MatchString(name) {
		r.YAML.AddInside(v, at, CodeBadExpression, "%s is not a valid name of a secret; use letters, digits, '.', '_' and '-'", yamltree.Quote(name))
	}
	t.secrets = append(t.secrets, name)
	if len(t.secrets) == maxSecrets+1 {
		r.YAML.AddInside(v, at, yamltree.CodeTooLarge, "the args of a step cannot name more than %d secrets", maxSecrets)
	}
	return &secret{"${" + source + "}", record.SecretRef{Name: name, Path: pointer}}
}

// misusedSecret returns the error message for a call of secret() that is outside args, or is part of a larger expression.
func misusedSecret(k Kind) string {
	if k == forArgs {
		return "secret has to be alone in its ${…}, with the name of the secret in quotes, such as ${secret('admin')}: " +
			"the agent puts the value there, and no expression sees it"
	}
	return "secret can only be used in the args of a step, as ${secret('admin')}: the agent puts the value there, and no expression sees it"
}

// Message compiles a message. The length limit applies both to the source and to the evaluated text.
func (r *Reader) Message(v yamltree.Value, most, stage int) *Message {
	text, ok := r.YAML.String(v, most)
	if !ok {
		return nil
	}
	if !strings.Contains(text, "${") {
		return &Message{text, literal{text}, most}
	}
	return &Message{text, r.textPart(v, stage, "", &Template{kind: forMessage}), most}
}
