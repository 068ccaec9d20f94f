package ledger

import (
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// An agent's commands and scripts may change during a run. This file keeps the records true when they do.

// maxDifferences bounds the warnings of a run about steps whose digests differ.
const maxDifferences = 10

// digestKey names one part of the digests of a step.
type digestKey struct {
	stage, step, part string
	rollback          bool
}

// nodeDigest is a part of a digest, and a node that has run it.
type nodeDigest struct{ node, digest string }

// declaredEffect returns the effect that a node declares for a command. That of other actions cannot change.
func declaredEffect(n *Node, kind string) record.Effect {
	if !strings.HasPrefix(kind, record.CommandPrefix) {
		return ""
	}
	return n.Fact.Effects[kind]
}

// keepEffects lets a command that was sent to take a node out of service keep that effect, even if the agent no longer declares it.
func (n *Node) keepEffects() {
	for i := range n.Actions {
		if a := &n.Actions[i]; a.Effect.TakesOut() && !n.Fact.Effects[a.Kind].TakesOut() {
			effects := map[string]record.Effect{} // facts share theirs
			maps.Copy(effects, n.Fact.Effects)
			effects[a.Kind], n.Fact.Effects = a.Effect, effects
		}
	}
}

// setDigest records the digest of a node's latest action, and warns if another attempt of its step had another one.
func (l *Ledger) setDigest(n *Node, digest record.Digest) {
	if digest == (record.Digest{}) {
		return
	}
	if l.digests == nil {
		l.digests = map[digestKey]nodeDigest{}
		for _, other := range l.Nodes {
			for i := range other.Actions {
				l.firstDigests(other, &other.Actions[i])
			}
		}
	}
	a := n.LastAction()
	a.Digest = digest
	for i, first := range l.firstDigests(n, a) {
		part := record.DigestParts[i]
		if own := digest.Part(part); own != "" && own != first.digest {
			l.warnOfDifference(a, part, first, nodeDigest{n.ID(), own})
			return
		}
	}
}

// firstDigests returns the first known digest of an action's step, for each of record.DigestParts. It may be that of the action.
func (r *Records) firstDigests(n *Node, a *record.Action) (first []nodeDigest) {
	for _, part := range record.DigestParts {
		key := digestKey{a.Stage, a.Step, part, a.Pass == record.PassRollback}
		if r.digests[key].digest == "" {
			r.digests[key] = nodeDigest{n.ID(), a.Digest.Part(part)}
		}
		first = append(first, r.digests[key])
	}
	return first
}

// warnOfDifference gives a step one warning. One about its program replaces one about its action.
func (l *runWriter) warnOfDifference(a *record.Action, part string, one, other nodeDigest) {
	warnings, count := slices.Clone(l.Run.Warnings), 0
	for i, w := range slices.Backward(warnings) {
		switch {
		case w.Code != record.CodeRanDifferently:
		case w.Data["stage"] != a.Stage || w.Data["step"] != a.Step:
			count++
		case w.Data["part"] == part || w.Data["part"] == record.DigestParts[0]:
			return
		default:
			warnings = slices.Delete(warnings, i, i+1)
		}
	}
	if count < maxDifferences {
		l.change().Warnings = append(warnings, record.Error{Code: record.CodeRanDifferently, Data: record.Document{"stage": a.Stage, "step": a.Step,
			"part": part, "node": one.node, "digest": one.digest, "other_node": other.node, "other_digest": other.digest}})
	}
}
