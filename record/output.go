package record

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"
)

// OutputType says what a message of the stream of output holds.
type OutputType string

// The types of Output.
const (
	OutputBegin OutputType = "begin" // An attempt begins.
	OutputText  OutputType = "text"  // It has printed Text.
	OutputGap   OutputType = "gap"   // So many bytes are Missing here.
	OutputWait  OutputType = "wait"  // Its output cannot be read now; Note says why. Without a Note, it can be read again.
	OutputEnd   OutputType = "end"   // It has ended. With a Note, its stored tails stand in for output that cannot be read.
)

// The codes of Output.Note.
const (
	OutputUnsupported = "output_unsupported" // The agent does not serve output.
	OutputNotKept     = "output_not_kept"    // The agent does not have this output, or not its end.
	OutputMissing     = "output_missing"     // Of a gap: the bytes are not kept, or were skipped.
	OutputUnreachable = "output_unreachable" // The agent does not answer. Data: error.
)

// Output is a message of the stream of what the actions of a node print. It is never stored.
type Output struct {
	Type   OutputType `json:"type"`
	Node   string     `json:"node"`
	Action string     `json:"action"` // its id
	// Cursor continues the output of the node after this message.
	Cursor  string         `json:"cursor"`
	Attempt *OutputAttempt `json:"attempt,omitempty"` // of begin and end
	Stream  string         `json:"stream,omitempty"`  // stdout or stderr
	Text    string         `json:"text,omitempty"`
	Missing int64          `json:"missing,omitempty"`
	Note    *Error         `json:"note,omitempty"`
}

// OutputAttempt is what the stream of output says about an Action.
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

// OutputCursor is a place in the output of a node: an offset in that of an action, or after the action's end.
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

// ParseOutputCursor reads what String has written.
func ParseOutputCursor(text string) (OutputCursor, error) {
	action, place, _ := strings.Cut(text, ":")
	offset, err := strconv.ParseUint(place, 10, 53)
	if uuid.Validate(action) != nil || err != nil && place != "end" {
		return OutputCursor{}, fmt.Errorf("%q is not the cursor of a message", CleanText(text, 80))
	}
	return OutputCursor{Action: action, Offset: int64(offset), Ended: place == "end"}, nil
}
