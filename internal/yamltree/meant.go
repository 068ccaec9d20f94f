package yamltree

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// wrapped is a text in quotes of a word processor, of which the first group is the first.
var wrapped = regexp.MustCompile(`(?s)^([“”„‘’‚«»]).*[“”„‘’‚«»]$`)

// CheckText reports characters of a string that nobody means: those that look like a space or like nothing, and typographic quotes around a text
// without others. Whoever means them writes an escape such as "\u00a0", or puts the quotes in quotes.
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

// CheckLoneTag reports a string without quotes that begins with ! and a space. YAML takes that for an empty tag and drops it, which would turn
// an expression into its opposite.
func (r *Reader) CheckLoneTag(v Value) {
	if v.IsString() && r.plain(v) && r.text.loneTagAt(v.node.Line, v.node.Column) {
		r.newer().Add(v, CodeYAML, "YAML would drop the !; %s", negationHint)
	}
}

// loneTag is a ! on its own, with the anchor that may come before it.
var loneTag = regexp.MustCompile(`(?:&[\w-]+[ \t]+)?!(?:[ \t]|$)`)

// loneTagAt reports whether a loneTag begins at a place. It searches the text only once.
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

// CheckTexts is CheckText for every string in v.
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

// notVisible is the first character of a string that is not what it looks like, and its index in characters; -1 if there is none.
func (r *Reader) notVisible(v Value) (at int, found rune) {
	text := v.Text()
	if at, _ := Invisible(text); at < 0 {
		return -1, 0
	}
	var source *scalarReader // nil: there are no escapes, or they cannot be told from the characters themselves
	if r.text != nil && v.node.Style&yaml.DoubleQuotedStyle != 0 {
		r.followed++
		if r.followed > 2*maxProblems { // it costs as much as the line is long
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

// Invisible finds the first character of a text that looks like a space or like nothing: its index, in characters, and what is wrong. The index is -1
// if there is none.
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

// hides reports whether the first character of rest is not what it looks like. After a letter or a symbol beyond ASCII, joiners, selectors and
// fillers are part of words and of emoji, and a wide space is the usual one.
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
