package record

import "time"

// The time that a command of an exec may take.
const (
	DefaultExecTimeout = 10 * time.Second
	MaxExecTimeout     = 20 * time.Second
)

// ExecRequest asks for a read-only action on nodes of a cluster. Where and Nodes choose them as in a RunRequest.
type ExecRequest struct {
	Cluster, Action string
	Where           string
	Nodes           []string
	Timeout         time.Duration
}

// Exec is what the nodes have answered to an ExecRequest. It is not stored.
type Exec struct {
	Cluster string `json:"cluster"`
	Action  string `json:"action"`
	// Answers has each chosen node once. The most common answer comes first.
	Answers []ExecGroup `json:"answers"`
	// Disabled are the nodes that were left out because they are disabled.
	Disabled []string `json:"disabled,omitempty"`
}

// ExecGroup is the nodes that have given the same answer.
type ExecGroup struct {
	Nodes    []string   `json:"nodes"`
	Result   ExecResult `json:"result"`
	ExitCode *int       `json:"exit_code,omitempty"` // only of a command that has ended by itself
	Stdout   string     `json:"stdout,omitempty"`
	Stderr   string     `json:"stderr,omitempty"`
	// Truncated is true if the command has printed more than is here. The nodes may differ in the rest.
	Truncated bool `json:"truncated,omitempty"`
	// Reason explains a result that no exit code does.
	Reason string `json:"reason,omitempty"`
}

// ExecResult is how an exec has ended on a node.
type ExecResult string

// The results.
const (
	ExecDone        ExecResult = "DONE"
	ExecFailed      ExecResult = "FAILED"
	ExecTimeout     ExecResult = "TIMEOUT"
	ExecRefused     ExecResult = "REFUSED"     // by the agent
	ExecUnsupported ExecResult = "UNSUPPORTED" // the agent is older, or not ours
	ExecUnreachable ExecResult = "UNREACHABLE"
	ExecNotAsked    ExecResult = "NOT_ASKED" // the time was over before its turn
)
