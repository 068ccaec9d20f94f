package agent

import (
	"fmt"
	"strconv"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

const (
	// maxTerm is the largest term allowed. Every JSON parser can represent integers up to this value exactly.
	maxTerm = 1 << 53
	// MaxTermJump limits how far a request's term may exceed the highest term that the agent has seen from the same installation
	// (initially 0). Without a limit, one mistaken or malicious request with a huge term would lock out all real leaders. Terms grow
	// by one per election, so even an agent that was offline for years stays within the limit.
	MaxTermJump = 1 << 20
	// maxInstallations limits the number of installations whose terms a journal stores.
	maxInstallations = 64
	maxName          = 256
)

// fence identifies the sender of a request. Tools that send no fencing metadata get the zero fence, which is always admitted.
type fence struct {
	installation string
	term         int64
	journal      string
}

// readFence reads a fence from a request's metadata.
func readFence(metadata map[string]string) (fence, error) {
	f := fence{installation: metadata[wire.MetaInstallation], journal: metadata[wire.MetaJournal]}
	term, given := metadata[wire.MetaTerm]
	if given != (f.installation != "") {
		return f, fmt.Errorf("metadata %s and %s require each other", wire.MetaTerm, wire.MetaInstallation)
	}
	if len(f.installation) > maxName {
		return f, fmt.Errorf("metadata %s is longer than %d bytes", wire.MetaInstallation, maxName)
	}
	if !given {
		return f, nil
	}
	var err error
	if f.term, err = strconv.ParseInt(term, 10, 64); err != nil || f.term < 1 || f.term > maxTerm {
		return f, fmt.Errorf("metadata %s: %q is not a number from 1 to %d", wire.MetaTerm, term, int64(maxTerm))
	}
	return f, nil
}

// admit rejects requests from a stale term, and requests meant for another journal. It writes a new highest term to the journal
// before it returns nil. The caller must hold a.change.
func (a *Agent) admit(f fence) error {
	f = failpoint.Wrap(failpoint.AgentFence, f)
	highest, known := a.terms[f.installation]
	if f.installation != "" {
		switch {
		case f.term < highest:
			return &wire.Fenced{Reason: wire.FencedTerm, Term: highest, Message: fmt.Sprintf(
				"term %d has ended: this agent has received requests of term %d", f.term, highest)}
		case f.term-highest > MaxTermJump:
			return &wire.Fenced{Reason: wire.FencedTermJump, Term: highest, Message: fmt.Sprintf(
				"term %d is rejected: it is more than %d above term %d, the highest term that this agent has seen",
				f.term, MaxTermJump, highest)}
		case !known && len(a.terms) >= maxInstallations:
			return &wire.Fenced{Reason: wire.FencedInstallation, Message: fmt.Sprintf(
				"this agent has received requests of %d installations and accepts no others: move its journal away if the old ones no longer exist",
				maxInstallations)}
		case f.term > highest:
			if err := a.journal.Write(journal.Change{Installation: f.installation, Term: f.term}); err != nil {
				return fmt.Errorf("write term %d to the journal: %w", f.term, err)
			}
			a.terms[f.installation] = f.term
			highest = f.term
		}
	}
	if f.journal != "" && f.journal != a.journal.ID() {
		return &wire.Fenced{Reason: wire.FencedJournal, Term: highest, Message: fmt.Sprintf(
			"the request is for journal %s, and this agent has journal %s", f.journal, a.journal.ID())}
	}
	return nil
}
