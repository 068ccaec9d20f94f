package handover

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Outlook is what a primary finds out about its hand-over without changing anything.
type Outlook struct {
	// Problems apply to any successor.
	Problems []Problem
	// Choices has the direct replicas, the best successor first. It is empty if a member is missing, because the others' problems could
	// then be mere consequences.
	Choices []Choice
	// Indirect has the members that keep another source.
	Indirect []Profile
}

// Choice is a possible hand-over, with the reasons against it.
type Choice struct {
	Move     Move
	Problems []Problem
}

// Names reports whether the successor has this node name or member ID.
func (c Choice) Names(successor string) bool {
	return c.Move.Successor.Node == successor || c.Move.Successor.MemberID == successor
}

// Best returns all problems of the best choice, the lasting ones first.
func (o Outlook) Best() []Problem {
	problems := slices.Clone(o.Problems)
	if len(o.Choices) > 0 {
		problems = append(problems, o.Choices[0].Problems...)
	}
	return slices.Concat(Lasting(problems), slices.DeleteFunc(problems, func(p Problem) bool { return !p.Passing }))
}

// Lasting returns the problems that only a person can end.
func Lasting(problems []Problem) []Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p Problem) bool { return p.Passing })
}

// Describe returns this node's profile. It logs in to each possible successor as a replica would.
func (m *Member) Describe(ctx context.Context, asked bool) Profile {
	p, err := m.Server.Describe(ctx)
	p.Node = m.Node
	if err != nil {
		p.Problems = append(p.Problems, problemOf(err))
	}
	m.Complete(ctx, &p, asked)
	if r, _, err := m.read(); err != nil {
		p.Problems = append(p.Problems, problemOf(err))
	} else if r.Phase.Open() && r.Phase != Prepared {
		p.Problems = append(p.Problems, Delay("an earlier hand-over has not ended"))
	}
	all := m.askOthers(ctx)
	for _, s := range all.silent {
		problem := problemOf(s.err)
		problem.Cause = "it cannot query " + s.address + ": " + problem.Cause
		problem.Silent = true
		p.Problems = append(p.Problems, problem.Advise("%s", cmp.Or(problem.Advice, "start that server, or remove it from datastore.hand_over.members")))
	}
	if !asked && all.leader != "" {
		p.Problems = append(p.Problems, Refusal("%s is a primary too", all.leader).Advise("make one of the two a replica of the other"))
	}
	p.Sees, p.Unreachable = slices.Sorted(maps.Keys(all.addresses)), map[string]Problem{}
	for i, err := range each(p.Sees, func(id string) error {
		if all.addresses[id] == all.leader { // the primary may have no sender to spare
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		return m.Server.TryReplication(ctx, all.addresses[id])
	}) {
		if err != nil {
			p.Unreachable[p.Sees[i]] = problemOf(err)
		}
	}
	return p
}

// Check asks all members of a primary's shard, and judges each successor. If ignoreWork is true, other work bars no successor.
func (m *Member) Check(ctx context.Context, ignoreWork bool) (o Outlook) {
	var replicas []Profile
	var asking sync.WaitGroup
	asking.Go(func() { replicas, o.Problems = m.describeReplicas(ctx) })
	own := m.Describe(ctx, false)
	asking.Wait()
	complete := len(o.Problems) == 0 && own.ID != ""
	if complete {
		markStrangers(append(slices.Clone(replicas), own))
	}
	o.Problems = append(own.Problems, o.Problems...)
	var direct []Profile
	for _, r := range replicas {
		switch r.Source {
		case own.ID:
			direct = append(direct, r)
		case "":
			complete = false
			if len(r.Problems) == 0 {
				r.Problems = []Problem{Delay("it replicates from no server")}
			}
		default:
			o.Indirect = append(o.Indirect, r)
			continue
		}
		for _, p := range r.Problems {
			o.Problems = append(o.Problems, p.on(r.Node))
		}
	}
	if complete && len(direct) == 0 {
		o.Problems = append(o.Problems, Refusal("none of its direct replicas has an agent with primary: hand_over").Advise(setUpAdvice))
	}
	for i := 0; complete && i < len(direct); i++ {
		move := Move{Primary: own, Successor: direct[i], Followers: slices.Delete(slices.Clone(direct), i, i+1), Self: m.Node}
		o.Choices = append(o.Choices, Choice{move, m.judge(move, ignoreWork)})
	}
	slices.SortFunc(o.Choices, func(a, b Choice) int {
		return cmp.Or(cmp.Compare(len(Lasting(a.Problems)), len(Lasting(b.Problems))), cmp.Compare(len(a.Problems), len(b.Problems)),
			cmp.Compare(b.Move.Successor.Rank, a.Move.Successor.Rank), strings.Compare(a.Move.Successor.Node, b.Move.Successor.Node))
	})
	return o
}

// markStrangers makes it a lasting problem if an address does not answer a member that sees all others. No run or agent will start that server.
func markStrangers(all []Profile) {
	for _, member := range all {
		seesAll := !slices.ContainsFunc(all, func(other Profile) bool { return other.Node != member.Node && !slices.Contains(member.Sees, other.ID) })
		for i, p := range member.Problems {
			member.Problems[i].Passing = p.Passing && !(p.Silent && seesAll)
		}
	}
}

const setUpAdvice = "run repliagent hand-over set-up on each member"

// describeReplicas returns the profiles of the other members, and a problem for each that has not answered.
func (m *Member) describeReplicas(ctx context.Context) (profiles []Profile, problems []Problem) {
	ctx, cancel := context.WithTimeout(ctx, 2*postTimeout)
	defer cancel()
	answers, err := m.Post(ctx, "", kindDescribe, request{})
	if err != nil {
		return nil, []Problem{Delay("the agents of the other members cannot be asked: %s", err)}
	}
	for _, a := range answers {
		var p *Profile
		switch err := json.Unmarshal(a.Body, &p); {
		case a.Error != "" || err != nil:
			problems = append(problems, Delay("the agent of %s cannot be asked: %s", a.Node, cmp.Or(a.Error, "its answer is not valid")).
				Advise("start that agent, or disable its node"))
		case p != nil: // an agent without primary: hand_over answers null
			p.Node = a.Node
			profiles = append(profiles, *p)
		}
	}
	return profiles, problems
}

// judge returns the reasons against one successor.
func (m *Member) judge(move Move, ignoreWork bool) (problems []Problem) {
	s := move.Successor
	for _, p := range s.Barred {
		problems = append(problems, p.on(s.Node))
	}
	for i := 0; i < len(s.Work) && !ignoreWork; i++ {
		problems = append(problems, s.Work[i].on(s.Node))
	}
	unlisted := func(on, missing Profile) {
		passing := slices.ContainsFunc(on.Problems, func(p Problem) bool { return p.Passing }) // its address may not have answered
		if on.Node != missing.Node && !slices.Contains(on.Sees, missing.ID) && !passing {
			problems = append(problems, Refusal("%s has no address of %s", on.Node, missing.Node).
				Advise("list all members in datastore.hand_over.members, or with repliagent hand-over set-up --members"))
		}
	}
	members := append(move.Replicas(), move.Primary)
	for _, member := range members {
		for _, other := range members {
			unlisted(member, other)
		}
		if p, fails := member.Unreachable[s.ID]; fails {
			p.Cause = member.Node + " could not replicate from " + s.Node + ": " + p.Cause
			problems = append(problems, p)
		}
	}
	return append(problems, m.Server.Judge(move)...)
}
