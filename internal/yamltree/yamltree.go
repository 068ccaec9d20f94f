// Package yamltree reads YAML and JSON strictly, for playbooks and for configuration files.
//
// Parse turns a file into trees that are safe to walk. Aliases cannot loop or expand without limit, and keys are unique strings.
// Parse rejects tags, merge keys, and numbers that YAML parsers interpret differently.
//
// A Reader then reads typed values from a tree. It does not stop at the first problem, but collects all problems, each with its
// line, its column and a suggested fix.
package yamltree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/record"
)

// Problems in the text of a document.
//
// The codes in this section and the following sections appear in `problems[].code`.
const (
	CodeYAML       = "yaml"        // The text is not valid YAML, or uses an unsupported feature of YAML.
	CodeEncoding   = "encoding"    // The text is not valid UTF-8 or UTF-16, or contains control or invisible characters. In a document that is already stored, invisible characters are only a warning.
	CodeTooLarge   = "too_large"   // The document, or a value in it, exceeds a size limit.
	CodeUnknownKey = "unknown_key" // The key or name does not exist.
	CodeWrongType  = "wrong_type"  // A value has the wrong type, such as a list instead of a string.
	CodeMissing    = "missing"     // A required key is missing, or a key has no value.
	CodeDuplicate  = "duplicate"   // A key or name is given twice.
	CodeBadName    = "bad_name"    // A name is not valid. The message says what is allowed.
	CodeBadValue   = "bad_value"   // A value has the right type, but is not allowed.
)

// maxProblems bounds the problems reported for one file.
const maxProblems = 500

// Reader reads values from YAML trees and collects their problems. For an invalid value, it records a problem and returns the zero
// value, so that reading can continue.
type Reader struct {
	// FullPaths makes messages start with the full path of the value, such as etcd.endpoints, instead of its last part.
	FullPaths bool

	// Newer, if set, collects the problems that earlier versions did not detect. Callers that must still accept old documents set
	// this field, and treat those problems as warnings. If Newer is nil, they are reported like any other problem.
	Newer *Reader

	file     string
	source   string              // the original text
	text     *text               // nil for a tree that was not read from text
	reported map[*yaml.Node]bool // nodes that already have a problem, and get no additional type error
	followed int                 // the number of strings whose source notVisible has scanned
	problems record.Problems
}

// Fresh returns a new Reader for the same text, with an empty list of problems.
func (r *Reader) Fresh() *Reader { return &Reader{FullPaths: r.FullPaths, file: r.file, text: r.text} }

// newer returns the Reader that collects the problems that earlier versions did not detect.
func (r *Reader) newer() *Reader {
	if r.Newer != nil {
		return r.Newer
	}
	return r
}

// Problems returns the problems found so far, in source order, without duplicates, and limited to maxProblems.
func (r *Reader) Problems() record.Problems {
	r.problems = Tidy(r.problems)
	for i := range r.problems { // add hints only after Tidy has limited the number of problems
		if p := &r.problems[i]; r.text != nil && !strings.Contains(p.Message, "(U+") {
			p.Message += r.text.invisibleHint(p.Line)
		}
	}
	return r.problems
}

// Problem returns a problem positioned at v, without recording it.
func (r *Reader) Problem(v Value, code, format string, args ...any) record.Problem {
	return record.Problem{File: r.file, Line: v.node.Line, Column: v.node.Column, Path: v.path, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Add reports a problem at v. The message starts with the path of v, if it has one.
func (r *Reader) Add(v Value, code, format string, args ...any) {
	p := r.Problem(v, code, format, args...)
	if v.path != "" {
		label := v.path
		if !r.FullPaths {
			label = v.path[strings.LastIndexByte(v.path, '.')+1:]
		}
		p.Message = label + ": " + p.Message
	}
	r.problems = append(r.problems, p)
}

// AddInside reports a problem at one character of the scalar v, counted from 0. If there are already very many problems, it uses
// the position of v instead.
func (r *Reader) AddInside(v Value, character int, code, format string, args ...any) {
	place := *v.node
	if r.text != nil && len(r.problems) <= 2*maxProblems { // limit the work, because each call scans the whole line
		place.Line, place.Column = r.text.inside(v.node, character)
	}
	r.Add(Value{&place, v.path}, code, format, args...)
}

// addOnce reports a problem at v, and suppresses later type errors for v.
func (r *Reader) addOnce(v Value, code, format string, args ...any) {
	if r.reported == nil {
		r.reported = map[*yaml.Node]bool{}
	}
	r.reported[v.node] = true
	r.Add(v, code, format, args...)
}

// Reported reports whether the checks have already found a problem with v itself.
func (r *Reader) Reported(v Value) bool { return r.reported[v.node] }

// WrongType reports that v does not have the wanted type, unless v already has a problem.
func (r *Reader) WrongType(v Value, wanted string) {
	if !r.Reported(v) {
		r.Add(v, CodeWrongType, "must be %s, not %s", wanted, v.Describe())
	}
}

// Tidy sorts problems by position, removes duplicates and limits their number.
func Tidy(problems record.Problems) record.Problems {
	slices.SortStableFunc(problems, func(a, b record.Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	// An anchored value is checked at each alias, but its problem is reported only once.
	type place struct {
		line, column  int
		path, message string
	}
	seen := map[place]bool{}
	problems = slices.DeleteFunc(problems, func(p record.Problem) bool {
		key := place{p.Line, p.Column, "", p.Message}
		if p.Line == 0 {
			key.path = p.Path
		}
		twice := seen[key]
		seen[key] = true
		return twice
	})
	if len(problems) > maxProblems {
		last := problems[maxProblems]
		last.Path, last.Code = "", CodeTooLarge
		last.Message = fmt.Sprintf("and %d more problems", len(problems)-maxProblems)
		problems = append(problems[:maxProblems:maxProblems], last)
	}
	return problems
}
