package wire

import (
	"errors"
	"time"
)

var (
	// ErrNoOutput means that the agent does not have the route for output: it is of an earlier version, or of others.
	ErrNoOutput = errors.New("the agent does not serve output")
	// ErrOutputGone means that the agent knows the action, and keeps none of its output.
	ErrOutputGone = errors.New("the agent no longer keeps this output")
)

const (
	// MaxOutput is how many bytes of the end of an action's output our agents keep.
	MaxOutput = 10 << 20
	// MaxOutputText bounds the text of one OutputLine, in bytes.
	MaxOutputText = 32 << 10
	// OutputBeat is the longest time between two lines of an answer.
	OutputBeat = 5 * time.Second
	// MediaTypeOutput is the type of the answer: one OutputLine as JSON on each line.
	MediaTypeOutput = "application/x-ndjson"
)

// The streams of a command.
const (
	Stdout = "stdout"
	Stderr = "stderr"
)

// OutputRequest is the query of GET /action/{id}/output. The output of an action is one text in UTF-8, made of both streams. Offsets
// count its bytes.
type OutputRequest struct {
	Offset int64
	// Tail skips what lies more than so many bytes before the present end; 0 skips nothing.
	Tail int64
	// Follow keeps the answer open until the action has ended.
	Follow bool
}

// OutputLine is a line of the answer to GET /action/{id}/output. One without text says that the agent is alive.
type OutputLine struct {
	// Offset is where Text begins. If that is after the end of the line before, the bytes between are skipped or not kept.
	Offset int64  `json:"offset"`
	Stream string `json:"stream,omitempty"`
	Text   string `json:"text,omitempty"`
	// Last marks the last line of an answer. An answer without one was interrupted.
	Last bool `json:"last,omitempty"`
	// Ended, in the last line, means that the action has ended and has no more output.
	Ended bool `json:"ended,omitempty"`
}
