// Package handover moves the role of a primary in plain replication, which has no failover manager. It knows no datastore.
//
// A run orders the hand-over, and the primary decides it, on its own disk. Each agent changes only its own server. The control plane
// forwards the primary's requests to the other agents, and these requests carry no password and no address.
//
// Three rules prevent two writers:
//
//  1. Until the primary has recorded its release, it undoes the hand-over by itself, unless another member has been promoted.
//  2. After the release, it takes its role back only if the successor has declined. The successor records either that it declines or that it
//     takes over, and never both.
//  3. An agent continues from its record, whatever has become of the run. Without a record, it lifts no fence.
//
// primary.go has the steps of the old primary, and replica.go those of the other members.
package handover

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// Server is the part of a hand-over that depends on the datastore. Each method may be repeated after a crash at any point of it.
// Calls of Describe, Ask, TryReplication, Judge and HasApplied may overlap with all others, and change nothing.
type Server interface {
	// Describe tests the administrative login, and returns the server's profile. The driver leaves out Node, MemberID, Work, Sees and Unreachable.
	Describe(ctx context.Context) (Profile, error)
	// Ask queries a server through the driver's usual login. It is called up to 50 times a second.
	Ask(ctx context.Context, address string) (Peer, error)
	// TryReplication logs in to a server as this one would as its replica. A *Problem says that waiting does not help.
	TryReplication(ctx context.Context, address string) error
	// Judge returns what would be lost or broken by a move. It reads only the profiles, and is called on the primary.
	Judge(m Move) []Problem
	// Position returns how far the primary has written.
	Position(ctx context.Context) (string, error)
	// HasApplied reports whether the server at an address has applied all writes up to a result of Position or Fence.
	HasApplied(ctx context.Context, address, position string) (bool, error)

	// Prepare is called on each member while writes continue, and last on the primary.
	Prepare(ctx context.Context, m Move) error
	// CleanUp undoes Prepare on a replica, if the role has not moved.
	CleanUp(ctx context.Context, m Move) error

	// Fence ends the primary's writes, also for its later starts, and returns its final position. It fails unless they have ended cleanly.
	Fence(ctx context.Context, m Move) (position string, err error)
	// KeepFence restores a fence that somebody has removed. Its error wraps ErrExtraWrites if the server has writes beyond the position.
	KeepFence(ctx context.Context, m Move, position string) error
	// Lift makes the server the writable primary again, however far Fence has come. It returns nil only once the server takes writes.
	Lift(ctx context.Context, m Move) error
	// Promote makes the successor the primary. It returns nil only once the server takes writes.
	Promote(ctx context.Context, m Move) error
	// Follow makes the old primary or another replica follow the server at an address. It returns nil only once the server replicates
	// from there, and has nothing left of its former role. It never discards a write. The position is empty except on the old primary.
	Follow(ctx context.Context, m Move, address, position string) error
}

// Peer is what any member can see of a server.
type Peer struct {
	// ID tells the server from all others, at least until it restarts.
	ID string
	// Leads is true if the server follows no source, and takes writes.
	Leads bool
}

// Profile describes a member to the others. It passes through the control plane, so it has no password and no address to connect to.
type Profile struct {
	Node     string `json:"node"`
	MemberID string `json:"member_id,omitempty"`
	// ID is Peer.ID. Source is that of the server from which it replicates now, or "".
	ID     string `json:"id"`
	Source string `json:"source,omitempty"`
	// Problems keep the member from taking part, and Barred from becoming the primary. Their causes call the member "it".
	Problems []Problem `json:"problems,omitempty"`
	Barred   []Problem `json:"barred,omitempty"`
	// Work is other work, such as a backup, that its promotion would break.
	Work []Problem `json:"work,omitempty"`
	// Rank orders the possible successors, the highest first.
	Rank int `json:"rank,omitempty"`
	// Sees has the IDs of the servers that answer at the addresses in the member's file. Unreachable says why it could not replicate from them.
	Sees        []string           `json:"sees,omitempty"`
	Unreachable map[string]Problem `json:"unreachable,omitempty"`
	// Details belongs to the driver. Agents store it, so later versions must be able to read it.
	Details json.RawMessage `json:"details,omitempty"`
}

// DetailsOf decodes the driver's part of a profile.
func DetailsOf[T any](p Profile) (details T) {
	_ = json.Unmarshal(p.Details, &details) // a driver refuses a member whose details are missing
	return details
}

// SetDetails sets the driver's part of a profile.
func (p *Profile) SetDetails(details any) { p.Details, _ = json.Marshal(details) }

// Move is one hand-over, with the members as they were before it.
type Move struct {
	ID        string  `json:"id"` // a later hand-over of one primary has a greater ID
	Primary   Profile `json:"primary"`
	Successor Profile `json:"successor"`
	// Followers are the other direct replicas of the primary.
	Followers []Profile `json:"followers,omitempty"`
	// Self is the node on which a method of Server is called.
	Self string `json:"-"`
}

// Replicas returns the successor and the followers.
func (m Move) Replicas() []Profile { return append([]Profile{m.Successor}, m.Followers...) }

// Own returns the profile of the node Self.
func (m Move) Own() Profile {
	all := append(m.Replicas(), m.Primary)
	if at := slices.IndexFunc(all, func(p Profile) bool { return p.Node == m.Self }); at >= 0 {
		return all[at]
	}
	return Profile{}
}

// Problem is a reason against a hand-over. Cause and Advice are clauses.
type Problem struct {
	Cause  string `json:"cause"`
	Advice string `json:"advice,omitempty"`
	// Passing is true if waiting, or the restart of a member, may end the problem. A run then waits, and its plan is not refused.
	Passing bool `json:"passing,omitempty"`
	// Silent is true if an address in the member's file does not answer.
	Silent bool `json:"silent,omitempty"`
	// OfRights is true if a user or a right is missing.
	OfRights bool `json:"-"`
}

// Refusal returns a problem that only a person can end.
func Refusal(format string, args ...any) Problem { return Problem{Cause: fmt.Sprintf(format, args...)} }

// Denial returns the refusal of a login or a right.
func Denial(format string, args ...any) Problem {
	return Problem{Cause: fmt.Sprintf(format, args...), OfRights: true}
}

// Delay returns a passing problem.
func Delay(format string, args ...any) Problem {
	return Problem{Cause: fmt.Sprintf(format, args...), Passing: true}
}

// Advise returns the problem with its cure.
func (p Problem) Advise(format string, args ...any) Problem {
	p.Advice = fmt.Sprintf(format, args...)
	return p
}

func (p *Problem) Error() string { return p.Unwrap().Error() }

// Unwrap returns the problem as a reason.
func (p *Problem) Unwrap() error { return reason.Text(p.Cause).Advise("%s", p.Advice) }

// Post sends a request to the agent of another node of the shard, or to all of them if the node is "". It returns an error if the control
// plane has not forwarded the request. The request may have arrived even so.
type Post func(ctx context.Context, node, kind string, body any) ([]wire.MemberAnswer, error)
