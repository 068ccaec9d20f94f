package machine

import (
	"io"
	"regexp"
	"strings"

	"github.com/coreos/go-systemd/v22/unit"
)

// This file reads the formats in which a machine says what it does at a boot.

// SystemFile reads a file that only root can choose. Anything but a regular file, such as a link to /dev/null, counts as empty.
func SystemFile(path string) (text string, readable bool) {
	content, _, err := System().ReadFile(path)
	info, _ := System().Stat(path)
	return string(content), err == nil || info == nil || !info.Mode().IsRegular()
}

// skipped matches what systemd skips, and go-systemd misreads: a byte-order mark, a comment within a continued line or with a backslash at
// its end, and the CR after a backslash.
var skipped = regexp.MustCompile(`(?m)\A\x{feff}|^[ \t]*[#;].*\n?|\r$`)

// UnitSettings returns the settings of a unit file or a drop-in, each as one line of the form Key=Value. It fails for a line that is no
// setting, although systemd only warns of that.
func UnitSettings(text string) ([]string, error) {
	const section = "[None]\n" // go-systemd would silently drop all text before the first section
	options, err := unit.DeserializeOptions(shortReads{strings.NewReader(section + skipped.ReplaceAllString(text, ""))})
	if err != nil {
		return nil, err
	}
	settings := make([]string, len(options))
	for i, o := range options {
		settings[i] = o.Name + "=" + strings.TrimSpace(strings.ReplaceAll(o.Value, "\\\n", " "))
	}
	return settings, nil
}

// shortReads lifts go-systemd's limit of 2 KiB for a line, because systemd allows 1 MiB. The library applies its limit only
// to what it has buffered.
type shortReads struct{ io.Reader }

func (r shortReads) Read(p []byte) (int, error) {
	return r.Reader.Read(p[:min(len(p), unit.SYSTEMD_LINE_MAX/2)])
}

var (
	assignment = regexp.MustCompile(`(?s)^[ \t]*(\w+)[ \t]*=[ \t]*((?:"(?:[^"\\]|\\.)*"|'[^']*'|[ \t])*)((?:[^\n\\]|\\.)*)`)
	quoted     = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|'[^']*'`)
	word       = regexp.MustCompile(`(?s)(?:"(?:[^"\\]|\\.)*"|'[^']*'|\S)+`)
	escaped    = regexp.MustCompile(`(?s)\\.`)
)

// Assignment reads NAME=VALUE at the beginning of the text of an environment file. Its size is 0 if the text begins otherwise.
func Assignment(text string) (name, value string, size int) {
	parts := assignment.FindStringSubmatch(text)
	if parts == nil {
		return "", "", 0
	}
	return parts[1], unquote(strings.Join(quoted.FindAllString(parts[2], -1), "")) + unescape(strings.TrimSpace(parts[3])), len(parts[0])
}

func unescape(text string) string {
	return escaped.ReplaceAllStringFunc(text, func(found string) string { return strings.TrimPrefix(found[1:], "\n") })
}

func unquote(text string) string {
	return quoted.ReplaceAllStringFunc(text, func(found string) string {
		if found[0] == '\'' {
			return found[1 : len(found)-1]
		}
		return unescape(found[1 : len(found)-1])
	})
}

// SplitWords splits the value of a variable into arguments.
func SplitWords(text string) (words []string) {
	for _, found := range word.FindAllString(text, -1) {
		words = append(words, unquote(found))
	}
	return words
}
