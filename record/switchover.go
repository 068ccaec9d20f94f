package record

import (
	"slices"
	"time"
)

// SwitchoverPlaybook is the name of the built-in playbook that moves a primary's role.
const SwitchoverPlaybook = BuiltinPrefix + "switchover"

// Switchover lists the lasting limits on where a primary can move its role. The texts are clauses, such as "its priority is 0".
type Switchover struct {
	// Impossible says why the role cannot move, or would come back by itself.
	Impossible string `json:"impossible,omitempty"`
	// NoChoice says why the new primary cannot be named.
	NoChoice string         `json:"no_choice,omitempty"`
	Barred   []BarredMember `json:"barred,omitempty"`
	// Restarts is true if the hand-over restarts the primary, so that all harms of its next start count.
	Restarts bool `json:"restarts,omitempty"`
}

// BarredMember is a member that cannot become the primary, or would not stay the primary.
type BarredMember struct {
	ID  string `json:"id"`
	Why string `json:"why"`
}

// Bar adds a barred member.
func (s *Switchover) Bar(id, why string) { s.Barred = append(s.Barred, BarredMember{id, why}) }

// Refusal returns why the role cannot move to the member with the given ID, or "". An empty ID stands for any member.
func (s *Switchover) Refusal(to string) string {
	if s.Impossible != "" || to == "" {
		return s.Impossible
	}
	if at := slices.IndexFunc(s.Barred, func(m BarredMember) bool { return m.ID == to }); at >= 0 {
		return s.Barred[at].Why
	}
	return s.NoChoice
}

// storable may drop barred members. The primary's agent still refuses them.
func (s *Switchover) storable() *Switchover {
	if s == nil {
		return nil
	}
	stored := &Switchover{Impossible: CleanCause(s.Impossible, MaxName), NoChoice: CleanCause(s.NoChoice, MaxName), Restarts: s.Restarts}
	for _, m := range s.Barred[:min(len(s.Barred), MaxMembers)] {
		stored.Bar(CleanText(m.ID, maxID), CleanCause(m.Why, MaxName))
	}
	return stored
}

// SuccessorID returns the ID by which a switchover names the node as its target, or "". The agents of plain replication know each other's
// node names too, because the members of such a datastore may have no IDs.
func (n *Node) SuccessorID() string {
	switch u := n.Upkeep; {
	case u == nil:
		return ""
	case u.MemberID == "" && u.Forwarding:
		return n.NodeID
	}
	return n.Upkeep.MemberID
}

// HandOverPayload returns the payload of an action whose agent has seen its hand-over to the end.
func HandOverPayload(to string, pause time.Duration, followers []string) map[string]any {
	return map[string]any{"to": to, "pause_ms": pause.Milliseconds(), "followers": followers}
}

// ReportedHandOver returns what HandOverPayload has put into the action's payload, or nil.
func (a *Action) ReportedHandOver() *HandOver {
	to, _ := a.Payload["to"].(string)
	pause, timed := a.Payload["pause_ms"].(int64)
	if !a.HandedOver() || to == "" || !timed {
		return nil
	}
	result := &HandOver{To: to, PauseMS: &pause}
	followers, _ := a.Payload["followers"].([]any)
	for _, item := range followers {
		if name, is := item.(string); is {
			result.Followers = append(result.Followers, name)
		}
	}
	return result
}
