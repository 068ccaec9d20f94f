package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// children gives the runner of a campaign access to its child runs. Each call retries while the store is unavailable, until its
// context ends.
type children interface {
	campaign.Fleet
	// Prepare loads the playbook revisions that Hold needs.
	Prepare(ctx context.Context, revisions map[string]int64) (changed []record.Error, err error)
	// Read returns the committed state of the given runs, and skips runs that do not exist.
	Read(ctx context.Context, ids []string) ([]record.Run, error)
	// Carry carries out an order for a child run, such as a start or a pause.
	Carry(ctx context.Context, parent record.Run, order campaign.Order) (campaign.Result, error)
	// Review reads what an ended child has done.
	Review(ctx context.Context, review campaign.Review) (campaign.Findings, error)
	// Keep protects child runs from expiring, or lets them expire if kept is false.
	Keep(ctx context.Context, ids []string, kept bool) error
}

// news is an input that only the runner of a campaign receives.
type news struct {
	children []record.Run
	result   *campaign.Result
	findings *campaign.Findings
	kept     *int64 // set when a call of Keep has finished; the runner copies it to keeping.done
	err      error  // if set, the runner ends with this error
}

// keeping tracks the calls of Keep, which protect a campaign's children from expiring or release them.
type keeping struct {
	done     *int64 // the value of endOf for the last finished call; nil if no call has finished
	changing bool
}

// endOf returns a number that identifies the run's latest end, or 0 if the run has not ended. A retried campaign ends more than
// once, and must release its children each time.
func endOf(run *record.Run) int64 {
	if run.State.Final() {
		return run.Seq
	}
	return 0
}

func (k *keeping) fits(run *record.Run) bool { return k.done != nil && *k.done == endOf(run) }

// runCampaign is the main loop of a campaign's runner.
func (r *Runner) runCampaign(ctx context.Context, run record.Run, clusters []record.RunNode) error {
	engine, err := campaign.Load(run, r.spec, clusters, r.Children)
	if err != nil {
		return err
	}
	var stored []record.Run
	changed, err := r.Children.Prepare(ctx, run.Campaign.Revisions)
	if err == nil {
		stored, err = r.Children.Read(ctx, engine.Children())
	}
	if err != nil {
		return fmt.Errorf("read the children of run %s: %w", r.id, err)
	}
	engine.Resume(r.Clock.Now(), r.policy.Claimed, stored)
	engine.AdoptRules(changed)
	if r.policy.Restored {
		engine.Restored()
	}
	var in campaign.Inputs
	var keep keeping
	for commands := []post(nil); ; {
		commit, effects, rejected := engine.Apply(r.Clock.Now(), in)
		if err := r.commitWithRetry(ctx, commit); err != nil {
			answerAll(commands, answer{err: err})
			return err
		}
		run = Snapshot(engine.Run())
		answerEach(commands, run, rejected)
		for _, order := range effects.Orders {
			parent := run
			r.report(ctx, func() news {
				result, err := r.Children.Carry(ctx, parent, order)
				return news{result: &result, err: err}
			})
		}
		for _, review := range effects.Reviews {
			r.report(ctx, func() news {
				findings, err := r.Children.Review(ctx, review)
				return news{findings: &findings, err: err}
			})
		}
		if run.Kept && !keep.changing && !keep.fits(&run) {
			ids, end := engine.Children(), endOf(&run)
			keep.changing = true
			r.report(ctx, func() news { return news{kept: &end, err: r.Children.Keep(ctx, ids, end == 0)} })
		}
		if done, err := r.stampIfFinished(ctx, &run); done || err != nil {
			return err
		}
		posts, ok := r.mailbox.Drain(ctx, r.Clock, effects.WakeAt, false, func(policy.Input) int { return 0 })
		if !ok {
			return nil
		}
		if in, commands, err = campaignInputs(posts, &keep); err != nil {
			answerAll(commands, answer{err: ErrClosed})
			return err
		}
		in.Released = run.State.Final() && keep.fits(&run)
	}
}

// report runs work() in a goroutine, and posts the result to the mailbox.
func (r *Runner) report(ctx context.Context, work func() news) {
	r.work.Go(func() {
		if result := work(); ctx.Err() == nil {
			_ = r.mailbox.Put(ctx, post{input: policy.Tick{}, news: &result}) // fails only if the runner has ended
		}
	})
}

// campaignInputs converts posts to the inputs of a campaign. It also returns all posts, with the commands first so that their
// indexes match in.Commands.
func campaignInputs(posts []post, keep *keeping) (in campaign.Inputs, commands []post, err error) {
	var others []post
	for _, p := range posts {
		switch input := p.input.(type) {
		case policy.Command:
			in.Commands, commands = append(in.Commands, input), append(commands, p)
			continue
		case policy.Freezes:
			in.RulesChanged = true
		}
		others = append(others, p)
		if p.news == nil {
			continue
		}
		in.Children, err = append(in.Children, p.news.children...), errors.Join(err, p.news.err)
		if p.news.result != nil {
			in.Results = append(in.Results, *p.news.result)
		}
		if p.news.findings != nil {
			in.Findings = append(in.Findings, *p.news.findings)
		}
		if p.news.kept != nil {
			*keep = keeping{done: p.news.kept}
		}
	}
	return in, append(commands, others...), err
}

// Child tells the runner of a campaign that one of its children has made a commit. It does not block.
func (r *Runner) Child(child record.Run) {
	r.mailbox.merge(func(w *merged) {
		if w.children == nil {
			w.children = map[string]record.Run{}
		}
		w.children[child.ID] = child
	})
}

// Wake makes the runner of a campaign check its clusters again. It does not block.
func (r *Runner) Wake() { r.mailbox.merge(func(w *merged) { w.wake = true }) }

// IsCampaign reports whether the run is a campaign.
func (r *Runner) IsCampaign() bool { return r.isCampaign }

// campaignNews returns the merged updates of child runs as one post.
func (w *merged) campaignNews() post {
	return post{input: policy.Tick{}, news: &news{children: slices.Collect(maps.Values(w.children))}}
}
