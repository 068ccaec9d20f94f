// Command replictl is the operator's tool: it applies playbooks, starts and watches runs, and sends them commands.
//
// The binary includes package playbook and the expression compiler, which roughly doubles its size. validate --offline needs the
// compiler, because most mistakes in playbooks are in expressions. The binary includes no server code.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := execute(ctx, os.Args[1:], console.Terminal{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Asks:     term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd())),
		Draws:    term.IsTerminal(int(os.Stdout.Fd())) && os.Getenv("TERM") != "dumb",
		DrawsErr: term.IsTerminal(int(os.Stderr.Fd())) && os.Getenv("TERM") != "dumb",
		Size:     func() (int, int) { return sizeOf(os.Stdout, os.Stderr) },
	})
	stop()
	os.Exit(code)
}

// sizeOf returns the terminal size of the first file that reports one. The default is 80 by 24.
func sizeOf(files ...*os.File) (width, height int) {
	for _, file := range files {
		if width, height, err := term.GetSize(int(file.Fd())); err == nil && width > 0 && height > 0 { // 0 means unknown
			return width, height
		}
	}
	return 80, 24
}
