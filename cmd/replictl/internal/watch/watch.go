// Package watch follows a run, or the output of its actions, and shows it as it changes.
package watch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/connection"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/record"
)

const (
	// readInterval is how often the run is read again while events arrive.
	readInterval = 200 * time.Millisecond
	// drawInterval is how often the run is redrawn while no events arrive, to update the elapsed time.
	drawInterval = time.Second
	// factsInterval is how often running nodes are polled. Polling is needed because a role change produces no event.
	factsInterval = 2 * time.Second
	// pollInterval is how often the run is read while no events arrive. Writes and the line of a long step change without an event.
	pollInterval = time.Second
	readTimeout  = 3 * time.Second
)

// Request says which run to show, and for how long.
type Request struct {
	RunID        string
	After        int64         // show only events with a higher sequence number
	Timeout      time.Duration // 0 means no timeout
	UntilBlocked bool          // if true, also stop when the run cannot continue without an operator
}

// watcher shows one run. Only the goroutine that calls watch() uses its fields.
type watcher struct {
	Request
	*console.Console
	client *client.Client
	live   *console.Live    // draws the run, if not nil
	lines  *render.Progress // prints what happens, if not nil

	shown      render.View
	lastSeq    int64        // the seq of the last event received
	asked      *record.Wait // the last confirmation for which the user was prompted
	stale      bool         // true if events have arrived since the run was read
	runRead    time.Time    // when the run was last requested
	nodeFailed time.Time    // when readNode last failed
	factsRead  time.Time    // when ReadFacts was last called
	drawn      time.Time    // when the run was last drawn; the zero time forces a redraw
}

// Run shows a run until it ends, and then prints it. It returns the exit status for the run's state.
func Run(ctx context.Context, conn *connection.Connection, r Request) error {
	c, err := conn.Client()
	if err != nil {
		return err
	}
	w := &watcher{Request: r, Console: conn.Console, client: c, lastSeq: r.After}
	switch {
	case w.printsText() && w.Draws:
		w.live = &console.Live{Out: w.Out, Size: w.Size}
	case !w.printsText() && w.DrawsErr:
		w.live = &console.Live{Out: w.Err, Size: w.Size}
	}
	return w.wait(ctx, &conn.Stream)
}

// printsText reports whether stdout is for a person.
func (w *watcher) printsText() bool { return w.ForPeople() && !w.OnlyNames() }

// wait watches the run, prints the outcome, and returns the exit status.
func (w *watcher) wait(ctx context.Context, stream *connection.Stream) error {
	waiting := ctx
	if w.Timeout > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, w.Timeout)
		defer cancel()
	}
	run, err := w.watch(waiting, stream)
	switch {
	case ctx.Err() != nil:
		w.Note("run %s continues", w.RunID)
		w.Suggest(render.Suggest("watch it again", "run watch "+w.RunID), render.Suggest("end it", "run cancel "+w.RunID))
		return &exit.Status{Code: exit.Interrupted}
	case errors.Is(err, context.DeadlineExceeded) && waiting.Err() != nil:
		return w.timedOut(ctx)
	case err != nil:
		return err
	}
	if w.live == nil { // the live display already shows these warnings
		w.NoteLines(render.Outages(&run, w.Now()))
		w.Warn(slices.DeleteFunc(slices.Clone(run.Warnings), func(e record.Error) bool { return e.Code != record.CodeActionWarns && e.Code != record.CodeNodeMoved }))
	}
	if !w.printsText() {
		if err := w.Show(run, ""); err != nil {
			return err
		}
	} else if w.live == nil {
		w.NoteLines(render.NotChecked(w.shown))
		w.Printf("%s", render.Summary(run))
	}
	if !run.State.Final() {
		w.Note("run %s is %s", w.RunID, run.State)
	}
	reading, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	ReadFacts(reading, w.client, &w.shown)
	w.Suggest(render.AfterRun(w.shown)...)
	if last := render.EndedWithoutWrites(&run); last != "" && w.printsText() {
		w.Printf("%s", last)
	} else if last != "" {
		w.Note("%s", last)
	}
	return exit.Of(run)
}

func (w *watcher) timedOut(ctx context.Context) error {
	w.Note("run %s has not finished within %s; it continues", w.RunID, w.Timeout)
	w.Suggest(render.Suggest("watch it again", "run watch "+w.RunID))
	run, err := w.client.Run(ctx, w.RunID)
	if err != nil {
		return &exit.Status{Code: exit.NotFinished, Err: err}
	}
	if w.live == nil {
		w.NoteLines(render.Outages(&run, w.Now()))
	}
	if !w.printsText() {
		if err := w.Show(run, ""); err != nil {
			return err
		}
	}
	return exit.Of(run)
}

// watch shows the run until it ends, and returns its last state. With UntilBlocked, watch also returns when the run needs an
// operator. It overwrites the stream's callbacks.
func (w *watcher) watch(ctx context.Context, stream *connection.Stream) (record.Run, error) {
	run, err := w.client.Run(ctx, w.RunID)
	if err != nil {
		return run, err
	}
	w.shown, w.stale = render.View{Run: run, Wide: w.Wide()}, true
	if w.printsText() && w.live == nil {
		w.lines = render.NewProgress(w.Out, &run, w.Wide(), func(name string) (record.RunNode, error) { return w.readNode(ctx, name) })
		defer w.lines.Flush()
		if !run.State.Final() {
			w.NoteLines(render.Outages(&run, w.Now())) // the earlier events can fill many screens
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	var follower sync.WaitGroup
	defer follower.Wait()
	defer cancel()
	updates, ended := make(chan func()), make(chan error, 1)
	send := func(update func()) error {
		select {
		case updates <- update:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	*stream = connection.Stream{
		Interrupted: func(err error) {
			if ctx.Err() == nil { // Ctrl-C and --wait-timeout break the stream too
				_ = send(func() { w.streamInterrupted(err) }) // send fails only if the watch is ending
			}
		},
		Waiting: func(message string) { _ = send(func() { w.streamWaits(message) }) },
	}
	after := w.lastSeq
	follower.Go(func() {
		ended <- w.client.Follow(ctx, w.RunID, after, func(event record.Event) error {
			return send(func() { w.event(event) })
		})
	})
	return w.show(ctx, updates, ended)
}

// show applies updates in the order of their arrival, until the stream ends or the run is blocked.
func (w *watcher) show(ctx context.Context, updates <-chan func(), ended <-chan error) (record.Run, error) {
	tick := time.NewTicker(readInterval)
	defer tick.Stop()
	for {
		select {
		case update := <-updates:
			update()
		case <-tick.C:
			w.refresh(ctx)
			w.offerConfirmation(ctx)
			if w.UntilBlocked && render.Blocked(&w.shown.Run) && w.lastSeq >= w.shown.Run.Seq {
				return w.shown.Run, nil
			}
		case err := <-ended:
			if err != nil {
				return w.shown.Run, err
			}
			return w.finish(ctx)
		}
	}
}

func (w *watcher) event(event record.Event) {
	w.lastSeq, w.stale = event.Seq, true
	if w.lines != nil {
		w.lines.Print(event)
	} else if w.live == nil && (event.Type == record.EventWritesDown || event.Type == record.EventWritesUp) {
		(&render.EventPrinter{To: w.Err}).Print(event) // stdout is for a program, but a person may read stderr
	}
}

func (w *watcher) streamInterrupted(err error) {
	switch answer, answered := errors.AsType[*client.Error](err); {
	case w.live != nil:
	case answered:
		w.streamWaits(answer.Message)
	case err != nil && w.shown.Lost == nil:
		w.Note("connection lost, connecting again: %v", err)
	case err == nil && w.shown.Lost != nil && w.shown.StreamWaits == "":
		w.Note("connected again")
	}
	w.shown.Lost, w.drawn = err, time.Time{}
}

func (w *watcher) streamWaits(message string) {
	if w.live == nil && (message == "") != (w.shown.StreamWaits == "") {
		w.Note("%s", render.WaitingText(message))
	}
	w.shown.StreamWaits, w.drawn = message, time.Time{}
}

// refresh reloads the run if events have arrived, and redraws it after a change or after drawInterval.
func (w *watcher) refresh(ctx context.Context) {
	if w.lines != nil {
		w.lines.Flush()
	}
	lastRead := w.runRead
	if w.stale || len(w.shown.Working) > 0 && w.shown.Lost == nil && w.Now().Sub(w.factsRead) >= factsInterval {
		w.read(ctx)
		w.stale, w.drawn = false, time.Time{}
	} else if w.changesSilently() && w.Now().Sub(w.runRead) >= pollInterval {
		w.readRun(ctx)
	}
	if w.lines != nil && !w.runRead.Equal(lastRead) && w.lastSeq == w.shown.Run.Seq {
		w.lines.PrintChanges(&w.shown.Run, w.Now())
	}
	if w.live != nil && w.Now().Sub(w.drawn) >= drawInterval {
		w.live.Draw(func(width int) []string {
			shown := w.shown
			shown.Next = render.SuggestionLines(render.AfterRun(shown), width)
			return render.Overview(shown, width, render.MaxReasonLines, w.Now())
		})
		w.drawn = w.Now()
	}
}

// changesSilently reports whether the displayed run can change without an event.
func (w *watcher) changesSilently() bool {
	run := &w.shown.Run
	return (w.live != nil || w.lines != nil) && w.shown.Lost == nil && w.shown.StreamWaits == "" &&
		(run.Writes != nil || run.Campaign != nil || run.State == record.RunRunning && run.Waiting != nil ||
			w.lines != nil && run.Counts[record.NodeRunning] > 0)
}

// readRun reads the run's own record. If no server answers in time, it returns false, and the view keeps the previous state.
func (w *watcher) readRun(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	run, err := w.client.Run(ctx, w.RunID)
	w.runRead = w.Now()
	if err == nil {
		w.shown.Run = run
	}
	return err == nil
}

// readNode reads a node's record. After a failure, it makes no attempt for a while, so that a slow server cannot delay each event.
func (w *watcher) readNode(ctx context.Context, name string) (record.RunNode, error) {
	if w.Now().Sub(w.nodeFailed) < readTimeout {
		return record.RunNode{}, context.DeadlineExceeded
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	node, err := w.client.RunNode(ctx, w.RunID, name)
	if err != nil {
		w.nodeFailed = w.Now()
	}
	return node, err
}

// read reads the run, and the nodes that the view shows.
func (w *watcher) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if !w.readRun(ctx) {
		return
	}
	_ = ReadNodes(ctx, w.client, &w.shown) // after an error, the next refresh tries again
	if w.live == nil {
		return
	}
	_ = ReadWork(ctx, w.client, &w.shown) // after an error, the next refresh tries again
	isNew := func(n record.RunNode) bool { _, known := w.shown.Roles[n.Node]; return !known }
	if w.Now().Sub(w.factsRead) >= factsInterval || slices.ContainsFunc(w.shown.Working, isNew) {
		ReadFacts(ctx, w.client, &w.shown)
		w.factsRead = w.Now()
	}
}

// finish shows the run's final state.
func (w *watcher) finish(ctx context.Context) (record.Run, error) {
	run, err := w.client.Run(ctx, w.RunID)
	if err != nil {
		return run, err
	}
	w.shown = render.View{Run: run, Wide: w.Wide()}
	_ = ReadNodes(ctx, w.client, &w.shown) // the overview is still useful without the nodes
	if w.live != nil {
		w.live.Draw(func(width int) []string { return render.Overview(w.shown, width, render.MaxReasonLines, w.Now()) })
	}
	return run, nil
}
