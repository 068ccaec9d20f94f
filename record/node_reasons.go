package record

import (
	"cmp"
	"slices"
	"strings"
)

// A node has its reasons twice: as values in Node.Reasons, and as sentences in fields of their own. SetReasons makes the sentences from
// the values. If a field has a sentence and no value, as from a probe or a third-party agent, sentences.go makes the values.

// reasonField is the field that carries a reason as a sentence.
type reasonField int

const (
	noField        reasonField = iota
	statusField                // Node.StatusReason
	objectionField             // Node.UnsafeToStop
	handOverField              // Upkeep.HandOverBlocked
	workField                  // Upkeep.OtherWork
	caveatField                // Upkeep.Caveats
	lastingField               // Upkeep.Lasting
	writesField                // Upkeep.Writes
)

func (r *NodeReason) field() reasonField {
	switch {
	case r.Kind == ReasonUnhealthy, r.Kind == ReasonNotChecked:
		return statusField
	case r.Kind == ReasonNoWrites:
		return writesField
	case r.Kind != ReasonMustNotStop:
		return noField
	case r.Lasting:
		return lastingField
	case r.Obstacle == ObstacleWork:
		return workField
	case r.Obstacle != ObstacleUnsafe && r.Obstacle != "":
		return caveatField
	case slices.Equal(r.Actions, []string{ActionHandOver}):
		return handOverField
	}
	return objectionField
}

func inField(all []NodeReason, field reasonField) (found []NodeReason) {
	for i := range all {
		if all[i].field() == field {
			found = append(found, all[i])
		}
	}
	return found
}

func (n *Node) reasonsIn(fields ...reasonField) (found []NodeReason) {
	for _, field := range fields {
		if values := inField(n.Reasons, field); values != nil {
			found = append(found, values...)
		} else {
			found = append(found, n.sentenceReasons(field)...)
		}
	}
	return found
}

// AllReasons returns the reasons of a node, whether its agent sends values or sentences. So do the following methods, for a part of the reasons.
func (n *Node) AllReasons() []NodeReason {
	return n.reasonsIn(statusField, objectionField, handOverField, workField, caveatField, lastingField, writesField)
}

// StatusReasons say why the node has its status, and what it warns of.
func (n *Node) StatusReasons() []NodeReason { return n.reasonsIn(statusField) }

// Objections say why the node must not be stopped now, apart from other work.
func (n *Node) Objections() []NodeReason { return n.reasonsIn(objectionField) }

// HandOverObjections say why a hand-over cannot begin.
func (n *Node) HandOverObjections() []NodeReason { return n.reasonsIn(handOverField) }

// StopReasons are the reasons of the kind ReasonMustNotStop that count in a run.
func (n *Node) StopReasons() []NodeReason {
	return n.reasonsIn(objectionField, handOverField, workField, caveatField)
}

// LastingReasons are the reasons not to stop the node that only a person can end.
func (n *Node) LastingReasons() []NodeReason { return n.reasonsIn(lastingField) }

// WritesReasons say why the node's shard takes no writes. There is at most one.
func (n *Node) WritesReasons() []NodeReason { return n.reasonsIn(writesField) }

// SetStatus sets the node's status, and replaces the reasons for it.
func (n *Node) SetStatus(status Status, reasons ...NodeReason) {
	reasons = storableList(reasons, maxNodeReasons, NodeReason.Storable)
	n.Status, n.StatusReason = status, JoinReasons(reasons...).Parts().Within(MaxReason).String()
	n.drop(statusField)
	n.Reasons = append(reasons, n.Reasons...)
}

// DropObjections removes the node's objections to a stop.
func (n *Node) DropObjections() {
	n.UnsafeToStop = ""
	n.drop(objectionField)
}

// DropOtherWork removes the node's other work. It replaces Upkeep instead of changing it.
func (n *Node) DropOtherWork() {
	if n.Upkeep != nil {
		n.Upkeep = new(*n.Upkeep)
		n.Upkeep.OtherWork = nil
	}
	n.drop(workField)
}

func (n *Node) drop(field reasonField) {
	var kept []NodeReason // copies of the node share the list
	for _, r := range n.Reasons {
		if r.field() != field {
			kept = append(kept, r)
		}
	}
	n.Reasons = kept
}

// SetReasons replaces the node's reasons, and makes the sentences from them. It is the only place that does. It replaces Upkeep
// instead of changing it. Without an Upkeep, only StatusReason and UnsafeToStop are made.
func (n *Node) SetReasons(all []NodeReason) {
	n.Reasons = storableList(all, len(all), NodeReason.Storable)
	var u Upkeep
	message := func(field reasonField, most int) string {
		parts := JoinReasons(inField(n.Reasons, field)...).Parts()
		if parts.Cause == "" {
			return ""
		}
		if field != statusField {
			parts.Cause = strings.ReplaceAll(parts.Cause, "\n", "; ") // errors.Join separates errors by lines
		}
		parts = parts.Within(most)
		u.Reasons = append(u.Reasons, parts)
		return parts.String()
	}
	if n.Upkeep != nil {
		u, n.Upkeep = *n.Upkeep, &u
	}
	u.Reasons, u.OtherWork, u.Caveats, u.Lasting = nil, nil, nil, nil
	n.StatusReason, n.UnsafeToStop, u.HandOverBlocked = message(statusField, MaxReason), message(objectionField, MaxName), message(handOverField, MaxName)
	for _, r := range n.Reasons {
		switch r.field() {
		case workField:
			u.OtherWork = append(u.OtherWork, OtherWork{Kind: r.Work, What: r.Cause, Since: r.Since, Advice: r.Advice})
			n.UnsafeToStop = cmp.Or(n.UnsafeToStop, r.Cause) // for programs that read only UnsafeToStop
		case caveatField:
			u.Caveats = append(u.Caveats, r.Caveat())
		case lastingField:
			u.Lasting = append(u.Lasting, r.obstacle())
		case writesField:
			u.Writes = new(*cmp.Or(u.Writes, &WritesReport{}))
			u.Writes.State, u.Writes.Cause, u.Writes.Advice = WritesDown, r.Cause, r.Advice
		}
	}
}

// Caveat returns the form in which runs meet a reason whose Obstacle refuses a run or makes it warn.
func (r NodeReason) Caveat() Caveat {
	caveat := Caveat{Code: string(r.Obstacle), Message: r.String(), Reason: new(r.Parts()), Actions: r.Actions, Key: r.Key, Subject: r.Subject}
	if r.Obstacle == ObstacleOffline {
		caveat.Code, caveat.Offline = CodeDowntime, true
	}
	return caveat
}

func (r NodeReason) obstacle() Obstacle {
	return Obstacle{Kind: cmp.Or(r.Obstacle, ObstacleUnsafe), Cause: r.Cause, Advice: r.Parts().AdviceSentence(), Since: r.Since, Work: r.Work, Actions: r.Actions}
}

// StatusCause returns the causes of the node's status, without advice.
func (n *Node) StatusCause() string { return JoinReasons(n.StatusReasons()...).Parts().Cause }

// Objection returns the node's objections to a stop as one message, or "".
func (n *Node) Objection() string {
	if len(n.Objections()) == 0 {
		return ""
	}
	return n.UnsafeToStop
}
