package yamltree

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// wrapped matches a string in typographic quotes, and captures the opening quote.
var wrapped = regexp.MustCompile(`(?s)^([“”„‘’‚«»]).*[“”„‘’‚«»]$`)

// CheckText reports characters that were probably pasted by accident: invisible characters, unusual spaces, and typographic quotes
// around an unquoted string. An author who wants them can write an escape such as "\u00a0", or quote the string.
func (r *Reader) CheckText(v Value) {
	if !v.IsString() || r.Reported(v) {
		return
	}
	r.CheckLoneTag(v)
	if at, found := r.notVisible(v); at >= 0 {
		r.newer().AddInside(v, at, CodeEncoding, "%s", invisibleProblem(found))
	}
	if quote := wrapped.FindStringSubmatch(v.Text()); quote != nil && r.plain(v) {
		r.newer().Add(v, CodeBadValue, `%s is not a quote in YAML, but part of the text; use " or '`, quote[1])
	}
}

// CheckLoneTag reports an unquoted string that begins with "! ". YAML reads the "!" as an empty tag and drops it, which would
// invert an expression.
func (r *Reader) CheckLoneTag(v Value) {
	if v.IsString() && r.plain(v) && r.text.loneTagAt(v.node.Line, v.node.Column) {
		r.newer().Add(v, CodeYAML, "YAML would drop the !; %s", negationHint)
	}
}

// loneTag matches a standalone "!", optionally preceded by an anchor.
var loneTag = regexp.MustCompile(`(?:&[\w-]+[ \t]+)?!(?:[ \t]|$)`)

// loneTagAt reports whether loneTag matches at a position. It scans the text on the first call, and caches the matches.
func (t *text) loneTagAt(line, column int) bool {
	if t.loneTags == nil {
		t.loneTags = map[[2]int]bool{}
		for number := 1; number <= len(t.starts); number++ {
			content, from, at := t.line(number), 0, 1
			if !strings.Contains(content, "!") {
				continue
			}
			for _, found := range loneTag.FindAllStringIndex(content, -1) {
				from, at = found[0], at+utf8.RuneCountInString(content[from:found[0]])
				t.loneTags[[2]int{number, at}] = true
			}
		}
	}
	return t.loneTags[[2]int{line, column}]
}

// CheckTexts runs CheckText on every string in v.
func (r *Reader) CheckTexts(v Value) {
	r.CheckText(v)
	for _, item := range v.Items() {
		r.CheckTexts(item)
	}
	if v.IsMapping() {
		object, _ := r.Object(v)
		for _, key := range object.Keys() {
			r.CheckTexts(object.Untyped(key))
		}
	}
}

// notVisible returns the first unescaped invisible character in a string, and its index in characters. The index is -1 if there is none.
func (r *Reader) notVisible(v Value) (at int, found rune) {
	text := v.Text()
	if at, _ := Invisible(text); at < 0 {
		return -1, 0
	}
	var source *scalarReader // nil if the string has no escapes, or its source text cannot be located
	if r.text != nil && v.node.Style&yaml.DoubleQuotedStyle != 0 {
		r.followed++
		if r.followed > 2*maxProblems { // limit the work, because each call scans the whole line
			return -1, 0
		}
		source = r.text.reader(v.node)
	}
	before := rune(0)
	for i, c := range text {
		escaped := source != nil && strings.HasPrefix(source.rest(), `\`)
		if !escaped && hides(before, text[i:]) {
			return at, c
		}
		if source != nil && !source.next(c) {
			source = nil
		}
		before = c
		at++
	}
	return -1, 0
}

// Invisible finds the first invisible character or unusual space in text. It returns the index in characters, and an error message.
// The index is -1 if there is none.
func Invisible(text string) (at int, problem string) {
	before := rune(0)
	for i, c := range text {
		if hides(before, text[i:]) {
			return at, invisibleProblem(c)
		}
		before = c
		at++
	}
	return -1, ""
}

func invisibleProblem(c rune) string {
	return fmt.Sprintf(`has a %s here: replace it with a space, or remove it; if it is meant, write "\u%04x" in double quotes`, nameInvisible(c), c)
}

// hides reports whether the remaining text begins with an invisible character or an unusual space. Joiners, variation selectors,
// fillers and wide spaces are allowed after a non-ASCII character, because many scripts and emoji need them.
func hides(before rune, rest string) bool {
	const keycap, blankBraille = "\ufe0f\u20e3", 0x2800
	switch c, _ := utf8.DecodeRuneInString(rest); {
	case c < utf8.RuneSelf, strings.HasPrefix(rest, keycap):
		return false
	case c == 0x200c, c == 0x200d, c == 0x3000, c >= 0xe0020 && c <= 0xe007f, c == blankBraille,
		unicode.In(c, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point):
		return before < utf8.RuneSelf
	default:
		return isInvisible(c)
	}
}
