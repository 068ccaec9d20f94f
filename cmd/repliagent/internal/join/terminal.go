package join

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
)

var errNoAnswer = errors.New("the question was not answered")

// terminal prints progress, and prompts the user.
type terminal struct {
	in    *os.File
	lines *bufio.Reader
	out   io.Writer
	// interactive is true if the input is a terminal. Otherwise join never prompts, because it might consume the rest of a script.
	interactive bool
}

func newTerminal(in *os.File, out io.Writer) *terminal {
	return &terminal{in: in, lines: bufio.NewReader(in), out: out, interactive: term.IsTerminal(int(in.Fd()))}
}

func (t *terminal) say(format string, args ...any) {
	fmt.Fprintf(t.out, format+"\n", args...)
}

// ask returns the answer to a question, which may be "".
func (t *terminal) ask(ctx context.Context, question string) (string, error) {
	answer, err := t.read(ctx, question, func() (string, error) { return t.lines.ReadString('\n') })
	return strings.TrimSpace(answer), err
}

// askSecret prompts for a secret, with echo turned off.
func (t *terminal) askSecret(ctx context.Context, question string) (string, error) {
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
		t.say("")
	}
	return strings.TrimRight(answer, "\r\n"), err
}

// confirm asks until the answer is yes or no. Enter means no.
func (t *terminal) confirm(ctx context.Context, question string) (bool, error) {
	for {
		answer, err := t.ask(ctx, question+" [y/N]")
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
func (t *terminal) read(ctx context.Context, question string, read func() (string, error)) (string, error) {
	answered := make(chan *string, 1)
	fmt.Fprint(t.out, question+" ")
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
	t.say("")
	return "", errNoAnswer
}
