package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// A campaign is stored as a playbook, and its run as a run. This file has what the API does differently for them.

// kindOf returns the kind of the document that a stored spec comes from.
func kindOf(spec record.Document) string {
	if record.IsCampaign(spec) {
		return record.KindCampaign
	}
	return kindPlaybook
}

// shownRun returns a run as callers get it: with its texts, and without the logins whose rights a campaign remembers.
func shownRun(run record.Run) record.Run {
	if run.Campaign != nil {
		campaign := *run.Campaign
		campaign.StartedBy, campaign.Approvals = nil, nil
		run.Campaign = &campaign
		run = unquotedRun(run)
	}
	return text.ForRun(run)
}

// storedKind returns the kind of the latest revision of a name. It returns "" if there is none, or the caller may not see it.
func (s *server) storedKind(ctx context.Context, name string) (string, error) {
	if sees := s.sees(ctx); sees != nil && !sees("", name) {
		return "", nil
	}
	latest, err := s.Store.Playbook(ctx, name, 0)
	if errors.Is(err, store.ErrNotFound) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("read playbook %s: %w", name, err)
	}
	return kindOf(latest.Spec), nil
}

// defaultCluster completes a request that names no cluster: a campaign is for all, and a playbook is refused.
func (s *server) defaultCluster(ctx context.Context, start *record.RunRequest) error {
	if start.Cluster != "" || start.Playbook == "" {
		return nil
	}
	switch kind, err := s.storedKind(ctx, start.Playbook); {
	case err != nil:
		return err
	case kind == "":
		return fail(http.StatusBadRequest, codeBadRequest, fmt.Sprintf("body.cluster is required: there is no campaign %q", start.Playbook))
	case kind == kindPlaybook:
		return fail(http.StatusBadRequest, codeBadRequest, "body.cluster is required")
	}
	start.Cluster = record.AllClusters
	return nil
}

// mayStart is the right to start a run.
func mayStart[I any](s *server, request func(*I) *record.RunRequest) right[I] {
	return on(access.Start, func(ctx context.Context, in *I) (access.Target, error) {
		start := request(in)
		err := s.defaultCluster(ctx, start)
		return access.Target{Cluster: start.Cluster, Playbook: start.Playbook}, err
	})
}

// checkCampaigns finds the names of an upload that would change their kind, and the stages of its campaigns that start no playbook.
func (s *server) checkCampaigns(ctx context.Context, up *uploaded) (problems record.Problems, err error) {
	names := sync.OnceValues(func() ([]string, error) { return s.playbookNames(ctx, up) })
	for i := range up.Playbooks {
		p := up.playbooks[up.Playbooks[i].Name]
		before, err := s.storedKind(ctx, p.Name)
		if err != nil {
			return nil, err
		}
		if before != "" && before != kindOf(p.Document) {
			problems = append(problems, up.files.Taken(playbook.DocumentName{Kind: kindPlaybook, Name: p.Name}, before))
		}
		for _, stage := range p.Spec.Stages {
			if stage.Run == nil {
				continue
			}
			wrong, err := s.checkChild(ctx, up, stage.Run.Playbook, names)
			if err != nil {
				return nil, err
			}
			if wrong != "" {
				problems = append(problems, stage.Run.Problem(wrong))
			}
		}
	}
	return problems, nil
}

// checkChild returns why a campaign cannot start a playbook, or "".
func (s *server) checkChild(ctx context.Context, up *uploaded, name string, names func() ([]string, error)) (string, error) {
	kind, err := s.storedKind(ctx, name)
	if own := up.playbooks[name]; own != nil {
		kind = kindOf(own.Document)
	}
	switch {
	case err != nil || kind == kindPlaybook:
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
