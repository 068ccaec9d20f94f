package record

import "slices"

// Conclusion says what a DONE run has left out, and who the primary is. Only playbooks with final_check produce a conclusion.
type Conclusion struct {
	LeftOut []Omission `json:"left_out,omitempty"`
	// Clusters is true in a campaign. LeftOut then lists the clusters in which runs have left nodes out.
	Clusters bool `json:"clusters,omitempty"`
	// Primaries is nil if no node reports the role of primary.
	Primaries *SomeNodes `json:"primaries,omitempty"`

	// Message and Notes are not stored: the API builds them. Message is one line. Notes are sentences about what the run could not see.
	Message string   `json:"message,omitempty"`
	Notes   []string `json:"notes,omitempty"`
}

// Omission lists the nodes that a run has left out for the same reason.
type Omission struct {
	OmissionReason `bson:",inline"`
	SomeNodes      `bson:",inline"`
}

// OmissionReason says why a run has left nodes out.
type OmissionReason struct {
	// Code is the reason, such as not_needed, no_hand_over, disabled or subset.
	Code string `json:"code"`
	// Need is restart or reboot. It is set with the codes not_needed and needed_later.
	Need Effect `json:"need,omitempty"`
	// Unwatched names the nodes' driver if their agents watch no files, and so may have missed the need for a restart.
	Unwatched string `json:"unwatched,omitempty"`
}

// Add adds a node that was left out.
func (c *Conclusion) Add(node string, why OmissionReason) {
	at := slices.IndexFunc(c.LeftOut, func(o Omission) bool { return o.OmissionReason == why })
	if at < 0 {
		at, c.LeftOut = len(c.LeftOut), append(c.LeftOut, Omission{OmissionReason: why})
	}
	c.LeftOut[at].Add(node)
}

// FailedFinalCheck reports whether the run has failed in its final check. A retry repeats that check, although no node has failed.
func (r *Run) FailedFinalCheck() bool {
	return r.State == RunFailed && r.Error != nil && r.Error.Code == CodeFinalCheck
}
