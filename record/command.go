package record

import (
	"fmt"
	"time"
)

// RunRequest asks for a run.
type RunRequest struct {
	Playbook string   `json:"playbook"`
	Revision int64    `json:"revision,omitempty"` // 0 means the latest revision
	Cluster  string   `json:"cluster"`
	Params   Document `json:"params,omitempty"`
	Where    string   `json:"where,omitempty" minLength:"1"` // limits the run to the nodes that match this expression
	Nodes    []string `json:"nodes,omitempty" minItems:"1"`  // only these nodes
	Reason   string   `json:"reason,omitempty"`
	IfBusy   string   `json:"if_busy,omitempty"` // queue (default) | fail
	// OverrideFreeze starts the run even if the cluster is frozen. It requires a Reason.
	OverrideFreeze bool `json:"override_freeze,omitempty"`
	// OverrideLimit lets the run continue regardless of how many nodes are down or copies are missing. It requires a Reason.
	OverrideLimit bool `json:"override_limit,omitempty"`
	// Override lists the safety rules to lift. It requires a Reason.
	Override []Rule `json:"override,omitempty"`
}

// Verb is what an operator tells a run to do.
type Verb string

// The verbs.
const (
	VerbPause   Verb = "pause"
	VerbResume  Verb = "resume"
	VerbApprove Verb = "approve"
	VerbConfirm Verb = "confirm"
	VerbReject  Verb = "reject"
	VerbCancel  Verb = "cancel"
	VerbRetry   Verb = "retry"
	VerbResolve Verb = "resolve"
)

// Command is an operator's instruction to a run.
type Command struct {
	Verb   Verb      `json:"verb"`
	Stage  string    `json:"stage,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Kill   bool      `json:"kill,omitempty"`  // for cancel: also stop the actions in flight
	Nodes  []string  `json:"nodes,omitempty"` // for retry: the nodes to retry
	Node   string    `json:"node,omitempty"`  // for resolve: the node to resolve
	State  NodeState `json:"state,omitempty"` // for resolve: DONE or FAILED
	// OverrideLimit and Override apply to resume and retry. They work as in RunRequest, and require a Reason.
	OverrideLimit bool   `json:"override_limit,omitempty"`
	Override      []Rule `json:"override,omitempty"`
	// Failed limits a retry to the failed nodes, leaving out nodes that the run did not reach. It cannot be combined with Nodes.
	Failed bool `json:"failed,omitempty"`
	// All applies to campaigns. It extends a pause command to the open child runs. It extends a resume command to the child runs
	// that were paused with the campaign.
	All bool `json:"all,omitempty"`
	// Latest and Revision make a retry use another revision: a new run of that revision takes the unfinished nodes. A campaign
	// accepts only Latest, and starts new child runs.
	Latest   bool  `json:"latest,omitempty"`
	Revision int64 `json:"revision,omitempty"`
}

// LastCommand is a command that an operator gave a run as a whole.
type LastCommand struct {
	Verb   Verb      `json:"verb"`
	Actor  string    `json:"actor,omitempty"`
	Reason string    `json:"reason,omitempty"`
	TS     time.Time `json:"ts"`
}

// RejectedError means that an operator's request was refused and nothing was written. Code is stable. The API derives the HTTP
// status and the message from Code and Data.
type RejectedError struct {
	Code string
	Data Document
	// Problems locates the errors in the submitted text, if they have positions.
	Problems []Problem
}

func (e *RejectedError) Error() string {
	if len(e.Data) == 0 {
		return e.Code
	}
	return fmt.Sprintf("%s %v", e.Code, map[string]any(e.Data))
}
