package record

import (
	"fmt"
	"strings"
)

// MaxPlaybookText is how many bytes a file of playbooks may have.
const MaxPlaybookText = 1 << 20

// Problem is one error in a playbook's text, with its position and a message that says how to fix it.
type Problem struct {
	File    string `json:"file,omitempty"`
	Line    int    `json:"line"`           // starts at 1; 0 if the problem has no position
	Column  int    `json:"column"`         // from 1, in characters
	Path    string `json:"path,omitempty"` // such as spec.stages[0].steps[1].action
	Code    string `json:"code"`           // stable: see the reference
	Message string `json:"message"`
}

func (p Problem) String() string {
	if p.Line == 0 {
		return p.Message
	}
	file := p.File
	if file == "" {
		file = "playbook"
	}
	return fmt.Sprintf("%s:%d:%d: %s", file, p.Line, p.Column, p.Message)
}

// Problems lists all errors in a text, in line order.
type Problems []Problem

func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i, problem := range p {
		lines[i] = problem.String()
	}
	return strings.Join(lines, "\n")
}
