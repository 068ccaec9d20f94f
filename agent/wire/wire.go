// Package wire has the messages of an agent's HTTP API: the published Replicante agent API (/api/unstable) and what our agents
// add to it. It imports the standard library only.
package wire

import (
	"context"
	"encoding/json"
	"errors"
	"time"
)

var (
	// ErrNotSent means that no part of a request reached the agent.
	ErrNotSent = errors.New("cannot connect to the agent")
	// ErrCannotCall means that the caller lacks what it takes to connect, or cannot reach the replica that holds the agent's connection.
	// It says nothing about the agent.
	ErrCannotCall = errors.New("the control plane cannot call it now")
	// ErrBadURL means that no agent can be called at the URL, now or later. It comes with ErrNotSent.
	ErrBadURL = errors.New("the agent's URL is not valid")
	// ErrNotFound means that the agent does not know the ID.
	ErrNotFound = errors.New("the agent does not know this action")
	// ErrExists means that the agent has the ID already.
	ErrExists = errors.New("the agent has this action already")
	// ErrRejected means that the agent will never run the action: its kind is unknown, or its arguments are not valid.
	ErrRejected = errors.New("the agent rejects this action")
	// ErrCannotStop means that the agent does not know how to cancel actions.
	ErrCannotStop = errors.New("the agent cannot stop actions")
)

// RejectedError is ErrRejected with the agent's reason.
type RejectedError struct{ Reason string }

func (e *RejectedError) Error() string { return ErrRejected.Error() + ": " + e.Reason }

func (e *RejectedError) Unwrap() error { return ErrRejected }

// Agent is an agent that is called: where it is, and of which node it has to be.
type Agent struct{ URL, Cluster, Node string }

// MaxFactAge is how old the facts may be with which an agent answers, unless the question has a max_age.
const MaxFactAge = 250 * time.Millisecond

type maxAgeKey struct{}

// WithMaxAge makes a question for the facts of a node ask for younger ones than MaxFactAge. An action on another node may just have changed them.
func WithMaxAge(ctx context.Context, age time.Duration) context.Context {
	return context.WithValue(ctx, maxAgeKey{}, age)
}

// MaxAge returns how old facts may be for a question.
func MaxAge(ctx context.Context) time.Duration {
	if age, given := ctx.Value(maxAgeKey{}).(time.Duration); given {
		return min(max(age, 0), MaxFactAge)
	}
	return MaxFactAge
}

// NoPort is the URL of an agent that listens on no port. It is reached through the connection that it holds to a replica.
//
// The name never resolves (RFC 6761), but the URL is valid. A leader of an earlier version takes such an agent for one that does not answer.
// With an invalid URL, it would conclude that an action was never sent.
const NoPort = "http://dials-out.invalid"

// Base is the path of the API under an agent's URL.
const Base = "/api/unstable"

// Metadata keys of a fence, which identifies the sender of a request, and of a timeout.
const (
	MetaTerm         = "replicante.io/term" // decimal
	MetaInstallation = "replicante.io/installation"
	MetaJournal      = "replicante.io/journal"
	// MetaTimeout is how long the attempt may run, as a Go duration, from when it starts.
	MetaTimeout = "replicante.io/timeout"
	// MetaSecrets is where args name secrets: a JSON list of SecretRef. Nothing else in args is taken for a secret.
	MetaSecrets = "replicante.io/secrets"
	// MetaEffect is the effect that the sender expects of a command. If it is none, and the command has another by now, the agent rejects it.
	MetaEffect = "replicante.io/effect"
	// MetaTraceParent is the trace that the action belongs to, as a traceparent of W3C Trace Context.
	MetaTraceParent = "replicante.io/traceparent"
	// MetaRun, MetaStage and MetaStep are the run, the stage and the step that the action belongs to.
	MetaRun   = "replicante.io/run"
	MetaStage = "replicante.io/stage"
	MetaStep  = "replicante.io/step"
)

// SecretRef is a place in args with a ${secret('name')}, which the agent replaces by the value when it starts the action.
type SecretRef struct {
	Name string `json:"name"`
	Path string `json:"path"` // a JSON Pointer (RFC 6901) to the text
	At   int    `json:"at"`   // the byte of the text at which it begins
}

// Phase is the progress of an action.
type Phase string

// The phases of an action.
const (
	PhaseNew     Phase = "NEW"
	PhaseRunning Phase = "RUNNING"
	PhaseDone    Phase = "DONE"
	PhaseFailed  Phase = "FAILED"
)

// Ended reports whether the phase is final.
func (p Phase) Ended() bool { return p == PhaseDone || p == PhaseFailed }

// Codes of an action's error.
const (
	CodeLost         = "lost"          // it was running when the agent stopped
	CodeNeverStarted = "never_started" // it was queued when the agent stopped
	CodeTimeout      = "timeout"
	CodeCancelled    = "cancelled"
	CodeExit         = "exit" // the command exited with another status than 0
	CodeFailed       = "failed"
	// CodeSecret is of an action that was not started: the agent does not have a secret that it names, or cannot read it.
	CodeSecret = "secret_unavailable"
)

// Kinds of actions of our agents.
const (
	KindSuccess        = "agent.replicante.io/test.success"
	KindFail           = "agent.replicante.io/test.fail"
	KindLoop           = "agent.replicante.io/test.loop"
	KindExternalPrefix = "external.agent.replicante.io/"
)

// IsTest reports whether a kind is that of a test action. These start no process, and have no digest.
func IsTest(kind string) bool { return kind == KindSuccess || kind == KindFail || kind == KindLoop }

// FeatureSecrets is reported among the kinds by agents that resolve the secrets that args name. An agent that does not would take
// ${secret('name')} for the value. Further features of agents are reported in the same way: see record.FeaturePrefix.
const FeatureSecrets = "feature.agent.replicante.io/secrets"

// ActionRequest is the body of POST /action.
type ActionRequest struct {
	ID          string            `json:"id"`
	Kind        string            `json:"kind"`
	Args        json.RawMessage   `json:"args"`
	CreatedTime time.Time         `json:"created_time"`
	Metadata    map[string]string `json:"metadata,omitempty"`
}

// ActionAccepted is the answer to POST /action. To POST /action?wait=20ms, an agent of ours answers with the Action once that has
// ended within the time.
type ActionAccepted struct {
	ID string `json:"id"`
}

// CancelRequest is the body of POST /action/{id}/cancel. Kill stops what is running; without it only what has not
// started is cancelled.
type CancelRequest struct {
	Kill     bool              `json:"kill"`
	Code     string            `json:"code,omitempty"` // timeout or cancelled (default)
	Metadata map[string]string `json:"metadata,omitempty"`
}

// CancelAnswer is the answer to a cancel: the state of the action, or, for an ID not seen before, phase FAILED with
// CodeNeverStarted. Such an ID is rejected from then on.
type CancelAnswer struct {
	ID    string `json:"id"`
	State State  `json:"state"`
}

// Action is the answer to GET /action/{id}.
type Action struct {
	ID            string            `json:"id"`
	Kind          string            `json:"kind"`
	Args          json.RawMessage   `json:"args"`
	Metadata      map[string]string `json:"metadata,omitempty"`
	CreatedTime   time.Time         `json:"created_time"`
	ScheduledTime *time.Time        `json:"scheduled_time"`
	FinishedTime  *time.Time        `json:"finished_time"`
	State         State             `json:"state"`
}

// State is the state of an action. Error is null unless the phase is FAILED; ours is an Error, that of other agents can be
// anything. ExitCode, the tails and Waiting are ours too.
type State struct {
	Phase      Phase           `json:"phase"`
	Payload    json.RawMessage `json:"payload"`
	Error      json.RawMessage `json:"error"`
	ExitCode   *int            `json:"exit_code,omitempty"`
	StdoutTail string          `json:"stdout_tail,omitempty"`
	StderrTail string          `json:"stderr_tail,omitempty"`
	// Waiting is what keeps an action from going on, such as a lock, a full disk, or a process that its command has left behind.
	Waiting string `json:"waiting,omitempty"`
	// Warning is ours: what an action that is DONE has left out, or could not check.
	Warning string `json:"warning,omitempty"`
	// Digest is ours: what the action was when it started.
	Digest Digest `json:"digest,omitzero"`
}

// Digest identifies an action and its program: see record.Digest.
type Digest struct {
	Action  string `json:"action,omitempty"`
	Program string `json:"program,omitempty"`
}

// DigestsInfo is the answer to GET /info/digests?kind=…&kind=…, with at most MaxDigests kinds.
type DigestsInfo struct {
	Digests map[string]Digest `json:"digests"` // as the files are now, by kind; only of kinds that the agent has
}

// MaxDigests bounds the kinds of one question.
const MaxDigests = 32

// Error is State.Error of our agents.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// TailBytes bounds each tail of a command's output.
const TailBytes = 4096

// Fenced is the body of a 412: the reason, and the highest term of the installation that the agent has seen.
type Fenced struct {
	Reason  string `json:"reason"` // stale_term, term_jump, installation, journal
	Message string `json:"message"`
	Term    int64  `json:"term"`
}

func (f *Fenced) Error() string { return f.Message }

// Reasons of a 412.
const (
	FencedTerm         = "stale_term"
	FencedTermJump     = "term_jump" // the term is too far above the highest that the agent has seen
	FencedInstallation = "installation"
	FencedJournal      = "journal"
)

// Rejection is the body of a 400 or 409.
type Rejection struct {
	Error string `json:"error"`
}

// NodeInfo is the answer to GET /info/node, as the published SDK (replisdk, agent/models/info) encodes it.
type NodeInfo struct {
	AgentVersion AgentVersion    `json:"agent_version"`
	Attributes   map[string]any  `json:"attributes"`
	NodeID       string          `json:"node_id"`
	NodeStatus   json.RawMessage `json:"node_status"` // "HEALTHY", …, "JOINING_CLUSTER", "LEAVING_CLUSTER", {"UNKNOWN": "why"}
	StoreID      string          `json:"store_id"`
	StoreVersion StoreVersion    `json:"store_version"`
	// The rest is ours. With OneProbe, all of the answer is of one run of the probe, and what is absent is not known: nothing
	// else has to be asked. StatusReason is why the status is not HEALTHY, and what is wrong with the output of the probe.
	ClusterID    string  `json:"cluster_id,omitempty"`
	JournalID    string  `json:"journal_id,omitempty"`
	Role         string  `json:"role,omitempty"`
	StatusReason string  `json:"status_reason,omitempty"`
	OneProbe     bool    `json:"one_probe,omitempty"`
	Shards       []Shard `json:"shards,omitzero"`
	// StartID changes with each start of the datastore, BootID with each boot of the machine. Absent: not known.
	StartID string `json:"start_id,omitempty"`
	BootID  string `json:"boot_id,omitempty"`
	// NoProbe is true if the agent has no probe: HEALTHY then says only that it answers.
	NoProbe bool `json:"no_probe,omitempty"`
	// UnsafeToStop is why the node must not be stopped now; absent if the probe does not object.
	UnsafeToStop string `json:"unsafe_to_stop,omitempty"`
	// MinHealthyCopies is how many healthy nodes the cluster needs. It counts only without Shards.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
	// Hangs is true if the last two probes have timed out. It counts only with the status UNKNOWN.
	Hangs bool `json:"hangs,omitempty"`
	// Upkeep is a record.Upkeep: what maintenance the node needs, and what stands in its way.
	Upkeep json.RawMessage `json:"upkeep,omitempty"`
}

// AgentVersion is the version of an agent.
type AgentVersion struct {
	Checkout string `json:"checkout"`
	Number   string `json:"number"`
	Taint    string `json:"taint"`
}

// StoreVersion is the version of a datastore.
type StoreVersion struct {
	Checkout *string `json:"checkout,omitempty"`
	Number   string  `json:"number"`
	Extra    *string `json:"extra,omitempty"`
}

// ActionsInfo is the answer to GET /info/actions.
type ActionsInfo struct {
	Kinds []string `json:"kinds"` // of the actions that the agent can run, and its features, sorted
	// Args are the arguments that commands declare, by kind and name.
	Args map[string]map[string]Argument `json:"args,omitempty"`
}

// StoreInfo is the answer to GET /info/store.
type StoreInfo struct {
	ClusterID  string         `json:"cluster_id"`
	Attributes map[string]any `json:"attributes"`
}

// ShardsInfo is the answer to GET /info/shards. Shards is absent if they are not known.
type ShardsInfo struct {
	Shards []Shard `json:"shards,omitzero"`
}

// Shard is one shard of a node.
type Shard struct {
	ID           string          `json:"id"`
	Role         json.RawMessage `json:"role"` // "Primary", "Secondary", "Recovering", {"Other": "role"}
	CommitOffset Offset          `json:"commit_offset"`
	Lag          *Offset         `json:"lag"`
	// MinHealthyCopies is ours: how many healthy copies the shard needs; 0 if the probe does not say.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
}

// Offset is a position in a shard, or a distance.
type Offset struct {
	Unit  json.RawMessage `json:"unit"` // "seconds", "milliseconds", {"unit": "word"}
	Value float64         `json:"value"`
}

// ActionList is the answer to GET /actions/queue and /actions/finished.
type ActionList struct {
	Actions []ActionSummary `json:"actions"`
}

// ActionSummary is one line of an ActionList.
type ActionSummary struct {
	ID    string `json:"id"`
	Kind  string `json:"kind"`
	Phase Phase  `json:"phase"`
}
