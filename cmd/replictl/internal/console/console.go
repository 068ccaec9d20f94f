// Package console prints results and notes in the chosen format and at the terminal's width, and prompts the user.
package console

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// Terminal is what replictl reads from and writes to.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Asks     bool              // true if the session is interactive, so replictl may prompt the user
	Draws    bool              // true if Out is a terminal that supports cursor movement
	DrawsErr bool              // true if Err is a terminal that supports cursor movement
	Size     func() (int, int) // columns and lines
	Now      func() time.Time  // nil means the real clock
}

// Console is the terminal of one invocation. Results go to Out, in the chosen format. Notes go to Err.
type Console struct {
	Terminal
	Format    string // one of settings.Formats
	NoHeaders bool
	results   *output
	warned    []string    // the warnings that have been shown
	typed     chan string // the pending stdin read of a cancelled prompt, or nil
}

// New returns a console for a terminal. The caller must set Format before printing a result.
func New(t Terminal) *Console {
	if t.Now == nil {
		t.Now = record.Now
	}
	results := &output{Writer: t.Out}
	t.Out = results
	return &Console{Terminal: t, results: results}
}

// output is a writer that keeps its first error.
type output struct {
	io.Writer
	err error
}

func (o *output) Write(data []byte) (int, error) {
	n, err := o.Writer.Write(data)
	if err != nil && o.err == nil {
		o.err = err
	}
	return n, err
}

// OutputError returns the first error of a write to Out.
func (c *Console) OutputError() error { return c.results.err }

// ForPeople reports whether results are printed as text, and not as JSON or YAML.
func (c *Console) ForPeople() bool { return c.Format != "json" && c.Format != "yaml" }

// Wide reports whether the output format is -o wide.
func (c *Console) Wide() bool { return c.Format == "wide" }

// OnlyNames reports whether the output format is -o name.
func (c *Console) OnlyNames() bool { return c.Format == "name" }

// Width returns the width of Out in columns, or fallback if Out is not a terminal.
func (c *Console) Width(fallback int) int {
	if !c.Draws {
		return fallback
	}
	width, _ := c.Size()
	return width
}

// noteWidth returns the width of Err in columns, or 0 if Err is not a terminal.
func (c *Console) noteWidth() (width int) {
	if c.DrawsErr {
		width, _ = c.Size()
	}
	return width
}

// List prints items as a JSON or YAML array if that is the output format. Otherwise it prints the listing.
func (c *Console) List(items any, listing layout.Listing) error {
	if !c.ForPeople() {
		return c.Print(items)
	}
	_, err := io.WriteString(c.Out, listing(layout.Style{Width: c.Width(0), Wide: c.Wide(), Names: c.OnlyNames(), NoHeaders: c.NoHeaders}))
	return err
}

// Show prints item as JSON or YAML if that is the output format. Otherwise it prints text, with control characters escaped.
// The text must end with a line break.
func (c *Console) Show(item any, text string) error {
	if !c.ForPeople() {
		return c.Print(item)
	}
	if run, isRun := item.(record.Run); isRun && c.OnlyNames() {
		text = run.ID + "\n"
	}
	_, err := io.WriteString(c.Out, escape.Lines(text))
	return err
}

// Print writes value as YAML if that is the format, and as JSON otherwise.
func (c *Console) Print(value any) error {
	if c.Format == "yaml" {
		return layout.WriteYAML(c.Out, value)
	}
	return layout.WriteJSON(c.Out, value)
}

// PrintDocument prints a document in a form that can be applied again. It prefers the source text that was originally applied. If
// that text is empty, or contains characters that the terminal cannot show, it prints the manifest as YAML.
func (c *Console) PrintDocument(manifest record.Manifest, source string) error {
	if c.Draws && strings.ContainsFunc(strings.ReplaceAll(source, "\r\n", "\n"), layout.NotPrintedInYAML) {
		c.NoteMessage("", &record.Explanation{
			Headline: "the document is shown without its comments",
			Cause:    []string{"Its original text has unprintable characters."},
			Advice:   "Redirect the output to a file to get the original text.",
		})
		source = ""
	}
	if source == "" {
		return layout.WriteYAML(c.Out, manifest)
	}
	// Add the final line break only on a terminal. In a file, the line break could change the last YAML value.
	if c.Draws && !strings.HasSuffix(source, "\n") {
		source += "\n"
	}
	_, err := io.WriteString(c.Out, source)
	return err
}

// Printf prints a line of output, escaped.
func (c *Console) Printf(format string, args ...any) {
	_, _ = io.WriteString(c.Out, escape.Lines(fmt.Sprintf(format+"\n", args...)))
}

// Note prints a line to stderr.
func (c *Console) Note(format string, args ...any) {
	_, _ = io.WriteString(c.Err, escape.Lines(fmt.Sprintf(format+"\n", args...)))
}

// NoteWrapped prints text to stderr, wrapped to the terminal's width.
func (c *Console) NoteWrapped(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		if width := c.noteWidth(); width > 0 {
			line = strings.Join(layout.Wrap(line, width, layout.Unbounded), "\n")
		}
		c.Note("%s", line)
	}
}

// NoteMessage prints the headline, cause and advice of a message to stderr.
func (c *Console) NoteMessage(label string, e *record.Explanation) {
	c.NoteWrapped(strings.Join(render.Message(label, e), "\n"))
}

// NoteLines prints lines to stderr.
func (c *Console) NoteLines(lines []string) {
	for _, line := range lines {
		c.Note("%s", line)
	}
}

// Suggest prints suggested commands to stderr.
func (c *Console) Suggest(suggestions ...render.Suggestion) {
	for _, s := range suggestions {
		c.NoteLines(s.Lines(c.noteWidth()))
	}
}

// Warn prints each warning to stderr, unless it has been shown before.
func (c *Console) Warn(warnings []record.Error) {
	for _, w := range warnings {
		if !slices.Contains(c.warned, w.Message) {
			c.warned = append(c.warned, w.Message)
			c.NoteMessage("warning: ", w.Explained())
		}
	}
}

// NotePlan prints a plan and an empty line to stderr. Warn does not repeat the plan's warnings afterwards.
func (c *Console) NotePlan(plan *record.Plan) {
	c.NoteLines(append(render.Plan(plan, cmp.Or(c.noteWidth(), render.PlainWidth), c.Wide()), ""))
	for _, w := range plan.Warnings {
		c.warned = append(c.warned, w.Message)
	}
}

// Ask prompts the user with a yes/no question. Unless the answer is yes, it returns an error with the text of ifDeclined.
func (c *Console) Ask(ctx context.Context, question, ifDeclined string) error {
	_, _ = fmt.Fprint(c.Err, question)
	lines := c.typed
	if lines == nil || len(lines) > 0 { // discard a late answer to the previous question
		lines = make(chan string, 1)
		go func() { // a terminal read cannot be interrupted, so this goroutine may live until the process exits
			line, _ := bufio.NewReader(c.In).ReadString('\n')
			lines <- line
		}()
	}
	c.typed = nil
	select {
	case line := <-lines:
		if answer := strings.ToLower(strings.TrimSpace(line)); answer == "y" || answer == "yes" {
			return nil
		}
		return exit.Failure(ifDeclined)
	case <-ctx.Done():
		c.typed = lines
		c.Note("")
		return ctx.Err()
	}
}
