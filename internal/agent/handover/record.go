package handover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/retry"
)

// Phase is how far a hand-over has come on one node.
//
//	primary    prepared → fencing → released → following → moved
//	                         ↓         ↓ declined
//	                       undoing ←───┘
//	                         ↓
//	                      arriving → undone
//	successor  prepared → taking → arriving → moved, or prepared → cleaning → declined
//	follower   prepared → following → moved, or prepared → cleaning → declined
type Phase string

// The phases of an open hand-over.
const (
	Prepared  Phase = "prepared"  // Writes continue.
	Fencing   Phase = "fencing"   // The primary may have ended its writes.
	Released  Phase = "released"  // The successor may take over.
	Undoing   Phase = "undoing"   // The primary takes its role back.
	Taking    Phase = "taking"    // The successor may have been promoted.
	Arriving  Phase = "arriving"  // The server is the primary, and the clients have yet to be moved.
	Following Phase = "following" // The successor leads, and this server has yet to follow it.
	Cleaning  Phase = "cleaning"  // The replica has declined, and undoes its preparation.
)

// The ends of a hand-over.
const (
	Moved      Phase = "moved"
	Undone     Phase = "undone"
	Declined   Phase = "declined"
	Superseded Phase = "superseded" // Somebody else has promoted a member. A fence stays.
)

// Open reports whether the agent still has work to do. It is false for the empty phase, which stands for no record.
func (p Phase) Open() bool {
	return p != "" && p != Moved && p != Undone && p != Declined && p != Superseded
}

// Record is what an agent knows of its last hand-over.
type Record struct {
	Move  Move      `json:"move"`
	Phase Phase     `json:"phase"`
	Since time.Time `json:"since"` // when the phase began
	// These are addresses from this agent's file.
	OwnAt       []string `json:"own_at,omitempty"`
	PrimaryAt   string   `json:"primary_at"`
	SuccessorAt string   `json:"successor_at"`
	// FencedAt and Pause are set on the primary. See Result for Pause.
	FencedAt time.Time     `json:"fenced_at,omitzero"`
	Pause    time.Duration `json:"pause_ns,omitempty"`
	Position string        `json:"position,omitempty"`
	// Forced is true once a person has stated that the members which do not answer are off.
	Forced bool `json:"forced,omitempty"`
	// Why says why the role has not moved.
	Why string `json:"why,omitempty"`
}

const (
	recordFile = "hand_over.json"
	orderFile  = "hand_over_order.json"
)

// Read returns the record in an agent's data directory. Its phase is empty if there is none.
func Read(dir string) (r Record, err error) {
	err = readFile(dir, recordFile, &r)
	return r, err
}

func readFile(dir, name string, into any) error {
	path := filepath.Join(dir, name)
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read the state of the hand-over: %w", err)
	case json.Unmarshal(text, into) != nil:
		return reason.Errorf("%s is damaged", path).Advise("make sure that exactly one server takes writes, and that the others follow it; then remove the file")
	}
	return nil
}

func writeFile(dir, name string, value any) error {
	text, _ := json.Marshal(value) // these field types always encode
	if err := atomicfile.WritePrepared(filepath.Join(dir, name), text, 0o600, func(draft string) error { return ownLike(draft, dir) }); err != nil {
		return fmt.Errorf("save the state of the hand-over: %w", err)
	}
	return nil
}

// Order is a person's decision about an open hand-over. It needs no control plane.
type Order struct {
	ID string `json:"id"`
	// Position is the primary's, and tells the successor to take over. Without it, the order tells the primary to take its role back.
	Position string `json:"position,omitempty"`
	// OthersAreOff states that the members which do not answer are off, and will be rebuilt.
	OthersAreOff bool `json:"others_are_off,omitempty"`
	// Refused is set by the agent.
	Refused string `json:"refused,omitempty"`
}

// Give leaves an order for the agent that runs in a data directory, and returns the record once the hand-over has ended or ctx has. An order
// that the agent has not taken by then is withdrawn.
func (o Order) Give(ctx context.Context, dir string) (Record, error) {
	switch r, err := Read(dir); {
	case err != nil:
		return r, err
	case r.Move.ID != o.ID || !r.Phase.Open():
		return r, errors.New("that hand-over is not open on this node; see repliagent hand-over status")
	}
	if err := writeFile(dir, orderFile, o); err != nil {
		return Record{}, err
	}
	defer os.Remove(filepath.Join(dir, orderFile))
	for {
		var left Order
		err := readFile(dir, orderFile, &left)
		r, unread := Read(dir)
		switch {
		case err != nil || unread != nil || !r.Phase.Open():
			return r, cmp.Or(err, unread)
		case left.Refused != "":
			return r, errors.New(left.Refused)
		case retry.Sleep(ctx, 100*time.Millisecond):
		case left.ID != "":
			return r, errors.New("the agent has not taken the order; start it, and repeat this command")
		default:
			return r, nil
		}
	}
}

// withOrder calls obey() if there is a new order for a hand-over, and leaves its refusal for the person. It reports whether there was one.
func withOrder(dir, id string, obey func(Order) error) (bool, error) {
	var o Order
	if readFile(dir, orderFile, &o) != nil || o.ID != id || o.Refused != "" {
		return false, nil
	}
	if err := obey(o); err != nil {
		o.Refused = err.Error()
		return true, writeFile(dir, orderFile, o)
	}
	return true, os.Remove(filepath.Join(dir, orderFile))
}

// ownLike gives a file the owner of a directory, because root may write an order for an agent that has another user.
func ownLike(path, dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return os.Lchown(path, int(owner.Uid), int(owner.Gid))
}
