package record

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"
)

// OutputType is the type of a message in the output stream.
type OutputType string

// The types of Output.
const (
	OutputBegin OutputType = "begin" // An attempt begins.
	OutputText  OutputType = "text"  // The attempt printed Text.
	OutputGap   OutputType = "gap"   // Output was lost here. Missing is the number of bytes.
	OutputWait  OutputType = "wait"  // The output cannot be read now, and Note says why. If Note is nil, the output is readable again.
	OutputEnd   OutputType = "end"   // The attempt ended. If Note is set, the output is unreadable and only its last lines, which the run has stored, are available.
)

// The codes of Output.Note.
const (
	OutputUnsupported = "output_unsupported" // The agent does not serve output.
	OutputNotKept     = "output_not_kept"    // The agent has not kept this output, or has not kept its end.
	OutputMissing     = "output_missing"     // The bytes of a gap were not kept, or were skipped.
	OutputUnreachable = "output_unreachable" // The agent does not answer. Data: error.
)

// Output is one message in the stream of a node's action output. It is never stored.
type Output struct {
	Type   OutputType `json:"type"`
	Node   string     `json:"node"`
	Action string     `json:"action"` // the action's ID
	// Cursor lets a client resume the node's stream after this message.
	Cursor  string         `json:"cursor"`
	Attempt *OutputAttempt `json:"attempt,omitempty"` // set for OutputBegin and OutputEnd
	Stream  string         `json:"stream,omitempty"`  // stdout or stderr
	Text    string         `json:"text,omitempty"`
	Missing int64          `json:"missing,omitempty"`
	Note    *Error         `json:"note,omitempty"`
}

// OutputAttempt describes an Action in the output stream.
type OutputAttempt struct {
	Stage      string      `json:"stage"`
	Pass       PassKind    `json:"pass"`
	Step       string      `json:"step"`
	Attempt    int         `json:"attempt"`
	State      ActionState `json:"state"`
	ExitCode   *int        `json:"exit_code,omitempty"`
	Error      *Error      `json:"error,omitempty"`
	StdoutTail string      `json:"stdout_tail,omitempty"`
	StderrTail string      `json:"stderr_tail,omitempty"`
}

// OutputCursor is a position in a node's output stream. It is either a byte offset in an action's output, or the end of that action.
type OutputCursor struct {
	Action string
	Offset int64
	Ended  bool
}

func (c OutputCursor) String() string {
	if c.Ended {
		return c.Action + ":end"
	}
	return c.Action + ":" + strconv.FormatInt(c.Offset, 10)
}

// ParseOutputCursor parses the result of OutputCursor.String.
func ParseOutputCursor(text string) (OutputCursor, error) {
	action, place, _ := strings.Cut(text, ":")
	offset, err := strconv.ParseUint(place, 10, 53)
	if uuid.Validate(action) != nil || err != nil && place != "end" {
		return OutputCursor{}, fmt.Errorf("%q is not the cursor of a message", CleanText(text, 80))
	}
	return OutputCursor{Action: action, Offset: int64(offset), Ended: place == "end"}, nil
}
