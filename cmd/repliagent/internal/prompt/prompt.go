// Package prompt gets answers and secrets from the user of a command.
package prompt

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

var errNoAnswer = errors.New("the question was not answered")

// Terminal prints progress, and prompts the user.
type Terminal struct {
	in    *os.File
	lines *bufio.Reader
	Out   io.Writer
	// Interactive is true if the input is a terminal. Otherwise a command must not prompt, because it might consume the rest of a script.
	Interactive bool
}

// New returns a Terminal that reads answers from in, and prints to out.
func New(in *os.File, out io.Writer) *Terminal {
	return &Terminal{in: in, lines: bufio.NewReader(in), Out: out, Interactive: term.IsTerminal(int(in.Fd()))}
}

// Say prints a line.
func (t *Terminal) Say(format string, args ...any) {
	fmt.Fprintf(t.Out, format+"\n", args...)
}

// Ask returns the answer to a question, which may be "".
func (t *Terminal) Ask(ctx context.Context, question string) (string, error) {
	answer, err := t.read(ctx, question, func() (string, error) { return t.lines.ReadString('\n') })
	return strings.TrimSpace(answer), err
}

// AskSecret prompts for a secret, with echo turned off.
func (t *Terminal) AskSecret(ctx context.Context, question string) (string, error) {
	fd := int(t.in.Fd())
	shown, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return "", err
	}
	hidden := *shown
	hidden.Lflag &^= unix.ECHO
	// Turn off the echo before printing the prompt, because a script may answer instantly.
	if err := unix.IoctlSetTermios(fd, unix.TCSETS, &hidden); err != nil {
		return "", err
	}
	defer func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, shown) }()
	answer, err := t.read(ctx, question, func() (string, error) { return t.lines.ReadString('\n') })
	if err == nil {
		t.Say("")
	}
	return strings.TrimRight(answer, "\r\n"), err
}

// Confirm asks until the answer is yes or no. Enter means no.
func (t *Terminal) Confirm(ctx context.Context, question string) (bool, error) {
	for {
		answer, err := t.Ask(ctx, question+" [y/N]")
		answer = strings.ToLower(answer)
		switch {
		case err != nil || answer == "" || answer == "n" || answer == "no":
			return false, err
		case answer == "y" || answer == "yes":
			return true, nil
		}
	}
}

// read prints a question, and waits until it is answered or ctx ends. If ctx ends, the reading goroutine is left behind, which is
// harmless because the program then exits.
func (t *Terminal) read(ctx context.Context, question string, read func() (string, error)) (string, error) {
	answered := make(chan *string, 1)
	fmt.Fprint(t.Out, question+" ")
	go func() {
		if line, err := read(); err == nil {
			answered <- &line
		}
		close(answered)
	}()
	select {
	case line := <-answered:
		if line != nil {
			return *line, nil
		}
	case <-ctx.Done():
	}
	t.Say("")
	return "", errNoAnswer
}

// maxSecret is the maximum size of a token or a password, in bytes.
const maxSecret = 16 << 10

// ReadInput reads a token or a password from the input, up to its end.
func (t *Terminal) ReadInput() (string, error) {
	text, err := textfile.Read(t.in, maxSecret)
	if err != nil {
		return "", fmt.Errorf("read standard input: %w", err)
	}
	return yamltree.Trim(string(text)), nil
}

// ReadFile reads a token or a password from a file, which may be a pipe.
func ReadFile(path string) (string, error) {
	text, err := textfile.ReadFile(path, maxSecret)
	return yamltree.Trim(string(text)), err
}
