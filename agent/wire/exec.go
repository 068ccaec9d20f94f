package wire

import "errors"

// ErrCannotExec means that the agent does not support POST /exec.
var ErrCannotExec = errors.New("the agent does not support the exec command")

// MaxExecOutput limits the size of stdout and of stderr in an ExecAnswer, in bytes.
const MaxExecOutput = 16 << 10

// ExecRequest is the body of POST /exec, which runs a read-only command immediately, even during an action. The request is not
// journaled, so a retry runs the command again.
type ExecRequest struct {
	// Cluster and Node must match the agent, because a different agent may have taken over the address.
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	Kind    string `json:"kind"`
	Timeout string `json:"timeout"` // a Go duration
}

// ExecAnswer is the response to POST /exec. It has either ExitCode or Error.
type ExecAnswer struct {
	ExitCode  *int   `json:"exit_code,omitempty"`
	Error     *Error `json:"error,omitempty"`  // set if the command was not started, or was stopped
	Stdout    string `json:"stdout,omitempty"` // truncated to MaxExecOutput bytes
	Stderr    string `json:"stderr,omitempty"`
	Truncated bool   `json:"truncated,omitempty"`
}
