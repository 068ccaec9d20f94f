package drivertest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// This file has the judge of the promise that one cause is one finding. It knows no rule of the findings: its caller says what it has staged.

// Cause describes the one finding that a staged fault must show as.
type Cause struct {
	// Code is the finding's code. If it is empty, any code will do.
	Code record.FindingCode
	// Names lists texts that the finding's explanation must contain.
	Names []string
	// Folds is the code of a finding that it must explain. It may be empty.
	Folds record.FindingCode
}

func (c Cause) matches(f record.ClusterFinding) bool {
	e := f.Explanation
	said := strings.Join(slices.Concat([]string{e.Headline}, e.Cause, []string{e.Advice, e.Command}), " ")
	return (c.Code == "" || f.Code == c.Code) && (c.Folds == "" || slices.Contains(f.Explains, c.Folds)) &&
		!slices.ContainsFunc(c.Names, func(name string) bool { return !strings.Contains(said, name) })
}

// JudgeCauses waits until all views agree, and show exactly one unexplained error or warning for each cause, in the given order.
// It waits for the nodes that are not yet judged, because each could add a finding. In the full matrix, it also judges again later.
func (f *Fleet) JudgeCauses(causes ...Cause) {
	f.T.Helper()
	f.awaitCauses(causes)
	if testenv.FullMatrix() {
		time.Sleep(40 * time.Second) // some problems become findings only if they last, and no view shows them before that
		f.awaitCauses(causes)
	}
}

func (f *Fleet) awaitCauses(causes []Cause) {
	f.T.Helper()
	f.awaitViews(func(c *record.Condition) bool {
		return len(c.Unjudged()) == 0 && slices.EqualFunc(causes, f.unexplained(c), Cause.matches)
	}, fmt.Sprintf("all views agree, and show one finding for each of %+v", causes))
}

// judgeCauseAcrossLeaders is JudgeCauses before and after a restart of the control plane. The problem must keep its beginning.
func (f *Fleet) judgeCauseAcrossLeaders(cause Cause) {
	f.T.Helper()
	since := func() time.Time {
		f.awaitCauses([]Cause{cause})
		findings := f.condition().Findings
		findings = slices.DeleteFunc(findings, func(found record.ClusterFinding) bool { return found.Code != cause.Code })
		if len(findings) == 0 {
			f.T.Fatalf("want %s to last", cause.Code)
		}
		return slices.MinFunc(findings, func(a, b record.ClusterFinding) int { return a.Since.Compare(b.Since) }).Since
	}
	before := since()
	f.changeLeader()
	if after := since(); !after.Equal(before) {
		f.T.Errorf("want %s since %s under the next leader too; got %s", cause.Code, before, after)
	}
}

func (f *Fleet) condition() *record.Condition {
	f.T.Helper()
	c, err := f.Client.Condition(f.T.Context(), ClusterID)
	f.Must(err)
	return &c
}

// NoteSetUp remembers the findings that the cluster has before a fault, so that they do not count as the fault's.
func (f *Fleet) NoteSetUp() { f.setUp = f.condition().Problems() }

// unexplained returns the errors and warnings that no other finding explains, and that the set-up did not have.
func (f *Fleet) unexplained(c *record.Condition) []record.ClusterFinding {
	return slices.DeleteFunc(record.Fold(c.Problems()), func(found record.ClusterFinding) bool {
		return slices.ContainsFunc(f.setUp, func(old record.ClusterFinding) bool {
			return old.Code == found.Code && old.CauseID() == found.CauseID()
		})
	})
}

// describe returns a condition for the message of a failed test.
func describe(c *record.Condition) string {
	lines := []string{fmt.Sprintf("the excused nodes are %v, of which %v are not yet judged, and the findings are:", c.Excused, c.Unjudged())}
	for _, found := range c.Findings {
		encoded, _ := json.Marshal(found)
		lines = append(lines, string(encoded))
	}
	return strings.Join(lines, "\n")
}

// findings kills a replica, and then the agent of another. These two faults are unrelated, and must show as two findings.
func (tr *trial) findings() {
	primaries := tr.AwaitPrimaries(tr.cluster)
	replicas := slices.DeleteFunc(slices.Clone(tr.Lab.Servers), func(s *Server) bool { return s.Datastore == "" || slices.Contains(primaries, s) })
	victim, other := replicas[0], replicas[1]
	down := Cause{Code: record.FindingServerDown, Names: []string{victim.Name}}
	tr.NoteSetUp()
	victim.Kill()
	tr.JudgeCauses(down)
	tr.Agents[other.Name].Kill()
	tr.JudgeCauses(down, Cause{Code: record.FindingNodeUnreachable, Names: []string{other.Name}})
	tr.Must(tr.Agents[other.Name].Start(tr.ctx()))
	tr.Must(victim.Start())
	if victim.Revive != nil {
		victim.Revive()
	}
	tr.AwaitHealthy()
	tr.JudgeRepair()
	if tr.topology.MoreFindings != nil {
		tr.topology.MoreFindings(tr.Fleet, tr.cluster)
		tr.AwaitHealthy()
		tr.JudgeRepair()
	}
}

// KillTwoVoters returns a Topology.MoreFindings that kills two of three voters: the server with the index "first", and the next one. The
// lost quorum must show as one finding that names both servers, and explains the given consequence.
func KillTwoVoters(first int, consequence record.FindingCode) func(*Fleet, Cluster) {
	return func(f *Fleet, c Cluster) {
		victims := f.Lab.Servers[first : first+2]
		for _, s := range victims {
			s.Kill()
		}
		f.JudgeCauses(Cause{Code: record.FindingServerDown, Names: []string{victims[0].Name, victims[1].Name}, Folds: consequence})
		f.Must(victims[0].Start())
		f.AwaitPrimaries(c) // if two OpenSearch nodes return at once, a copy can stay unrecovered
		f.Must(victims[1].Start())
	}
}
