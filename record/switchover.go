package record

import "slices"

// SwitchoverPlaybook is the name of the built-in playbook that moves a primary's role.
const SwitchoverPlaybook = BuiltinPrefix + "switchover"

// Switchover lists the lasting limits on where a primary can move its role. The texts are clauses, such as "its priority is 0".
type Switchover struct {
	// Impossible says why the role cannot move, or would come back by itself.
	Impossible string `json:"impossible,omitempty"`
	// NoChoice says why the new primary cannot be named.
	NoChoice string         `json:"no_choice,omitempty"`
	Barred   []BarredMember `json:"barred,omitempty"`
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
	stored := &Switchover{Impossible: CleanCause(s.Impossible, MaxName), NoChoice: CleanCause(s.NoChoice, MaxName)}
	for _, m := range s.Barred[:min(len(s.Barred), MaxMembers)] {
		stored.Bar(CleanText(m.ID, maxID), CleanCause(m.Why, MaxName))
	}
	return stored
}
