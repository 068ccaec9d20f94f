// Package wire defines the messages of an agent's HTTP API: the published Replicante agent API (/api/unstable), and repliagent's
// extensions to it. It imports only the standard library.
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
	// ErrCannotCall means that the fault is in the control plane, not in the agent. The caller lacks a resource such as file
	// descriptors, or cannot reach the replica that holds the agent's tunnel.
	ErrCannotCall = errors.New("the control plane cannot reach the agent now")
	// ErrBadURL means that the agent's URL is invalid, so retrying cannot help. The error also matches ErrNotSent.
	ErrBadURL = errors.New("the agent's URL is not valid")
	// ErrNotFound means that the agent does not know the ID.
	ErrNotFound = errors.New("the agent has no record of this action")
	// ErrExists means that the agent already knows an action with this ID.
	ErrExists = errors.New("the agent has already received this action")
	// ErrRejected means that the agent will never run the action: its kind is unknown, or its arguments are not valid.
	ErrRejected = errors.New("the agent rejects this action")
	// ErrCannotStop means that the agent does not know how to cancel actions.
	ErrCannotStop = errors.New("the agent cannot stop actions")
)

// RejectedError carries the agent's reason for rejecting an action. It wraps ErrRejected.
type RejectedError struct{ Reason string }

func (e *RejectedError) Error() string { return ErrRejected.Error() + ": " + e.Reason }

func (e *RejectedError) Unwrap() error { return ErrRejected }

// Agent is the target of a call: the agent's URL, and the node that it must belong to.
type Agent struct{ URL, Cluster, Node string }

// MaxFactAge is the maximum age of the facts in an agent's response, unless the request sets a lower max_age.
const MaxFactAge = 250 * time.Millisecond

type maxAgeKey struct{}

// WithMaxAge returns a context whose requests ask for fresher facts than MaxFactAge. Use it if an action on another node may just
// have changed the facts.
func WithMaxAge(ctx context.Context, age time.Duration) context.Context {
	return context.WithValue(ctx, maxAgeKey{}, age)
}

// MaxAge returns the maximum age of facts that the context allows.
func MaxAge(ctx context.Context) time.Duration {
	if age, given := ctx.Value(maxAgeKey{}).(time.Duration); given {
		return min(max(age, 0), MaxFactAge)
	}
	return MaxFactAge
}

// NoPort is the URL of an agent that listens on no port. The leader reaches such an agent through the connection that the agent
// keeps open to a replica.
//
// The host name never resolves (RFC 6761), but the URL is valid. A caller without a tunnel therefore treats the agent as
// unreachable. With an invalid URL, it would conclude that an action was never sent.
const NoPort = "http://dials-out.invalid"

// Base is the path of the API under an agent's URL.
const Base = "/api/unstable"

// The keys of an action's metadata. The first three form the fence, which identifies the sender of a request.
const (
	MetaTerm         = "replicante.io/term" // decimal
	MetaInstallation = "replicante.io/installation"
	MetaJournal      = "replicante.io/journal"
	// MetaTimeout is the attempt's timeout as a Go duration. It counts from the start of the attempt.
	MetaTimeout = "replicante.io/timeout"
	// MetaSecrets lists the secret references in args, as a JSON list of SecretRef. The agent resolves only these references.
	MetaSecrets = "replicante.io/secrets"
	// MetaEffect is the effect that the sender expects the command to have. The agent rejects the action if the sender expects the
	// effect "none", but the command now takes the node out of service.
	MetaEffect = "replicante.io/effect"
	// MetaStartCheck marks a command that stops the server. Its value says which predicted harms refuse that stop.
	MetaStartCheck = "replicante.io/start-check"
	// MetaSeenUp is "true" if the sender believes that the server runs, and so has not decided whether a crashed primary may start.
	MetaSeenUp = "replicante.io/seen-up"
	// MetaKeepsRunning is "true" for a hand-over that no stop follows directly.
	MetaKeepsRunning = "replicante.io/keeps-running"
	// MetaTraceParent is the trace that the action belongs to, in the W3C traceparent format.
	MetaTraceParent = "replicante.io/traceparent"
	// MetaRun, MetaStage and MetaStep are the run, the stage and the step that the action belongs to.
	MetaRun   = "replicante.io/run"
	MetaStage = "replicante.io/stage"
	MetaStep  = "replicante.io/step"
)

// SecretRef locates a ${secret('name')} in args. The agent replaces it with the secret's value when it starts the action.
type SecretRef struct {
	Name string `json:"name"`
	Path string `json:"path"` // a JSON Pointer (RFC 6901) to the string
	At   int    `json:"at"`   // the byte offset of the reference in that string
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
	CodeLost         = "lost"          // the action was running when the agent stopped
	CodeNeverStarted = "never_started" // the action was queued when the agent stopped
	CodeTimeout      = "timeout"
	CodeCancelled    = "cancelled"
	CodeExit         = "exit" // the command exited with a non-zero status
	CodeFailed       = "failed"
	// CodeSecret means that the action was not started because one of its secrets is not given to it, or is unreadable.
	CodeSecret = "secret_unavailable"
)

// Action kinds that repliagent supports.
const (
	KindSuccess        = "agent.replicante.io/test.success"
	KindFail           = "agent.replicante.io/test.fail"
	KindLoop           = "agent.replicante.io/test.loop"
	KindExternalPrefix = "external.agent.replicante.io/"
)

// IsTest reports whether kind is a test action. Test actions start no process and have no digest.
func IsTest(kind string) bool { return kind == KindSuccess || kind == KindFail || kind == KindLoop }

// FeatureSecrets appears among an agent's kinds if the agent resolves secret references. Any other agent would give the command the
// literal text ${secret('name')}. Other features are reported in the same way (see record.FeaturePrefix).
const FeatureSecrets = "feature.agent.replicante.io/secrets"

// ActionRequest is the body of POST /action.
type ActionRequest struct {
	ID          string            `json:"id"`
	Kind        string            `json:"kind"`
	Args        json.RawMessage   `json:"args"`
	CreatedTime time.Time         `json:"created_time"`
	Metadata    map[string]string `json:"metadata,omitempty"`
}

// ActionAccepted is the response to POST /action. If the request has a parameter such as wait=20ms and the action ends within that
// time, repliagent responds with the Action instead.
type ActionAccepted struct {
	ID string `json:"id"`
}

// CancelRequest is the body of POST /action/{id}/cancel. A running action is stopped only if Kill is set. An action that has not
// started is always cancelled.
type CancelRequest struct {
	Kill     bool              `json:"kill"`
	Code     string            `json:"code,omitempty"` // timeout or cancelled (default)
	Metadata map[string]string `json:"metadata,omitempty"`
}

// CancelAnswer is the response to a cancel request, with the action's state. For an unknown ID, the state is FAILED with
// CodeNeverStarted, and the agent rejects that ID from then on.
type CancelAnswer struct {
	ID    string `json:"id"`
	State State  `json:"state"`
}

// Action is the response to GET /action/{id}.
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

// State is the state of an action. Error is null unless the phase is FAILED. repliagent sends it as an Error, but third-party agents
// may send any JSON. ExitCode and the fields after it are repliagent's extensions.
type State struct {
	Phase      Phase           `json:"phase"`
	Payload    json.RawMessage `json:"payload"`
	Error      json.RawMessage `json:"error"`
	ExitCode   *int            `json:"exit_code,omitempty"`
	StdoutTail string          `json:"stdout_tail,omitempty"`
	StderrTail string          `json:"stderr_tail,omitempty"`
	// Waiting says why the action is blocked, for example by a lock, a full disk, or a leftover process of its command.
	Waiting string `json:"waiting,omitempty"`
	// Warning says what a successful action skipped or could not check.
	Warning string `json:"warning,omitempty"`
	// WaitingReason and WarningReason have the parts of Waiting and Warning.
	WaitingReason Reason `json:"waiting_reason,omitzero"`
	WarningReason Reason `json:"warning_reason,omitzero"`
	// A third-party agent may send no Details.
	Details *Details `json:"details,omitempty"`
	// StartReport is a record.StartReport. It says what a restart has changed, or why the action has refused to restart.
	StartReport json.RawMessage `json:"start_report,omitempty"`
	// Digest identifies the action's definition and program at the time it started.
	Digest Digest `json:"digest,omitzero"`
}

// Digest identifies an action and its program: see record.Digest.
type Digest struct {
	Action  string `json:"action,omitempty"`
	Program string `json:"program,omitempty"`
	Shape   string `json:"shape,omitempty"`
	Files   string `json:"files,omitempty"`
}

// DigestsInfo is the response to GET /info/digests?kind=…&kind=…, with at most MaxDigests kinds.
type DigestsInfo struct {
	Digests map[string]Digest `json:"digests"` // the current digests by kind; unknown kinds are omitted
}

// MaxDigests limits the number of kinds in one request.
const MaxDigests = 32

// Error is the format in which repliagent sends State.Error.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Reason  Reason `json:"reason,omitzero"` // the parts of Message
}

// Reason has the parts of a message: see record.Reason.
type Reason struct {
	Cause  string `json:"cause"`
	Advice string `json:"advice,omitempty"`
}

// Details has the values behind the one message that a State has: Waiting, Warning, or that of its Error.
type Details struct {
	// Members are the addresses or IDs of the members that the cause names, in their order.
	Members []string `json:"members,omitempty"`
	// The error "server_down" has the known cause that the server's log reports, the proof that the server is down, and the command that
	// reads the log. Logged and LogCommand may be empty.
	Logged     string `json:"logged,omitempty"`
	Proof      string `json:"proof,omitempty"`
	LogCommand string `json:"log_command,omitempty"`
	// Instead says what helps, if starting the server again cannot.
	Instead string `json:"instead,omitempty"`
	// LogPlace is set if LogCommand prints the entry that ended the server, and is for example "line 12 of /var/log/db.log". LogEntry has
	// the lines of that entry, if the agent's file allows that.
	LogPlace string `json:"log_place,omitempty"`
	LogEntry string `json:"log_entry,omitempty"`
}

// TailBytes limits how many bytes from the end of a command's stdout and stderr are reported.
const TailBytes = 4096

// Fenced is the body of a 412 response. Term is the highest term that the agent has seen from the sender's installation.
type Fenced struct {
	Reason  string `json:"reason"` // stale_term, term_jump, installation, journal
	Message string `json:"message"`
	Term    int64  `json:"term"`
}

func (f *Fenced) Error() string { return f.Message }

// The reasons for a 412 response.
const (
	FencedTerm         = "stale_term"
	FencedTermJump     = "term_jump" // the term is too far above the highest that the agent has seen
	FencedInstallation = "installation"
	FencedJournal      = "journal"
)

// Rejection is the body of a 400 or 409 response.
type Rejection struct {
	Error string `json:"error"`
}

// NodeInfo is the response to GET /info/node, as the published SDK (replisdk, agent/models/info) encodes it.
type NodeInfo struct {
	AgentVersion AgentVersion    `json:"agent_version"`
	Attributes   map[string]any  `json:"attributes"`
	NodeID       string          `json:"node_id"`
	NodeStatus   json.RawMessage `json:"node_status"` // "HEALTHY", …, "JOINING_CLUSTER", "LEAVING_CLUSTER", {"UNKNOWN": "why"}
	StoreID      string          `json:"store_id"`
	StoreVersion StoreVersion    `json:"store_version"`
	// The remaining fields are repliagent's extensions. If OneProbe is true, the whole response comes from one probe run, and
	// further requests would add nothing. StatusReason explains a status other than HEALTHY, and any problem in the probe's output.
	ClusterID    string  `json:"cluster_id,omitempty"`
	JournalID    string  `json:"journal_id,omitempty"`
	Role         string  `json:"role,omitempty"`
	StatusReason string  `json:"status_reason,omitempty"`
	OneProbe     bool    `json:"one_probe,omitempty"`
	Shards       []Shard `json:"shards,omitzero"`
	// StartID changes with each start of the datastore, and BootID with each boot of the machine. They are omitted if unknown.
	StartID string `json:"start_id,omitempty"`
	BootID  string `json:"boot_id,omitempty"`
	// NoProbe is true if the agent has no probe. HEALTHY then means only that the agent responds.
	NoProbe bool `json:"no_probe,omitempty"`
	// UnsafeToStop says why the node must not be stopped now. It is omitted if the probe reports no such reason.
	UnsafeToStop string `json:"unsafe_to_stop,omitempty"`
	// Reasons is a list of record.NodeReason, from which StatusReason, UnsafeToStop and the messages in Upkeep are made.
	Reasons json.RawMessage `json:"reasons,omitempty"`
	// MinHealthyCopies is how many healthy nodes the cluster needs. It applies only if there are no Shards.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
	// Hangs is true if the last two probes have timed out. It applies only if the status is UNKNOWN.
	Hangs bool `json:"hangs,omitempty"`
	// Upkeep is an encoded record.Upkeep, which says what maintenance the node needs and what blocks that maintenance.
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

// ActionsInfo is the response to GET /info/actions.
type ActionsInfo struct {
	Kinds []string `json:"kinds"` // the supported action kinds and features, sorted
	// Args are the arguments that commands declare, by kind and name.
	Args map[string]map[string]Argument `json:"args,omitempty"`
	// Secrets are the names of the secrets that each action may get, by kind. The control plane does not check a kind that is missing.
	Secrets map[string][]string `json:"secrets,omitempty"`
}

// StoreInfo is the response to GET /info/store.
type StoreInfo struct {
	ClusterID  string         `json:"cluster_id"`
	Attributes map[string]any `json:"attributes"`
}

// ShardsInfo is the response to GET /info/shards. Shards is absent if the shards are unknown.
type ShardsInfo struct {
	Shards []Shard `json:"shards,omitzero"`
}

// Shard is one shard of a node.
type Shard struct {
	ID           string          `json:"id"`
	Role         json.RawMessage `json:"role"` // "Primary", "Secondary", "Recovering", {"Other": "role"}
	CommitOffset Offset          `json:"commit_offset"`
	Lag          *Offset         `json:"lag"`
	// MinHealthyCopies is how many healthy copies the shard needs, or 0 if unspecified. It is an extension of repliagent.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
}

// Offset is a replication position in a shard, or the distance between two positions.
type Offset struct {
	Unit  json.RawMessage `json:"unit"` // "seconds", "milliseconds", {"unit": "word"}
	Value float64         `json:"value"`
}

// ActionList is the response to GET /actions/queue and /actions/finished.
type ActionList struct {
	Actions []ActionSummary `json:"actions"`
}

// ActionSummary is one line of an ActionList.
type ActionSummary struct {
	ID    string `json:"id"`
	Kind  string `json:"kind"`
	Phase Phase  `json:"phase"`
}
