package provision

import (
	"errors"
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
)

// This file tries every order of events on three simulated machines. The machines decide with startOf. The model knows only MongoDB: a
// member that the others can reach votes under its address, and an empty one votes for any candidate.

type simulatedDisk int

const (
	diskBlank   simulatedDisk = iota // the machine has been installed
	diskLost                         // it has its configuration, but has lost its data
	diskWaiting                      // its member refuses the others
	diskEmpty                        // its member takes part, and has no data of the set
	diskMember
)

type simulatedMachine struct {
	on     bool
	disk   simulatedDisk
	writes int  // how many it has
	noVote bool // it has been added by --replace, and has yet to copy the data
}

type simulation struct {
	machines     [3]simulatedMachine
	acknowledged int
}

// primary returns the machine that a majority elects, or -1.
func (s *simulation) primary() int {
	voters, best := 0, -1
	for i, m := range s.machines {
		if m.on && m.disk >= diskEmpty && !m.noVote {
			voters++
			if m.disk == diskMember && (best < 0 || m.writes > s.machines[best].writes) {
				best = i
			}
		}
	}
	if voters < 2 {
		return -1
	}
	return best
}

func (s *simulation) others(own int) (answers replicaset.Members) {
	for i, m := range s.machines {
		if i != own {
			answer := replicaset.Member{Initiated: m.disk == diskMember, Secondary: m.disk == diskMember, Waiting: m.disk == diskWaiting}
			if !m.on || m.disk < diskWaiting {
				answer = replicaset.Member{Err: errors.New("no answer")}
			}
			answers = append(answers, answer)
		}
	}
	return answers
}

type decision func(startFacts, replicaset.Members, bool) start

// apply is replicore apply. With startFacts{} and without --replace, it is also what replicore await-others does.
func (s *simulation) apply(decide decision, at int, fileHasRun, replace bool) {
	m, others := &s.machines[at], s.others(at)
	switch decide(startFacts{hasRun: m.disk >= diskEmpty, lostData: m.disk == diskLost, fileHasRun: fileHasRun}, others, s.primary() >= 0) {
	case startWaits:
		m.disk = diskWaiting
	case startFounds:
		m.disk = diskEmpty
	case startJoins:
		if m.disk < diskEmpty && (m.noVote || replace && len(others.Where(replicaset.Member.Serves)) == 2) {
			m.disk, m.noVote = diskEmpty, true
		}
	}
}

// events returns the states that can follow, by the event's name.
func (s simulation) events(decide decision) map[string]simulation {
	next := map[string]simulation{}
	try := func(name string, change func(s *simulation)) {
		changed := s
		change(&changed)
		next[name] = changed
	}
	primary := s.primary()
	for i, m := range s.machines {
		try(fmt.Sprint("switch ", i), func(s *simulation) { s.machines[i].on = !m.on })
		try(fmt.Sprint("reinstall ", i), func(s *simulation) { s.machines[i].disk, s.machines[i].writes = diskBlank, 0 })
		if m.disk >= diskEmpty {
			try(fmt.Sprint("lose the data of ", i), func(s *simulation) { s.machines[i].disk, s.machines[i].writes = diskLost, 0 })
		}
		if !m.on {
			continue
		}
		for _, flags := range [][2]bool{{false, false}, {false, true}, {true, false}, {true, true}} {
			try(fmt.Sprintf("apply on %d, later file %t, --replace %t", i, flags[0], flags[1]), func(s *simulation) { s.apply(decide, i, flags[0], flags[1]) })
		}
		if primary >= 0 && m.disk >= diskEmpty {
			try(fmt.Sprint("replicate to ", i), func(s *simulation) {
				s.machines[i] = simulatedMachine{on: true, disk: diskMember, writes: s.machines[primary].writes}
			})
		}
		if primary >= 0 && primary != i && m.disk == diskMember && s.acknowledged < 2 {
			try(fmt.Sprint("write with ", i), func(s *simulation) {
				s.acknowledged++
				s.machines[i].writes, s.machines[primary].writes = s.acknowledged, s.acknowledged
			})
		}
	}
	if empty := (simulatedMachine{on: true, disk: diskEmpty}); s.machines == [3]simulatedMachine{empty, empty, empty} {
		try("initiate a new store", func(s *simulation) { s.machines[0].disk, s.acknowledged = diskMember, 0 })
	}
	return next
}

// explore returns the shortest order after which a primary lacks an acknowledged write, and whether any order has had two writes.
func explore(decide decision) (losing []string, states int, works bool) {
	orders, queue := map[simulation][]string{{}: nil}, []simulation{{}}
	for ; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if primary := s.primary(); primary >= 0 && s.machines[primary].writes < s.acknowledged {
			return orders[s], len(orders), works
		}
		works = works || s.acknowledged == 2
		for name, next := range s.events(decide) {
			if _, seen := orders[next]; !seen {
				orders[next], queue = append(orders[s][:len(orders[s]):len(orders[s])], name), append(queue, next)
			}
		}
	}
	return nil, len(orders), works
}

func TestNoOrderOfReinstallingLosingAndBootingLosesAnAcknowledgedWrite(t *testing.T) {
	losing, states, works := explore(startOf)
	if losing != nil || !works {
		t.Errorf("want writes, and none lost; got writes: %t, and a loss after %q", works, losing)
	}
	t.Logf("%d states", states)
	withoutWaiting := func(own startFacts, others replicaset.Members, hasPrimary bool) start {
		if how := startOf(own, others, hasPrimary); how != startWaits {
			return how
		}
		return startFounds
	}
	if losing, _, _ := explore(withoutWaiting); losing == nil {
		t.Error("want the simulation to find the loss if an empty member does not wait")
	}
}
