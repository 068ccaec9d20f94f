package record

import "slices"

// SettingSuccessor is the Setting of a HarmNoHandOver that depends on the choice of the successor.
const SettingSuccessor = "successor"

// SuccessorHarm is a harm that happens only if the primary's role goes to one member.
type SuccessorHarm struct {
	Member string `json:"member"` // see Upkeep.MemberID
	Harm   Harm   `json:"harm"`
}

// HandingOverTo returns the report for a hand-over to the member with the given ID. An empty ID leaves the choice to the driver.
func (r StartReport) HandingOverTo(member string) *StartReport {
	if member == "" {
		return &r
	}
	r.Harms = slices.DeleteFunc(slices.Clone(r.Harms), func(h Harm) bool {
		return h.Kind == HarmDropsDuty || h.Kind == HarmNoHandOver && h.Setting == SettingSuccessor
	})
	for _, h := range r.Successors {
		if h.Member == member {
			r.Harms = append(r.Harms, h.Harm)
		}
	}
	return &r
}
