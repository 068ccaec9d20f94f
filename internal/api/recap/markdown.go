package recap

import (
	"regexp"
	"strings"
	"unicode"
)

// maxLine is the maximum number of characters in a table cell or in a line of a code block.
const maxLine = 500

// terminalCode matches ECMA-48 terminal escapes: control sequences, strings such as links and titles, and short escapes.
var terminalCode = regexp.MustCompile(`(?:\x1b\[|\x{9b})[0-?]*[ -/]*[@-~]|\x1b[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)?|\x1b[ -/]*[0-~]`)

// oneLine reduces untrusted text to a single line of at most maxLine printable characters.
func oneLine(text string) string {
	runes := []rune(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsPrint(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		}
		return -1
	}, terminalCode.ReplaceAllString(text, "")))
	if len(runes) > maxLine {
		runes = append(runes[:maxLine-1], '…')
	}
	return strings.TrimRight(string(runes), " ")
}

// inline escapes text for a Markdown table cell or heading.
func inline(text string) string {
	runes := []rune(strings.TrimSpace(oneLine(text)))
	inWord := func(i int) bool {
		return i >= 0 && i < len(runes) && (unicode.IsLetter(runes[i]) || unicode.IsDigit(runes[i]))
	}
	var out strings.Builder
	for i, r := range runes {
		if strings.ContainsRune("\\`*[]<>|&~$", r) || r == '_' && !(inWord(i-1) && inWord(i+1)) {
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}

// markdown builds a Markdown document. All methods except paragraph escape their input.
type markdown struct{ strings.Builder }

func (m *markdown) paragraph(own string) {
	if m.Len() > 0 {
		m.WriteByte('\n')
	}
	m.WriteString(own + "\n")
}

func (m *markdown) heading(level int, text string) {
	m.paragraph(strings.Repeat("#", level) + " " + inline(text))
}

// table writes nothing if there are no rows.
func (m *markdown) table(columns []string, rows [][]string) {
	if len(rows) == 0 {
		return
	}
	lines := []string{"| " + strings.Join(columns, " | ") + " |", "|" + strings.Repeat("---|", len(columns))}
	for _, row := range rows {
		line := "|"
		for _, cell := range row {
			line += " " + inline(cell) + " |"
		}
		lines = append(lines, line)
	}
	m.paragraph(strings.Join(lines, "\n"))
}

// block writes a code block. Its fence is longer than any run of backticks in the lines.
func (m *markdown) block(lines []string) {
	clean := make([]string, len(lines))
	for i, line := range lines {
		clean[i] = oneLine(line)
	}
	body, fence := strings.Join(clean, "\n"), "```"
	for strings.Contains(body, fence) {
		fence += "`"
	}
	m.paragraph(fence + "text\n" + body + "\n" + fence)
}

// lastLines returns the last lines of command output. If a line was overwritten after a carriage return, only its final text is
// kept.
func lastLines(output string, most int) (lines []string) {
	output = strings.TrimRight(output, " \t\r\n")
	if output == "" {
		return nil
	}
	for line := range strings.SplitSeq(output, "\n") {
		line = strings.TrimRight(line, "\r")
		lines = append(lines, line[strings.LastIndex(line, "\r")+1:])
	}
	return lines[max(0, len(lines)-most):]
}
