package record

import "strings"

// Explanation is a message for people, in three parts. The API adds it to errors, warnings and waits; it is never stored.
// Its wording can change between versions, so programs should read codes and data instead.
type Explanation struct {
	// Headline is one short clause that is true and useful on its own. It starts in lower case and has no full stop, so it can
	// follow a label.
	Headline string `json:"headline"`
	// Cause says why, in sentences. Show each item on its own line.
	Cause []string `json:"cause,omitempty"`
	// Advice says what to do, or what happens next. It is empty if there is nothing to do.
	Advice string `json:"advice,omitempty"`
	// Command is a command line that carries out the advice.
	Command string `json:"command,omitempty"`
}

// Details returns the lines that a terminal shows below the headline.
func (e *Explanation) Details() []string {
	lines := append([]string{}, e.Cause...)
	if e.Advice != "" {
		lines = append(lines, e.Advice)
	}
	if e.Command != "" {
		lines = append(lines, "  "+e.Command)
	}
	return lines
}

// String returns the headline, with the details indented below it.
func (e *Explanation) String() string {
	return strings.Join(append([]string{e.Headline}, e.Details()...), "\n  ")
}

// Line returns the whole explanation in one line. It is the message of an error or a wait.
func (e *Explanation) Line() string {
	parts := append(append([]string{}, e.Cause...), e.Advice)
	if e.Command != "" {
		parts = append(parts, "To do that, run: "+e.Command) // the Ansible role looks for "run: replictl"
	}
	line, separator := e.Headline, ". "
	for _, part := range parts {
		if part == "" {
			continue
		}
		if strings.TrimRight(line, ".?!…") != line {
			separator = " "
		}
		line += separator + strings.ReplaceAll(part, "\n", " ")
		separator = "; " // a part without a full stop may end with a command or a path
	}
	return line
}

// Summary returns the headline and the cause in one line, without a final full stop. It fits a table cell, or another sentence.
func (e *Explanation) Summary() string {
	if len(e.Cause) == 0 {
		return e.Headline
	}
	return strings.TrimSuffix((&Explanation{Headline: e.Headline, Cause: e.Cause}).Line(), ".")
}

// Explained returns the error's explanation. If it has none, the message serves as the headline.
func (e *Error) Explained() *Explanation {
	switch {
	case e.Explanation != nil:
		return e.Explanation
	case e.Message != "":
		return &Explanation{Headline: e.Message}
	}
	return &Explanation{Headline: e.Code}
}

// Explained returns the wait's explanation. If it has none, the message serves as the headline.
func (w *Wait) Explained() *Explanation {
	if w.Explanation != nil {
		return w.Explanation
	}
	return &Explanation{Headline: w.Message}
}
