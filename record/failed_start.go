package record

import "slices"

// FailedStart is an agent's proof that its server is down after a built-in action has restarted it. It is the same proof that makes an
// action fail with CodeServerDown.
type FailedStart struct {
	Proof  string `json:"proof"`            // a clause, such as "unit redis has failed"
	Logged string `json:"logged,omitempty"` // see NodeReason
	// Advice is set if starting the server again cannot help. It says what does.
	Advice string `json:"advice,omitempty"`
	// LogCommand reads the server's log on the node. If LogPlace is set, it prints only the entry that has ended the server.
	LogCommand string `json:"log_command,omitempty"`
	LogPlace   string `json:"log_place,omitempty"`
}

// Data returns the data of an error with CodeServerDown.
func (f *FailedStart) Data() Document {
	data := Document{"log_command": f.LogCommand}.WithNodeReason("proof", NodeReason{Key: ReasonServerDown, Cause: f.Proof, Logged: f.Logged})
	for key, text := range map[string]string{"log_place": f.LogPlace, "instead": f.Advice} {
		if text != "" {
			data[key] = text
		}
	}
	return data
}

// Storable returns a copy that is truncated to the store's limits. The receiver may be nil.
func (f *FailedStart) Storable() *FailedStart {
	if f == nil {
		return nil
	}
	return &FailedStart{Proof: CleanCause(f.Proof, MaxReason), Logged: storableID(f.Logged), Advice: storableName(f.Advice),
		LogCommand: storableName(f.LogCommand), LogPlace: storableName(f.LogPlace)}
}

// FailedStart returns the proof that the node's server has died after its last restart, or nil.
func (n *Node) FailedStart() *FailedStart {
	if n == nil || n.Upkeep == nil || n.Status == StatusUnreachable {
		return nil
	}
	return n.Upkeep.FailedStart
}

// AwaitsStart reports whether the node's server is down, and nothing is known to be starting it.
func (n *Node) AwaitsStart() bool {
	return n.Status == StatusUnavailable && !slices.ContainsFunc(n.StatusReasons(), func(r NodeReason) bool { return r.Key == ReasonStarting })
}

// NeedsPerson reports whether the node is not healthy for a reason that no waiting ends. Other work, such as a backup, may stop
// replication, and starts it again by itself.
func (n *Node) NeedsPerson() bool {
	return n.Status != StatusHealthy && len(n.Upkeep.AllOtherWork()) == 0 && slices.ContainsFunc(n.StatusReasons(), NodeReason.NeedsPerson)
}

// ReturnsAsPrimary reports whether the node's server does not answer, and would start as a primary even if another member has been promoted.
func (n *Node) ReturnsAsPrimary() bool { return n.Upkeep != nil && n.Upkeep.ReturnsAsPrimary }

// CrashSafe reports whether the node's server is down or hangs, and no other copy can lose writes when it starts again. The second result
// is false if its agent cannot tell.
func (n *Node) CrashSafe() (safe, known bool) {
	if n.Status != StatusUnavailable && !n.Hangs {
		return false, false
	}
	return n.Upkeep.SurvivesCrash()
}

// SurvivesCrash returns CrashSafe, and whether the agent has reported it. The receiver may be nil.
func (u *Upkeep) SurvivesCrash() (safe, known bool) {
	switch {
	case u == nil:
		return false, false
	case u.CrashSafe != nil:
		return *u.CrashSafe, true
	}
	return u.Elects, u.Elects
}
