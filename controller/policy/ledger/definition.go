package ledger

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// An agent's commands and scripts may change during a run. This file records what each action really ran, and warns about differences.

// maxDifferences limits how many warnings about differing step digests a run can have.
const maxDifferences = 10

// digestKey identifies the digests of a step that may be compared with each other. See record.Digest.Compared.
type digestKey struct {
	stage, step, kind, part, scope string
	rollback                       bool
}

// nodeDigest is one part of a digest, with the node that reported it.
type nodeDigest struct{ node, digest string }

// declaredEffect returns the effect that a node declares for a command. It returns "" for other actions, whose effects cannot change.
func declaredEffect(n *Node, kind string) record.Effect {
	if !record.IsCommand(kind) {
		return ""
	}
	return n.Fact.Effects[kind]
}

// keepEffects remembers that a command took the node out of service, even if the agent no longer declares that effect.
func (n *Node) keepEffects() {
	for i := range n.Actions {
		if a := &n.Actions[i]; a.Effect.TakesOut() && !n.Fact.Effects[a.Kind].TakesOut() {
			effects := map[string]record.Effect{} // copy the map, because other facts share it
			maps.Copy(effects, n.Fact.Effects)
			effects[a.Kind], n.Fact.Effects = a.Effect, effects
		}
	}
}

// setDigest records the digest of a node's latest action. It warns if another attempt of the same step, on any node, had a different digest.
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
		if _, own := digest.Compared(part); own != "" && own != first.digest {
			l.warnOfDifference(a, part, first, nodeDigest{n.ID(), own})
			return
		}
	}
}

// firstDigests returns the first known digest of an action's step, for each of record.DigestParts.
// If none is known yet, it records and returns the action's own digest.
func (r *Records) firstDigests(n *Node, a *record.Action) (first []nodeDigest) {
	for _, part := range record.DigestParts {
		scope, hash := a.Digest.Compared(part)
		key := digestKey{a.Stage, a.Step, a.Kind, part, scope, a.Pass == record.PassRollback}
		if r.digests[key].digest == "" {
			r.digests[key] = nodeDigest{n.ID(), hash}
		}
		first = append(first, r.digests[key])
	}
	return first
}

// warnOfDifference adds at most one warning for each step. A warning about differing programs replaces a warning about differing actions.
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
