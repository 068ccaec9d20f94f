package wire

import (
	"errors"
	"time"
)

var (
	// ErrNoOutput means that the agent has no output endpoint, because it is a third-party agent.
	ErrNoOutput = errors.New("the agent does not serve output")
	// ErrOutputGone means that the agent knows the action but does not have its output.
	ErrOutputGone = errors.New("the agent no longer keeps this output")
)

const (
	// MaxOutput is how many bytes repliagent keeps of one action's output. It drops the oldest output first.
	MaxOutput = 10 << 20
	// MaxOutputText bounds the text of one OutputLine, in bytes.
	MaxOutputText = 32 << 10
	// OutputBeat is the heartbeat interval: the longest time between two lines of an output response.
	OutputBeat = 5 * time.Second
	// MediaTypeOutput is the media type of an output response, which has one JSON OutputLine per line.
	MediaTypeOutput = "application/x-ndjson"
)

// The streams of a command.
const (
	Stdout = "stdout"
	Stderr = "stderr"
)

// OutputRequest is the query of GET /action/{id}/output. An action's output is one UTF-8 text that interleaves stdout and stderr.
// Offsets are byte positions in that text.
type OutputRequest struct {
	Offset int64
	// Tail, if not 0, skips all but the last Tail bytes of the output so far.
	Tail int64
	// Follow keeps the response open until the action has ended.
	Follow bool
}

// OutputLine is a line of the response to GET /action/{id}/output. A line without text is a heartbeat.
type OutputLine struct {
	// Offset is the position of Text in the output. A gap since the previous line means that bytes were skipped or not stored.
	Offset int64  `json:"offset"`
	Stream string `json:"stream,omitempty"`
	Text   string `json:"text,omitempty"`
	// Last marks the final line. A response that ends without it was interrupted.
	Last bool `json:"last,omitempty"`
	// Ended is set in the last line if the action has ended and will produce no more output.
	Ended bool `json:"ended,omitempty"`
}
