package upload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// KindOf returns the kind of the document that a stored spec comes from.
func KindOf(spec record.Document) string {
	if record.IsCampaign(spec) {
		return record.KindCampaign
	}
	return KindPlaybook
}

// StoredKind returns the kind of the stored document with this name: Playbook or Campaign. It returns "" if the name is unknown or
// hidden from the caller.
func (c *Checker) StoredKind(ctx context.Context, name string) (string, error) {
	if !c.rights.Sees(ctx)("", name) {
		return "", nil
	}
	latest, err := c.Store.Playbook(ctx, name, 0)
	if errors.Is(err, store.ErrNotFound) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("read playbook %s: %w", name, err)
	}
	return KindOf(latest.Spec), nil
}

// checkCampaigns reports documents that would turn a playbook into a campaign or the reverse. It also reports campaign stages that
// do not refer to an existing playbook.
func (c *Checker) checkCampaigns(ctx context.Context, up *Upload) (problems record.Problems, err error) {
	names := sync.OnceValues(func() ([]string, error) { return c.playbookNames(ctx, up) })
	for i := range up.Playbooks {
		p := up.Parsed[up.Playbooks[i].Name]
		before, err := c.StoredKind(ctx, p.Name)
		if err != nil {
			return nil, err
		}
		if before != "" && before != KindOf(p.Document) {
			problems = append(problems, up.files.Taken(playbook.DocumentName{Kind: KindPlaybook, Name: p.Name}, before))
		}
		for _, stage := range p.Spec.Stages {
			if stage.Run == nil {
				continue
			}
			wrong, err := c.checkChild(ctx, up, stage.Run.Playbook, names)
			if err != nil {
				return nil, err
			}
			if wrong != "" {
				problems = append(problems, stage.Run.Problem(wrong))
			}
		}
		if err := c.childParamsInHours(ctx, up, p); err != nil {
			return nil, err
		}
		up.Playbooks[i].SetDigest()
	}
	return problems, nil
}

// childParamsInHours converts days to hours in the duration params that a campaign passes to its playbooks.
func (c *Checker) childParamsInHours(ctx context.Context, up *Upload, campaign *playbook.Playbook) error {
	for i, stage := range campaign.Spec.Stages {
		if stage.Run == nil || stage.Run.Params == nil {
			continue
		}
		spec, err := c.specOf(ctx, up, stage.Run.Playbook, 0)
		// These errors are reported elsewhere, either by checkChild or when the run starts.
		if errors.Is(err, store.ErrNotFound) || errors.As(err, new(record.Problems)) {
			continue
		} else if err != nil {
			return err
		}
		spec.ParamsInHours(campaign.StoredChildParams(i))
	}
	return nil
}

// checkChild returns why a campaign cannot start a playbook, or "".
func (c *Checker) checkChild(ctx context.Context, up *Upload, name string, names func() ([]string, error)) (string, error) {
	kind, err := c.StoredKind(ctx, name)
	if own := up.Parsed[name]; own != nil {
		kind = KindOf(own.Document)
	}
	switch {
	case err != nil || kind == KindPlaybook:
		return "", err
	case kind == record.KindCampaign:
		return fmt.Sprintf("%q is a campaign, and a campaign starts only playbooks; copy its stages instead", name), nil
	}
	known, err := names()
	if hint := spelling.Hint(name, known); hint != "" {
		return fmt.Sprintf("there is no playbook %q%s", name, hint), err
	}
	return fmt.Sprintf("there is no playbook %q; apply it first, or together with the campaign", name), err
}

// checkSchedules validates each uploaded schedule against the playbook that it starts. The playbook may be stored, or part of the
// same upload.
func (c *Checker) checkSchedules(ctx context.Context, up *Upload) (problems record.Problems, err error) {
	playbooks := sync.OnceValues(func() ([]string, error) { return c.playbookNames(ctx, up) })
	for _, schedule := range up.ParsedSchedules {
		spec, err := c.specOf(ctx, up, schedule.Spec.Playbook, schedule.Spec.Revision)
		var wrong record.Problems
		switch {
		case errors.Is(err, store.ErrNotFound):
			known, err := playbooks()
			if err != nil {
				return nil, err
			}
			problems = append(problems, schedule.UnknownPlaybookAmong(known))
		case errors.As(err, &wrong):
			problems = append(problems, schedule.UnusablePlaybook(wrong))
		case err != nil:
			return nil, err
		default:
			problems = append(problems, schedule.Check(spec)...)
			spec.ParamsInHours(schedule.Spec.Params)
			up.started[schedule.Name] = spec
		}
	}
	return problems, nil
}

// playbookNames returns the names of the uploaded playbooks, and of the stored playbooks that the caller may see.
func (c *Checker) playbookNames(ctx context.Context, up *Upload) ([]string, error) {
	stored, _, err := c.Store.Playbooks(ctx, store.Page{})
	if err != nil {
		return nil, fmt.Errorf("list the playbooks: %w", err)
	}
	names, sees := slices.Sorted(maps.Keys(up.Parsed)), c.rights.Sees(ctx)
	for i := range stored {
		if sees("", stored[i].Name) {
			names = append(names, stored[i].Name)
		}
	}
	return names, nil
}

// specOf returns the spec of the playbook that a schedule or a campaign starts. An uploaded playbook counts as the revision that it
// is about to become.
func (c *Checker) specOf(ctx context.Context, up *Upload, name string, number int64) (*playbook.Spec, error) {
	own := up.Parsed[name]
	if own != nil && number == 0 {
		return own.Spec, nil
	}
	if !c.rights.Sees(ctx)("", name) {
		return nil, store.ErrNotFound
	}
	stored, err := c.Store.Playbook(ctx, name, number)
	if own != nil && errors.Is(err, store.ErrNotFound) {
		latest, latestErr := c.Store.Playbook(ctx, name, 0)
		if latestErr != nil && !errors.Is(latestErr, store.ErrNotFound) {
			return nil, fmt.Errorf("read playbook %s: %w", name, latestErr)
		}
		if number == latest.Revision+1 && RevisionOf(own).Digest != latest.Digest {
			return own.Spec, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read playbook %s: %w", name, err)
	}
	return playbook.Load(stored.Spec)
}
