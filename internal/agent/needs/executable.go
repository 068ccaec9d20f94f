package needs

import (
	"bufio"
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// Executable is the file that the next start of a process runs.
type Executable struct {
	Path string
	// Changed is true if the process runs another file.
	Changed bool
	// Stamp changes when the file does.
	Stamp string
}

// NextExecutable returns the zero value if the file is unknown or missing. The checker reports a missing program.
func (p *Process) NextExecutable() Executable {
	path := p.nextProgram()
	if args, _ := machine.CommandLine(p.PID); !p.Defined && len(args) > 0 { // it may have been started through a link that has moved since
		if started, _, _ := strings.Cut(args[0], " "); filepath.IsAbs(started) && !p.View.Missing(started) {
			path = started
		}
	}
	next, err := p.View.Stat(path)
	running, unseen := os.Stat(runningProgram(p.PID))
	if err != nil || unseen != nil || p.View.Foreign {
		return Executable{}
	}
	// On an overlay file system, a process's own link and the path can have different devices although they are one file.
	now, replaced := machine.Program(p.PID)
	resolved, _ := p.View.Resolve(path)
	return Executable{path, !os.SameFile(next, running) && (replaced || !strings.HasSuffix(now, resolved) && !strings.HasSuffix(resolved, now)),
		fmt.Sprint(resolved, next.Size(), machine.ChangeTime(next).UnixNano())}
}

func runningProgram(pid int) string { return fmt.Sprintf("/proc/%d/exe", pid) }

// VersionTexts returns the ends of the texts in a program that have a digit on both sides of a dot. It does not run the program.
func (p *Process) VersionTexts(path string) ([]string, error) {
	return machine.Read(p.View, path, func(file *os.File, _ fs.FileInfo) ([]string, error) { return VersionTextsOf(file) })
}

// RunningVersionTexts is like VersionTexts for the program that a process runs, even if its file has been replaced.
func RunningVersionTexts(pid int) ([]string, error) {
	file, err := os.Open(runningProgram(pid))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return VersionTextsOf(file)
}

// VersionTextsOf is like VersionTexts for an open file.
func VersionTextsOf(file io.ReaderAt) (texts []string, err error) {
	const maxRead, maxTexts, maxLength = 256 << 20, 50_000, 200
	defer func() {
		if recover() != nil { // package elf is not hardened against a malformed file
			texts, err = nil, errors.New("the file is malformed")
		}
	}()
	object, err := elf.NewFile(file)
	if err != nil {
		return nil, err
	}
	constants := object.Section(".rodata")
	if constants == nil {
		return nil, nil
	}
	reader := bufio.NewReaderSize(io.LimitReader(constants.Open(), maxRead), 1<<16)
	for len(texts) < maxTexts {
		text, err := reader.ReadSlice(0)
		switch {
		case errors.Is(err, io.EOF):
			return texts, nil
		case errors.Is(err, bufio.ErrBufferFull):
		case err != nil:
			return nil, err
		default:
			text = text[max(0, len(text)-maxLength) : len(text)-1]
			if hasVersion(text) {
				texts = append(texts, string(text))
			}
		}
	}
	return nil, errors.New("the file has too many versions")
}

func hasVersion(text []byte) bool {
	isDigit := func(at int) bool { return at >= 0 && at < len(text) && text[at] >= '0' && text[at] <= '9' }
	for at := -1; ; {
		next := bytes.IndexByte(text[at+1:], '.')
		at += next + 1
		if next < 0 || isDigit(at-1) && isDigit(at+1) {
			return next >= 0
		}
	}
}
