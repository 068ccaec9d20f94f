package yamltree

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/internal/charset"
	"github.com/replicante-io/playbooks/record"
)

// Parse parses a YAML or JSON text up to the given size limit in bytes, and returns the roots of its documents. It skips documents
// that are empty or unsafe to walk. Problems are collected in the returned Reader. The file name is used only in messages.
func Parse(file string, data []byte, limit int) (*Reader, []Value) {
	r := &Reader{file: file}
	content, problem := decode(data, limit)
	if problem != nil {
		problem.File = file
		r.problems = record.Problems{*problem}
		return r, nil
	}
	r.source, r.text = content, newText(withoutDirective(withoutInnerMarks(content)))
	roots, problem := r.text.documents()
	if problem != nil {
		problem.File = file
		r.problems = append(r.problems, *problem)
	}
	var walkable []Value
	for _, root := range roots {
		if r.check(root) {
			walkable = append(walkable, Value{node: root})
		}
	}
	return r, walkable
}

// Load builds a tree from a Go value, as if it had been parsed from YAML. If the tree is unsafe to walk, Load returns the zero
// Value. The Reader's problems have no lines or columns.
func Load(value any) (*Reader, Value, error) {
	normal, err := record.Normalize(value)
	if err != nil {
		return nil, Value{}, err
	}
	r, root := &Reader{}, treeOf(normal)
	if !r.check(root) {
		return r, Value{}, nil
	}
	return r, Value{node: root}, nil
}

// decode converts the data to a string. It returns a problem if the data is not valid text.
func decode(data []byte, limit int) (string, *record.Problem) {
	var err error
	if len(data) <= limit {
		data, err = charset.Decode(data)
	}
	switch {
	case err != nil:
		return "", &record.Problem{Line: 1, Column: 1, Code: CodeEncoding, Message: "the text cannot be read: " + err.Error()}
	case len(data) > limit: // as it is saved, or in UTF-8
		return "", &record.Problem{Line: 1, Column: 1, Code: CodeTooLarge,
			Message: fmt.Sprintf("the text has %d bytes; at most %d are allowed", len(data), limit)}
	}
	content := string(data)
	for i := 0; i < len(content); {
		r, size := utf8.DecodeRuneInString(content[i:])
		message := ""
		switch {
		case r == utf8.RuneError && size == 1:
			message = fmt.Sprintf("the byte 0x%02x is not valid UTF-8; save the text as UTF-8", content[i])
		case r == 0:
			message = "the text contains a NUL character; if it is UTF-16 without a byte-order mark, or UTF-32, save it as UTF-8"
		case !printable(r):
			message = fmt.Sprintf("the control character U+%04X is not allowed; remove it", r)
		}
		if message != "" {
			line, column := newText(content[:i]).place(i)
			return "", &record.Problem{Line: line, Column: column, Code: CodeEncoding, Message: message}
		}
		i += size
	}
	return content, nil
}

// printable reports whether YAML allows a character. See section 5.1 of the YAML 1.2 specification.
func printable(r rune) bool {
	switch {
	case r == '\t', r == '\n', r == '\r', r == 0x85:
		return true
	case r < 0x20, r >= 0x7f && r < 0xa0, r == 0xfffe, r == 0xffff:
		return false
	}
	return true
}

// documents returns the roots of all documents up to the first syntax error. Empty documents are left out.
func (t *text) documents() ([]*yaml.Node, *record.Problem) {
	var roots []*yaml.Node
	failure := scan(t.content, func(root *yaml.Node) {
		if !isNull(root) {
			roots = append(roots, root)
		}
	})
	if failure == "" {
		return roots, nil
	}
	return roots, t.syntaxError(failure)
}

// syntaxError converts an error from the YAML parser to a problem with a position and a hint.
func (t *text) syntaxError(failure string) *record.Problem {
	line := t.firstBad(failure)
	content := t.line(line)
	indent := content[:len(content)-len(strings.TrimLeft(content, " \t"))]
	problem := &record.Problem{Line: line, Column: utf8.RuneCountInString(indent) + 1, Code: CodeYAML}
	if anchor, unknown := strings.CutPrefix(failure, "unknown anchor '"); unknown {
		name := strings.TrimSuffix(anchor, "' referenced")
		problem.Message = fmt.Sprintf("*%s refers to an anchor that is not defined before it; define &%s first; if it is a text, it has to be quoted", name, name)
		if at := strings.Index(content, "*"+name); at >= 0 {
			problem.Column = utf8.RuneCountInString(content[:at]) + 1
		}
	} else if tab := strings.IndexByte(indent, '\t'); tab >= 0 {
		problem.Message = "YAML cannot be indented with tabs; use spaces"
		problem.Column = utf8.RuneCountInString(content[:tab]) + 1
	} else if at, column, hint := t.mistake(line); hint != "" {
		problem.Line, problem.Column, problem.Message = at, column, hint+" (not valid YAML: "+failure+")"
	} else if at := anchorMistake.FindStringIndex(unquoted(content)); strings.HasPrefix(failure, anchorFailure) && at != nil {
		problem.Column = utf8.RuneCountInString(content[:at[1]-1]) + 1
		problem.Message = "text that begins with " + content[at[1]-1:at[1]] + " has to be quoted (not valid YAML: " + failure + ")"
	} else {
		problem.Message = "this is not valid YAML: " + failure + failureHint(failure) + t.invisibleHint(line)
	}
	return problem
}

// linePrefix matches the line number in an error from yaml.v3. The number is unreliable: it may point to the previous line, or to
// the start of the enclosing list or mapping.
var linePrefix = regexp.MustCompile(`^(?:line \d+: )?`)

// scan calls found() with the root of each document. It returns the parser's error message, or "" on success.
func scan(content string, found func(root *yaml.Node)) (failure string) {
	defer func() {
		// The parser panics on a few texts with comments in odd places. Such input must not crash the program.
		if panicked := recover(); panicked != nil {
			failure = fmt.Sprint(panicked)
		}
	}()
	decoder := yaml.NewDecoder(strings.NewReader(content))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); err != nil {
			if errors.Is(err, io.EOF) {
				return ""
			}
			message := strings.TrimPrefix(err.Error(), "yaml: ")
			return message[len(linePrefix.FindString(message)):]
		}
		if document.Kind == yaml.DocumentNode && len(document.Content) == 1 {
			found(document.Content[0])
		}
	}
}

// firstBad finds the line of a syntax error, by searching for the shortest prefix of the text that fails with the same message. The
// parser only reads forward, so later lines do not matter.
func (t *text) firstBad(failure string) int {
	return 1 + sort.Search(len(t.starts)-1, func(i int) bool {
		return scan(t.content[:t.starts[i+1]], func(*yaml.Node) {}) == failure
	})
}
