package record

// The params with which a run names the present release series and its target. The control plane passes them to the agents before it
// starts a playbook that has ActionUpgradeSeries.
const (
	ParamFrom = "from"
	ParamTo   = "to"
)

// SeriesCheck is an agent's answer to whether its server can be part of an upgrade to another release series.
type SeriesCheck struct {
	// Refusal is nil if it can.
	Refusal *Reason `json:"refusal,omitempty"`
	// NoReturn is a noun phrase for the point of no return. It is empty after a refusal, and if the server runs the target already.
	NoReturn string `json:"no_return,omitempty"`
}

// Storable returns a copy that is truncated to the store's limits.
func (c SeriesCheck) Storable() SeriesCheck {
	if c.Refusal != nil {
		c.Refusal = new(c.Refusal.Within(MaxReason))
	}
	c.NoReturn = storableName(c.NoReturn)
	return c
}

// Unfinalized describes the last step of an upgrade to another release series, which only a person takes.
type Unfinalized struct {
	// Setting and Value are, for example, featureCompatibilityVersion and 6.0.
	Setting string `json:"setting"`
	Value   string `json:"value"`
	// Command raises the setting. Where says where to run it, such as "in mongosh on the primary".
	Command string `json:"command"`
	Where   string `json:"where"`
	// GivesUp is a sentence about what the command rules out.
	GivesUp string `json:"gives_up"`
}

func (u *Unfinalized) urgency() string { return u.Value }

func (u *Unfinalized) storable() *Unfinalized {
	if u == nil {
		return nil
	}
	return &Unfinalized{storableID(u.Setting), storableID(u.Value), storableName(u.Command), storableID(u.Where), storableID(u.GivesUp)}
}

// Advice says what finalizing gives up, and ends with the command.
func (u *Unfinalized) Advice() string {
	return u.GivesUp + " To finalize the upgrade, run " + u.Where + ": " + u.Command
}
