package units

import (
	"io"
	"regexp"
	"strings"

	"github.com/coreos/go-systemd/v22/unit"
)

// skipped matches what systemd skips, and go-systemd misreads: a byte-order mark, a comment within a continued line or with a backslash at
// its end, and the CR after a backslash.
var skipped = regexp.MustCompile(`(?m)\A\x{feff}|^[ \t]*[#;].*\n?|\r$`)

// Settings returns the settings of a unit file or a drop-in, each as one line of the form Key=Value. It fails for a line that is no
// setting, although systemd only warns of that.
func Settings(text string) ([]string, error) {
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
