package watch

import (
	"context"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/record"
)

// offerConfirmation prompts the user once for each confirmation that the run waits for. Any answer but yes leaves the run waiting.
func (w *watcher) offerConfirmation(ctx context.Context) {
	wait := w.shown.Run.Waiting
	if !w.Asks || !wait.IsConfirmation() || sameQuestion(wait, w.asked) || w.lastSeq < w.shown.Run.Seq {
		return
	}
	w.asked, w.stale = wait, true
	if w.live != nil { // draw the next frame below the prompt
		w.live = &console.Live{Out: w.live.Out, Size: w.Size}
	}
	w.NoteWrapped(render.Question(w.RunID, wait))
	// After the prompt, check that the run is still at the same wait. Otherwise, the command could confirm a later wait.
	if w.askWhile(ctx, wait) != nil || w.movedOn(ctx, wait) {
		w.read(ctx)
		return
	}
	run, err := w.client.Command(ctx, w.RunID, record.Command{Verb: record.VerbConfirm, Stage: wait.Stage})
	if err != nil {
		w.Note("%s", err)
		return
	}
	w.shown.Run = run
}

// askWhile prompts the user, and returns nil if the answer is yes. It cancels the prompt if the run stops waiting in the meantime.
func (w *watcher) askWhile(ctx context.Context, wait *record.Wait) error {
	ctx, withdraw := context.WithCancel(ctx)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer withdraw()
	reader.Go(func() {
		defer withdraw()
		for ctx.Err() == nil && !w.movedOn(ctx, wait) {
			select {
			case <-ctx.Done():
			case <-time.After(drawInterval):
			}
		}
	})
	return w.Ask(ctx, "Confirm it? [y/N] ", "")
}

// movedOn reports whether the run has stopped waiting for this confirmation. It returns false if the run cannot be read.
func (w *watcher) movedOn(ctx context.Context, wait *record.Wait) bool {
	run, err := w.client.Run(ctx, w.RunID)
	return err == nil && !sameQuestion(wait, run.Waiting)
}

func sameQuestion(wait, other *record.Wait) bool {
	return other.IsConfirmation() && other.Stage == wait.Stage && other.Since.Equal(wait.Since)
}
