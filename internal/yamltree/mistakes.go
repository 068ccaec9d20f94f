package yamltree

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// invisible holds the names of common invisible characters and unusual spaces.
var invisible = map[rune]string{
	0xa0: "no-break space", 0xad: "soft hyphen", 0x2007: "figure space", 0x200b: "zero-width space", 0x200c: "zero-width non-joiner",
	0x200d: "zero-width joiner", 0x200e: "left-to-right mark", 0x200f: "right-to-left mark", 0x202f: "narrow no-break space",
	0x2060: "word joiner", 0xfe0f: "variation selector", 0x3000: "ideographic space", 0xfeff: "zero-width no-break space (byte order mark)",
}

// isInvisible reports whether r is a non-ASCII space or an invisible formatting character.
func isInvisible(r rune) bool { return r > 0x7f && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r)) }

// nameInvisible names a character for a message.
func nameInvisible(r rune) string {
	if name, ok := invisible[r]; ok {
		return fmt.Sprintf("%s (U+%04X)", name, r)
	}
	return fmt.Sprintf("invisible character (U+%04X)", r)
}

// invisibleRemedy says what to do about an invisible character.
func invisibleRemedy(r rune) string {
	if r == 0xfeff {
		return "remove it; if two files were joined here, put a line with --- between them"
	}
	return "replace it with a space, or remove it"
}

// innerMark matches a byte order mark directly before or after the "---" that starts another document.
var innerMark = regexp.MustCompile(`(?m)^(---(?:[ \t].*)?\r?\n(?:[ \t]*(?:#.*)?\r?\n)*)\x{feff}|^\x{feff}(---|#|%YAML)`)

// withoutInnerMarks removes the byte order marks left by concatenating files. YAML allows a mark before each document, but the
// parser does not.
func withoutInnerMarks(content string) string {
	if !strings.Contains(content, "\ufeff") {
		return content
	}
	return innerMark.ReplaceAllString(content, "$1$2")
}

// invisibleHint returns a hint about the first invisible character in a line, or "". Such a character may be the real cause of a
// problem in that line.
func (t *text) invisibleHint(line int) string {
	content := t.line(line)
	at := strings.IndexFunc(content, isInvisible)
	if at < 0 {
		return ""
	}
	r, _ := utf8.DecodeRuneInString(content[at:])
	return fmt.Sprintf("; column %d of this line is a %s: %s", utf8.RuneCountInString(content[:at])+1, nameInvisible(r), invisibleRemedy(r))
}

// checkVisible reports invisible characters at the start or end of an unquoted scalar, or anywhere in an unquoted key. They are
// never intended in those places.
func (c *treeCheck) checkVisible(n *yaml.Node, key bool) {
	if c.text == nil || n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		return
	}
	text, first := n.Value, -1
	switch {
	case key:
		first = strings.IndexFunc(text, isInvisible)
	case text != strings.TrimLeftFunc(text, isInvisible):
		first = 0
	case text != strings.TrimRightFunc(text, isInvisible):
		first = len(strings.TrimRightFunc(text, isInvisible))
	}
	if first < 0 {
		return
	}
	r, _ := utf8.DecodeRuneInString(text[first:])
	place := *n
	place.Line, place.Column = c.text.inside(n, utf8.RuneCountInString(text[:first]))
	c.addOnce(Value{node: n}, CodeEncoding, "column %d of this line is a %s: %s; if it is meant, quote the text",
		place.Column, nameInvisible(r), invisibleRemedy(r))
}

// checkSpaceAfterColon reports {a:1}, which YAML parses as the key "a:1" without a value.
func (c *treeCheck) checkSpaceAfterColon(key, value *yaml.Node) {
	colon := strings.IndexByte(key.Value, ':')
	if c.text == nil || c.reported[key] || key.Style != 0 || colon < 1 || !isNull(value) || value.Value != "" {
		return
	}
	c.addOnce(Value{node: key}, CodeYAML, "%s is a key without a value: a space is missing after the colon; if it is meant, quote it",
		Quote(key.Value))
}

var (
	expressionMistake = regexp.MustCompile(`\$\{`)
	templateMistake   = regexp.MustCompile(`\{\{`)
)

const (
	expressionHint = "text that contains ${…} has to be quoted here, as in \"${params.x}\""
	templateHint   = "{{ … }} is not an expression here: write \"${…}\", with the quotes"
)

// anchorFailure is the parser's message for a * or & without an anchor name. anchorMistake locates that character.
const anchorFailure = "did not find expected alphabetic or numeric character"

var anchorMistake = regexp.MustCompile(`(?:^|[\s\[{,:-])[*&]`)

// failureHints pairs prefixes of the parser's error messages with hints.
var failureHints = []struct{ failure, hint string }{
	{"mapping values are not allowed in this context", "text that contains a colon and a space has to be quoted"},
	{"found character that cannot start any token", "text that begins with @, % or ` has to be quoted, and tabs cannot indent"},
	{"did not find expected key", "check the indentation of this line: keys of one mapping begin in the same column"},
	{"did not find expected '-' indicator", "check the indentation of this line: items of one list begin with - in the same column"},
	{"did not find expected ',' or", "inside {…} and […], text that contains a comma, a colon, a bracket or a quote has to be quoted as a whole"},
	{"did not find expected node content", "a value is missing, or there is an extra bracket or comma"},
	{"could not find expected ':'", "a key is followed by a colon and a space, as in batch: 1"},
	{"did not find expected comment or line break", "text that begins with > or | has to be quoted"},
	{anchorFailure, "text that begins with * or & has to be quoted"},
	{"found unexpected end of stream", "a quote is opened and not closed"},
}

func failureHint(failure string) string {
	for _, known := range failureHints {
		if strings.HasPrefix(failure, known.failure) {
			return "; " + known.hint
		}
	}
	return ""
}

// quotedPart matches a value that begins with a quoted part and continues after it, such as: "zone" in node.attributes.
var quotedPart = regexp.MustCompile(`(?:: +|- +)("[^"]*"|'[^']*') +[^\s#,:}\]]`)

const quotedPartHint = "a quoted string ends at the next quote: put the whole text in quotes of the other kind, as in '\"a\" in node.attributes'"

// invisibleSeparator matches an invisible character that is used as indentation, or between a key and its value.
var invisibleSeparator = regexp.MustCompile(`(^[ \t]*|: *|- *)[\p{Cf}\x{a0}\x{2000}-\x{200a}\x{202f}\x{205f}\x{3000}]`)

// reservedStart matches a value that begins with a character that YAML reserves, such as the ! of a negation.
var reservedStart = regexp.MustCompile(`(?:^ *(?:- +)+|(?:^ *(?:- +)*|[{,] *)[\w.-]+: +(?:\[ *)?)(?:&[\w-]+ +)?([!@%` + "`])")

const negationHint = "text that begins with ! has to be quoted: put the expression in quotes, as in '!has(node.role)'"

// reservedHint is the hint for a value that begins with a reserved character.
func reservedHint(first string) string {
	switch first {
	case "!":
		return negationHint
	case "`":
		return "text that begins with ` has to be quoted: put it in quotes, as in 'text'; backticks are not quotes in YAML"
	}
	return "text that begins with " + first + " has to be quoted: put it in quotes"
}

// mistake searches near a syntax error for a common mistake, such as the template syntax of another tool. It returns the position
// and a hint. It also checks the adjacent lines, because the parser may notice a mistake one line late.
func (t *text) mistake(line int) (at, column int, hint string) {
	if strings.HasPrefix(t.line(line), "```") {
		return line, 1, "``` belongs to the Markdown that the text was copied from: remove these lines"
	}
	if found := reservedStart.FindStringSubmatchIndex(unquoted(t.line(line))); found != nil {
		return line, utf8.RuneCountInString(t.line(line)[:found[2]]) + 1, reservedHint(t.line(line)[found[2]:found[3]])
	}
	for _, at := range []int{line, line - 1, line + 1} {
		content := unquoted(t.line(at))
		if found := invisibleSeparator.FindStringIndex(content); found != nil {
			r, size := utf8.DecodeLastRuneInString(content[:found[1]])
			return at, utf8.RuneCountInString(content[:found[1]-size]) + 1, "a " + nameInvisible(r) + " is not a space in YAML: " + invisibleRemedy(r)
		}
		if found := quotedPart.FindStringSubmatchIndex(t.line(at)); found != nil {
			return at, utf8.RuneCountInString(t.line(at)[:found[2]]) + 1, quotedPartHint
		}
		for _, known := range []struct {
			pattern *regexp.Regexp
			hint    string
		}{{expressionMistake, expressionHint}, {templateMistake, templateHint}} {
			if found := known.pattern.FindStringIndex(content); found != nil {
				return at, utf8.RuneCountInString(content[:found[0]]) + 1, known.hint
			}
		}
	}
	return line, 0, ""
}

// unquoted returns the line with its quoted text blanked out and its comment removed. It assumes that quotes do not span lines.
func unquoted(line string) string {
	out, quote := []byte(line), byte(0)
	for i := range out {
		c := out[i]
		switch {
		case quote == 0 && (c == '"' || c == '\'') && (i == 0 || strings.IndexByte(" \t[{,:", line[i-1]) >= 0):
			quote = c
		case quote == 0 && c == '#' && (i == 0 || line[i-1] == ' '):
			return string(out[:i])
		case quote == 0:
			continue
		case c == '\\' && quote == '"' && i+1 < len(out):
			out[i+1] = ' '
		case c == quote:
			quote = 0
		}
		out[i] = ' '
	}
	return string(out)
}

var versionDirective = regexp.MustCompile(`^%YAML[ \t]+1\.[0-9]+[ \t]*(#.*)?$`)

// withoutDirective turns %YAML 1.x directives into comments. The parser accepts only version 1.1, and parses the same way without a
// directive.
func withoutDirective(content string) string {
	if !strings.Contains(content, "%YAML") {
		return content
	}
	lines := strings.SplitAfter(content, "\n")
	directives := true // directives may appear at the start of the text, and after the end of a document
	for i, line := range lines {
		bare := strings.TrimRight(line, "\r\n")
		switch {
		case directives && versionDirective.MatchString(bare):
			lines[i] = "#" + line[1:]
		case strings.TrimSpace(bare) == "..." && strings.HasPrefix(bare, "..."):
			directives = true
		case strings.TrimSpace(bare) != "" && !strings.HasPrefix(bare, "#") && !strings.HasPrefix(bare, "%"):
			directives = false
		}
	}
	return strings.Join(lines, "")
}

// templateHint returns a hint if the key's line contains {{ … }}, which YAML parses as a mapping used as a key.
func (c *treeCheck) templateHint(key *yaml.Node) string {
	if c.text == nil || !templateMistake.MatchString(unquoted(c.text.line(key.Line))) {
		return ""
	}
	return "; " + templateHint
}
