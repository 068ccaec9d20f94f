package wire

import "errors"

// ErrCannotExec means that the agent does not know POST /exec.
var ErrCannotExec = errors.New("the agent does not know exec")

// MaxExecOutput bounds each stream in an ExecAnswer, in bytes.
const MaxExecOutput = 16 << 10

// ExecRequest is the body of POST /exec. It runs a read-only command at once, beside any action. No journal records it, so it may be repeated.
type ExecRequest struct {
	// Cluster and Node must be the agent's: its address may have been another's.
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	Kind    string `json:"kind"`
	Timeout string `json:"timeout"` // a Go duration
}

// ExecAnswer is the answer to POST /exec. It has either ExitCode or Error.
type ExecAnswer struct {
	ExitCode  *int   `json:"exit_code,omitempty"`
	Error     *Error `json:"error,omitempty"`  // the command was not started, or was stopped
	Stdout    string `json:"stdout,omitempty"` // its beginning
	Stderr    string `json:"stderr,omitempty"`
	Truncated bool   `json:"truncated,omitempty"`
}
