package files

import (
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Validate runs the server's checks on documents, except for checks that need stored data. It cannot check a schedule's `params`
// and `where` unless the playbook is among the files. The result "unchecked" names the schedules that it could not fully check.
func Validate(files []client.File) (items []client.Applied, unchecked []string, err error) {
	var problems record.Problems
	var schedules []*playbook.Schedule
	var campaigns []*playbook.Playbook
	playbooks := map[string]*playbook.Playbook{}
	from := playbook.Names{}
	for _, f := range files {
		documents, err := playbook.ParseDocuments(f.Name, f.Data)
		var found record.Problems
		if err != nil && !errors.As(err, &found) {
			return nil, nil, fmt.Errorf("read %s: %w", f.Name, err)
		}
		problems = append(problems, found...)
		if err != nil {
			continue
		}
		add := func(kind, name, version string, warnings record.Problems) {
			if problem := from.Add(f.Name, playbook.DocumentName{Kind: kind, Name: name}); problem != nil {
				problems = append(problems, *problem)
			}
			items = append(items, client.Applied{Kind: kind, Name: name, Version: version, Warnings: apiProblems(warnings)})
		}
		for _, p := range documents.Playbooks {
			add("Playbook", p.Name, p.Version, p.Spec.Warnings())
			playbooks[p.Name] = p
			if p.Spec.IsCampaign() {
				items[len(items)-1].Kind, campaigns = record.KindCampaign, append(campaigns, p)
			}
		}
		for _, s := range documents.Schedules {
			add("Schedule", s.Name, "", s.Warnings(time.Now()))
			schedules = append(schedules, s)
		}
		for _, f := range documents.Freezes {
			add("Freeze", f.Name, "", f.Warnings(time.Now()))
		}
		for _, c := range documents.Clusters {
			add("Cluster", c.Name, "", c.Warnings())
		}
	}
	for _, campaign := range campaigns {
		for _, stage := range campaign.Spec.Stages {
			if p := playbooks[stage.Run.Playbook]; p != nil && p.Spec.IsCampaign() {
				problems = append(problems, stage.Run.Problem(fmt.Sprintf("%q is a campaign, and a campaign starts only playbooks; copy its stages instead", p.Name)))
			}
		}
	}
	for _, s := range schedules {
		if p := playbooks[s.Spec.Playbook]; p == nil || s.Spec.Revision != 0 {
			unchecked = append(unchecked, s.Name)
		} else {
			problems = append(problems, s.Check(p.Spec)...)
		}
	}
	if len(problems) == 0 && len(items) == 0 {
		return nil, nil, errors.New("the files contain no playbook or other document")
	}
	if len(problems) == 0 {
		return items, unchecked, nil
	}
	answer := &client.Error{Code: "invalid_playbook", Message: fmt.Sprintf("%d problems were found", len(problems)), Problems: apiProblems(problems)}
	if len(problems) == 1 {
		answer.Message = "one problem was found"
	}
	return nil, nil, answer
}

// apiProblems converts problems to the type used in API responses.
func apiProblems(problems record.Problems) (answered []client.Problem) {
	for _, p := range problems {
		answered = append(answered, client.Problem(p))
	}
	return answered
}
