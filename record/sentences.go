package record

import (
	"regexp"
	"slices"
	"strings"
)

// This file is the adapter for reasons that come as sentences: from probes, from third-party agents, and from stored records without
// values. It is the only code that reads the sentences of a reason, so the phrases that it looks for must not change.

// sentenceReasons makes values from one of a node's sentences.
func (n *Node) sentenceReasons(field reasonField) (all []NodeReason) {
	u := n.Upkeep
	add := func(kind ReasonKind, message string, actions ...string) {
		if message != "" {
			r := sentenceReason(kind, message, u.Parts(message))
			if kind == ReasonMustNotStop {
				r.Obstacle, r.Actions = ObstacleUnsafe, actions
			}
			all = append(all, r)
		}
	}
	switch work := u.AllOtherWork(); {
	case field == statusField:
		add(n.Status.ReasonKind(), n.StatusReason)
	case field == objectionField:
		if len(work) == 0 || work[0].What != n.UnsafeToStop { // the field may only repeat the other work
			add(ReasonMustNotStop, n.UnsafeToStop)
		}
	case u == nil:
	case field == handOverField:
		add(ReasonMustNotStop, u.HandOverBlocked, ActionHandOver)
	case field == workField:
		for _, w := range work {
			all = append(all, obstacleReason(Obstacle{Kind: ObstacleWork, Cause: w.What, Advice: w.Advice, Since: w.Since, Work: w.Kind}))
		}
	case field == caveatField:
		for _, c := range u.Caveats {
			r := c.AsReason()
			if at := slices.IndexFunc(u.Lasting, func(l Obstacle) bool { return l.Kind == r.Obstacle && strings.Contains(r.Cause, l.Cause) }); at >= 0 && c.Key == "" {
				r.Subject = SubjectOf(u.Lasting[at].Cause)
			}
			all = append(all, r)
		}
	case field == lastingField:
		for _, o := range u.Lasting {
			r := obstacleReason(o)
			r.Lasting = true
			all = append(all, r)
		}
	case field == writesField && u.Writes.Is(WritesDown):
		all = append(all, sentenceReason(ReasonNoWrites, u.Writes.Cause, &Reason{Cause: u.Writes.Cause}))
		all[0].Advice = u.Writes.Advice
	}
	return all
}

func obstacleReason(o Obstacle) NodeReason {
	return NodeReason{Kind: ReasonMustNotStop, Key: ReasonOlderAgent, Subject: SubjectOf(o.Cause), Cause: o.Cause, Advice: o.Advice,
		Obstacle: o.Kind, Actions: o.Actions, Work: o.Work, Since: o.Since}
}

// sentenceReason makes a value from a message, and from the parts that the agent may have sent. Equal causes get the same subject.
func sentenceReason(kind ReasonKind, message string, sent *Reason) NodeReason {
	r := NodeReason{Kind: kind, Key: ReasonOlderAgentMessage, Cause: message}
	if parts := sent.Of(message); parts != nil {
		r.Key, r.Cause, r.Advice = ReasonOlderAgent, parts.Cause, parts.Advice
	}
	r.Subject = SubjectOf(r.Cause)
	if _, serverError, failed := strings.Cut(r.Cause, cannotBeQueried); failed { // the server's own address precedes its error
		r.Subject = SubjectOf(serverError)
	}
	return r
}

const cannotBeQueried = " cannot be queried: "

// messageReason takes a stored message apart. The argument sent is true if the agent has sent the advice, which may be empty.
func messageReason(message, advice string, sent bool) NodeReason {
	parts := Reason{strings.TrimSuffix(message, "; "+advice), advice}
	if !sent {
		parts = GuessParts(message)
	} else if advice == "" {
		parts.Cause = message
	}
	r := sentenceReason("", parts.String(), &parts)
	if strings.Contains(r.Cause, cannotBeQueried) {
		r.Key = ReasonQueryFailed
	}
	if logged, found := strings.CutPrefix(r.Cause, LogReports); found {
		r.Logged, r.Cause, _ = strings.Cut(logged, "; ")
	}
	return r
}

// ReleasedExitReason returns what an agent has added to the message of CodeExit after the exit status, or "".
func ReleasedExitReason(message string) string {
	_, added, _ := strings.Cut(message, "; ")
	return added
}

// ReleasedAgentError returns a stored error of the agent client without the URL at its end. The URL begins with the agent's address.
func ReleasedAgentError(message, address string) string {
	if at := strings.LastIndex(message, " ("+address); at >= 0 && strings.HasSuffix(message, ")") {
		return message[:at]
	}
	return message
}

// ReleasedNotReadyFinding returns the finding that has the same cause as one of the reasons why a replica is not ready, or "". Replicas
// send these reasons only as sentences.
func ReleasedNotReadyFinding(reason string) FindingCode {
	switch {
	case strings.HasPrefix(reason, "the primary store: "):
		return FindingStoreUnreachable
	case strings.HasPrefix(reason, "etcd: read "):
		return FindingEtcdUnreachable
	}
	return ""
}

// instruction matches the start of the advice in a message, such as "; restart ".
var instruction = regexp.MustCompile(`; (add|allow|apply|check|choose|correct|give|grant|install|list|make|name|put|raise|remove|repair|restart|run|see|set|start|stop|try|upgrade|use|write) `)

// GuessParts splits a message of the form "problem; instruction" that has come without its parts. Any other text is all cause.
func GuessParts(message string) Reason {
	for _, at := range instruction.FindAllStringIndex(message, -1) {
		problem, advice := message[:at[0]], message[at[0]+len("; "):]
		enclosed := strings.Count(problem, `"`)%2 == 1 || strings.Count(problem, "(") > strings.Count(problem, ")")
		if !enclosed && problem != "" && !strings.Contains(message, "\n") {
			return Reason{problem, advice}
		}
	}
	return Reason{Cause: message}
}

// SplitAdvice takes a message apart that an agent has stored with the list of its clauses of advice. A clause that would exceed
// MaxAdvice stays in the cause.
func SplitAdvice(message string, clauses []string) Reason {
	var cause strings.Builder
	var found []string
	for {
		before, rest, more := strings.Cut(message, "; ")
		cause.WriteString(before)
		if !more {
			return Reason{Cause: cause.String(), Advice: strings.Join(found, "; ")}
		}
		clause := leadingClause(rest, clauses)
		switch {
		case slices.Contains(found, clause):
		case clause != "" && len(strings.Join(append(found, clause), "; ")) <= MaxAdvice:
			found = append(found, clause)
		default:
			cause.WriteString("; " + clause)
		}
		message = rest[len(clause):]
	}
}

// leadingClause returns the longest clause with which a text begins, or "".
func leadingClause(text string, clauses []string) (longest string) {
	for _, clause := range clauses {
		if rest, found := strings.CutPrefix(text, clause); found && len(clause) > len(longest) && (rest == "" || strings.ContainsAny(rest[:1], ";:,)\n")) {
			longest = clause
		}
	}
	return longest
}

// Of returns the parts of a message that ends with this reason. It returns nil for any other message, and for a nil receiver.
func (r *Reason) Of(message string) *Reason {
	if r == nil || r.Cause == "" || !strings.HasSuffix(message, r.String()) {
		return nil
	}
	return &Reason{strings.TrimSuffix(message, r.String()) + r.Cause, r.Advice}
}

// Parts returns the parts of the node's StatusReason, UnsafeToStop or HandOverBlocked. It returns nil if the agent has sent none. The
// receiver may be nil.
func (u *Upkeep) Parts(message string) *Reason {
	for i := 0; u != nil && i < len(u.Reasons); i++ {
		if parts := u.Reasons[i].Of(message); parts != nil {
			return parts
		}
	}
	return nil
}

var (
	// causeWord matches the next word of a cause. These count as one word: everything from the first quotation mark on, a word that is
	// introduced as something other than a member, and Kafka's "node 3".
	causeWord = regexp.MustCompile(`(?s)".*|(?:at|tcp|lookup|address|slots?:?|unit|action) [^\s"]+|node \d+\b|[^\s"(),;]*[^\s"(),;.:]`)
	// distinctAlias matches an alias that is neither a number nor an ordinary word.
	distinctAlias = regexp.MustCompile(`\d\D|\D\d|\w[-_.]\w`)
)

// NameReleasedMembers returns a cause that comes without its members, with node names in place of the words that are aliases of members. The
// function node returns "" for any other word.
func NameReleasedMembers(cause string, node func(name string) string) string {
	return causeWord.ReplaceAllStringFunc(cause, func(word string) string {
		if name := node(word); name != "" && distinctAlias.MatchString(word) {
			return name
		}
		return word
	})
}

// NameReleasedMembers puts node names into the causes of a report without values, in place. Advice stays, because it may have commands.
func (n *Node) NameReleasedMembers(node func(name string) string) {
	rename := func(cause *string) { *cause = NameReleasedMembers(*cause, node) }
	u := n.Upkeep
	var reasons []Reason
	for _, message := range []*string{&n.StatusReason, &n.UnsafeToStop, &u.HandOverBlocked} {
		if parts := u.Parts(*message); parts != nil {
			rename(&parts.Cause)
			*message, reasons = parts.String(), append(reasons, *parts)
		}
	}
	u.Reasons = reasons
	for i, caveat := range u.Caveats {
		if parts := caveat.Reason.Of(caveat.Message); parts != nil {
			rename(&parts.Cause)
			u.Caveats[i].Message, u.Caveats[i].Reason = parts.String(), parts
		}
	}
	for i := range u.OtherWork {
		rename(&u.OtherWork[i].What)
	}
	for i := range u.Lasting {
		rename(&u.Lasting[i].Cause)
	}
	if u.Writes != nil {
		rename(&u.Writes.Cause)
	}
}
