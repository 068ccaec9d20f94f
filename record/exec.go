package record

import "time"

// The default and the maximum timeout of an exec command.
const (
	DefaultExecTimeout = 10 * time.Second
	MaxExecTimeout     = 20 * time.Second
)

// ExecRequest asks to run a read-only action on nodes of a cluster. Where and Nodes select the nodes, as in a RunRequest.
type ExecRequest struct {
	Cluster, Action string
	Where           string
	Nodes           []string
	Timeout         time.Duration
}

// Exec holds the nodes' responses to an ExecRequest. It is not stored.
type Exec struct {
	Cluster string `json:"cluster"`
	Action  string `json:"action"`
	// Answers groups the selected nodes by their response, the most common response first.
	Answers []ExecGroup `json:"answers"`
	// Disabled are the nodes that were left out because they are disabled.
	Disabled []string `json:"disabled,omitempty"`
}

// ExecGroup lists the nodes that gave the same response.
type ExecGroup struct {
	Nodes    []string   `json:"nodes"`
	Result   ExecResult `json:"result"`
	ExitCode *int       `json:"exit_code,omitempty"` // set only if the command exited by itself
	Stdout   string     `json:"stdout,omitempty"`
	Stderr   string     `json:"stderr,omitempty"`
	// Truncated is true if the output was cut short. The omitted part may differ between the nodes.
	Truncated bool `json:"truncated,omitempty"`
	// Reason explains the result if there is no exit code to explain it.
	Reason string `json:"reason,omitempty"`
}

// ExecResult is the outcome of an exec on one node.
type ExecResult string

// The results.
const (
	ExecDone        ExecResult = "DONE"
	ExecFailed      ExecResult = "FAILED"
	ExecTimeout     ExecResult = "TIMEOUT"
	ExecRefused     ExecResult = "REFUSED"     // the agent refused the action, or is too old
	ExecUnsupported ExecResult = "UNSUPPORTED" // a third-party agent that does not support exec
	ExecUnreachable ExecResult = "UNREACHABLE"
	ExecNotAsked    ExecResult = "NOT_ASKED" // the request timed out before the node's turn
)
