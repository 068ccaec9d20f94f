package agent

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strings"

	"github.com/replicante-io/playbooks/internal/charset"
)

// WhyNoStart explains why a program cannot be started and how to fix that, or returns "". It also returns "" for a file that it may
// not read, because the agent may run as a different user than the caller.
func WhyNoStart(program string) string {
	if !strings.Contains(program, "/") {
		path, err := exec.LookPath(program)
		if err != nil {
			return "is not in the PATH of this check; install it, or write its full path"
		}
		program = path
	}
	switch info, err := os.Stat(program); {
	case errors.Is(err, fs.ErrNotExist):
		return "does not exist; install it, or correct the path"
	case err != nil:
		return ""
	case !info.Mode().IsRegular():
		return "is not a file; write the path of a program"
	case info.Mode()&0o111 == 0:
		return "is not executable; run chmod +x on it"
	}
	file, _ := openRegular(program)
	if file == nil {
		return ""
	}
	defer file.Close()
	return whyNoScript(readHead(file))
}

// whyNoScript checks the first bytes of a program for mistakes that keep a script from starting.
func whyNoScript(head []byte) string {
	line, _, _ := strings.Cut(string(head), "\n")
	interpreter, script := strings.CutPrefix(line, "#!")
	switch decoded, _ := charset.Decode(head); {
	case !bytes.Equal(decoded, head): // the kernel decodes nothing
		return "begins with a byte-order mark, or is UTF-16; save it as UTF-8 without the mark, so that #! comes first"
	case !script && bytes.IndexByte(head, 0) >= 0: // a binary
		return ""
	case !script:
		return "does not begin with #!; add a first line such as #!/bin/sh"
	case strings.HasSuffix(line, "\r"):
		return "has Windows line ends (CR LF); save it with LF, for example with dos2unix"
	}
	if words := strings.Fields(interpreter); len(words) > 0 {
		if _, err := os.Stat(words[0]); errors.Is(err, fs.ErrNotExist) {
			return "needs " + words[0] + ", which does not exist; install that, or correct the first line"
		}
	}
	return ""
}
