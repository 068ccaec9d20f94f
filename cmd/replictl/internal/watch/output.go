package watch

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/connection"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Output fetches a run's output from a node's agent, and prints it. If "follow" is true, it keeps printing new output.
func Output(ctx context.Context, conn *connection.Connection, runID, node string, follow bool) error {
	c, err := conn.Client()
	if err != nil {
		return err
	}
	p := &logPrinter{Console: conn.Console}
	defer p.endLine()
	conn.Stream.Interrupted = p.interrupted
	if follow {
		if known, err := c.RunNode(ctx, runID, node); err == nil && len(known.Actions) == 0 && !known.State.Final() {
			p.remark("no action has been started on " + node + " yet; waiting for the first")
		}
	}
	err = c.Output(ctx, runID, client.OutputRequest{Nodes: []string{node}, Follow: follow}, p.print)
	if err == nil && !p.printed {
		p.remark("no action has been started")
	}
	return err
}

// logPrinter prints the output of commands to standard output, and its own remarks to standard error.
type logPrinter struct {
	*console.Console
	printed  bool // true if a message has arrived
	openLine bool // true if the output does not end with a line break
	returned bool // true if the output ends with a carriage return
	broken   bool // true if the interruption of the stream has been reported
}

func (p *logPrinter) print(m record.Output) error {
	p.printed = true
	switch p.Format {
	case "json":
		line, err := json.Marshal(m)
		if err == nil {
			_, err = io.WriteString(p.Out, layout.EscapedJSON(string(line))+"\n")
		}
		return err
	case "yaml":
		_, _ = io.WriteString(p.Out, "---\n")
		return p.Print(m)
	}
	switch {
	case m.Type == record.OutputText:
		return p.write(m.Text)
	case m.Type != record.OutputEnd && m.Note != nil:
		p.remark(m.Note.Message)
	case m.Type == record.OutputWait:
		p.remark("the agent of " + m.Node + " answers again")
	case m.Type == record.OutputBegin && m.Attempt != nil:
		p.remark(attemptName(m.Attempt))
	case m.Type == record.OutputEnd && m.Attempt != nil:
		return p.printEnd(m.Attempt, m.Note)
	}
	return nil
}

func (p *logPrinter) printEnd(attempt *record.OutputAttempt, note *record.Error) error {
	if note != nil {
		p.remark(note.Message)
	}
	for _, tail := range []string{attempt.StdoutTail, attempt.StderrTail} {
		p.endLine()
		if err := p.write(tail); err != nil {
			return err
		}
	}
	line := attemptName(attempt) + "  " + text.ActionState(attempt.State, attempt.Error)
	if attempt.Error != nil {
		line += ": " + layout.OneLine(attempt.Error.Message)
	}
	p.remark(line)
	return nil
}

func attemptName(a *record.OutputAttempt) string {
	return fmt.Sprintf("%s/%s  attempt %d", render.PassName(a.Stage, a.Pass, 0), a.Step, a.Attempt)
}

// write prints output. Tabs stay, a carriage return ends a line, and other control characters are escaped.
func (p *logPrinter) write(output string) error {
	if output == "" {
		return nil
	}
	if p.returned {
		output = strings.TrimPrefix(output, "\n")
	}
	p.returned = strings.HasSuffix(output, "\r")
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(output), "\n")
	for i := range lines {
		lines[i] = escape.Columns(lines[i])
	}
	p.openLine = lines[len(lines)-1] != ""
	_, err := io.WriteString(p.Out, strings.Join(lines, "\n"))
	return err
}

func (p *logPrinter) endLine() {
	if p.openLine {
		_, _ = io.WriteString(p.Out, "\n") // the console records write errors
	}
	p.openLine, p.returned = false, false
}

func (p *logPrinter) remark(line string) {
	p.endLine()
	p.Note("==> %s", line)
}

// interrupted reports an interrupted stream once. It terminates an unfinished line only on a terminal, so that redirected output
// stays exact.
func (p *logPrinter) interrupted(reason error) {
	if reason != nil && !p.broken {
		if p.Draws {
			p.endLine()
		}
		p.Note("==> %v; connecting again", reason)
	}
	p.broken = reason != nil
}
