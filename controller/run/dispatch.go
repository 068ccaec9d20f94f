package run

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

const (
	callTimeout = 5 * time.Second
	// cancelTimeout is longer than callTimeout, because an agent delays its response while it stops the action.
	cancelTimeout = 15 * time.Second
	// quickWait is how long an agent may delay its response to a POST. Most short actions end within this time, and so need only one
	// request.
	quickWait = 20 * time.Millisecond
	// holdWait is the duration of a long poll. For this long, an unreachable agent looks the same as an agent whose action is still
	// running.
	holdWait = 10 * time.Second
	// progressWait replaces holdWait for a built-in action, whose progress line reaches the run only when a poll ends.
	progressWait = 2 * time.Second
	// These constants limit the parts of an agent's response that are stored, in bytes.
	maxPayload = 256 << 10
	maxTail    = 32 << 10
	maxMessage = 4 << 10
	maxCode    = 64
	// silentAfter is how long an agent may fail to respond before the run is told.
	silentAfter = 3 * time.Second
	// firstPoll and maxPoll are the first and the longest polling interval for an agent that does not support long polls, or does not
	// respond. The step's timeout keeps running meanwhile. maxBackoff is the longest interval between requests to stop an action.
	firstPoll  = 50 * time.Millisecond
	maxPoll    = 2 * time.Second
	maxBackoff = 5 * time.Second
)

// The error codes of package wire must equal those of package record, because the engine knows only package record. If a code
// differs, this map has a duplicate key and does not compile.
var _ = map[bool]struct{}{
	false: {},
	record.CodeTimeout == wire.CodeTimeout && record.CodeCancelled == wire.CodeCancelled && record.CodeExit == wire.CodeExit &&
		record.CodeLost == wire.CodeLost && record.CodeNeverStarted == wire.CodeNeverStarted && record.CodeFailed == wire.CodeFailed &&
		record.CodeSecret == wire.CodeSecret && record.FeatureSecrets == wire.FeatureSecrets: {},
}

// agents is the client that sends actions to agents. Package agent/client implements it, and agent/wire defines its errors.
type agents interface {
	Post(ctx context.Context, agent wire.Agent, action wire.ActionRequest, wait time.Duration) (wire.Action, error)
	Get(ctx context.Context, agent wire.Agent, id string, wait time.Duration) (wire.Action, error)
	Cancel(ctx context.Context, agent wire.Agent, id string, request wire.CancelRequest) (wire.CancelAnswer, error)
	NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error)
}

// dispatcher sends one action to its agent, and follows the action until its outcome is known. If stopCode is set, it asks the
// agent to stop the action instead. It never sends any other action.
type dispatcher struct {
	policy.ActionOrder
	stopCode     string
	agents       agents
	limiter      *cluster.Limiter
	cluster      string
	runID        string
	term         int64
	installation string
	// connectTimeout is how long to retry an unreachable agent while the action has certainly never been sent.
	connectTimeout time.Duration
	// sent is true once the agent may have received the action.
	sent       bool
	accepted   bool
	existed    bool                    // true if the agent already had an action with this ID before the first request
	identified bool                    // true once the agent has confirmed that it belongs to the node
	report     func(policy.Input) bool // sends an input to the run; returns false if the dispatcher should stop
	higherTerm func(term int64) bool   // reports that the agent has seen a higher term; returns false if the leader ignores it
	// nameMembers puts node names into a cause. A third-party agent may send no details.
	nameMembers func(cause string, details *wire.Details) string

	asked   time.Time     // when the last request was sent
	held    time.Duration // how long the agent may delay its response to that request
	failing time.Time     // when the agent stopped responding
	silent  bool
	waiting string // what the action waits for, as last reported
	// replaces is true if an earlier dispatcher of this action may have reported the agent as silent. The first response clears that report.
	replaces bool
	backoff  *retry.Backoff
}

// Start runs in the background until the action's outcome is reported or ctx ends, and then calls done().
//
// The first request waits in the limiter without a goroutine. An action that ends within that request never needs its own
// goroutine.
func (d *dispatcher) Start(ctx context.Context, done func()) {
	d.backoff = retry.New(firstPoll, maxPoll)
	d.accepted = d.Action.State == record.ActionRunning
	if d.stopCode != "" {
		go func() {
			defer done()
			d.stop(ctx)
		}()
		return
	}
	d.limiter.Do(ctx, d.cluster, func() {
		delivered, follow := d.tryDeliver(ctx)
		if delivered && !follow {
			done()
			return
		}
		go func() {
			defer done()
			if delivered || d.deliver(ctx) {
				d.follow(ctx)
			}
		}()
	}, done)
}

func (d *dispatcher) agent() wire.Agent {
	return wire.Agent{URL: d.URL, Cluster: d.cluster, Node: d.Node}
}

func (d *dispatcher) metadata() map[string]string {
	metadata := map[string]string{wire.MetaTerm: strconv.FormatInt(d.term, 10), wire.MetaInstallation: d.installation}
	if d.Action.JournalID != "" {
		metadata[wire.MetaJournal] = d.Action.JournalID
	}
	return metadata
}

// deliver retries until the agent has accepted the action. It returns false if there is no running action to follow.
func (d *dispatcher) deliver(ctx context.Context) bool {
	for d.backoff.Wait(ctx) {
		var done, follow bool
		d.limiter.Wait(ctx, d.cluster, func() { done, follow = d.tryDeliver(ctx) })
		if done {
			return follow
		}
	}
	return false
}

// tryDeliver makes one attempt to send the action. The first result is true if no retry is needed. The second is true if the agent
// has accepted the action but not finished it.
func (d *dispatcher) tryDeliver(ctx context.Context) (done, follow bool) {
	if d.sent {
		switch action, err := d.get(ctx, 0); {
		case err == nil:
			return true, !d.reportEnd(action) && d.reportAccepted()
		case d.neverSent(err):
			d.unreachable(err)
			return true, false
		case !errors.Is(err, wire.ErrNotFound):
			d.failed(err)
			return false, false
		case d.accepted:
			d.forgotten()
			return true, false
		}
	}
	if d.identify(ctx) {
		return true, false
	}
	failpoint.Point(failpoint.Sending)
	action, err := d.post(ctx)
	var fenced *wire.Fenced
	var rejected *wire.RejectedError
	switch {
	case err == nil:
		d.sent = true
		failpoint.Point(failpoint.Sent)
		d.answered()
		if action.State.Phase == "" && time.Since(d.asked) < quickWait { // the agent does not support long polls on POST
			action, err = d.get(ctx, quickWait)
		}
		if err == nil && action.State.Phase != "" && d.reportEnd(action) {
			return true, false
		}
		follow = d.reportAccepted()
		if err != nil && !errors.Is(err, wire.ErrNotFound) {
			d.failed(err)
		}
		return true, follow
	case errors.Is(err, wire.ErrExists):
		d.existed, d.sent = d.existed || !d.sent, true // the next try fetches the existing action
		return false, false
	case errors.As(err, &rejected):
		d.end(record.ActionFailed, record.CodeRejected, false, record.Document{"agent_url": d.URL, "error": record.CleanText(rejected.Reason, maxMessage)})
		return true, false
	case errors.As(err, &fenced):
		return d.fenced(fenced), false
	case d.neverSent(err):
		d.unreachable(err)
		return true, false
	case errors.Is(err, wire.ErrCannotCall):
		d.sent = d.sent || !errors.Is(err, wire.ErrNotSent)
		d.failed(err)
	case errors.Is(err, wire.ErrNotSent):
		d.failed(err)
		if !d.sent && time.Since(d.failing) > d.connectTimeout {
			d.unreachable(err)
			return true, false
		}
	default:
		d.sent = true
		d.failed(err)
	}
	return false, false
}

// reportAccepted tells the run, once, that the agent has accepted the action. It returns false if the dispatcher should stop.
func (d *dispatcher) reportAccepted() bool {
	if d.accepted {
		return true
	}
	d.accepted = true
	return d.report(policy.Accepted{Node: d.Node, ActionID: d.Action.ID})
}

// neverSent reports whether the action's agent URL is invalid, so that no leader can have sent the action.
func (d *dispatcher) neverSent(err error) bool {
	return errors.Is(err, wire.ErrBadURL) && d.URL == d.Action.AgentURL
}

// unreachable ends an action that was certainly never sent.
func (d *dispatcher) unreachable(err error) {
	d.end(record.ActionFailed, record.CodeUnreachable, false, record.Document{"agent_url": d.URL, "error": record.CleanText(err.Error(), maxMessage)})
}

// post sends the action. The action that is returned has no phase unless it has ended.
func (d *dispatcher) post(ctx context.Context) (wire.Action, error) {
	metadata := d.metadata()
	metadata[wire.MetaTimeout] = d.Action.Timeout
	metadata[wire.MetaRun], metadata[wire.MetaStage], metadata[wire.MetaStep] = d.runID, d.Action.Stage, d.Action.Step
	args, err := json.Marshal(d.Action.Args)
	if err != nil {
		return wire.Action{}, &wire.RejectedError{Reason: "its arguments cannot be encoded: " + err.Error()}
	}
	if d.Action.Effect != "" {
		metadata[wire.MetaEffect] = string(d.Action.Effect)
	}
	if d.Action.StartCheck != "" {
		metadata[wire.MetaStartCheck] = string(d.Action.StartCheck)
	}
	if d.Action.SeenUp {
		metadata[wire.MetaSeenUp] = "true"
	}
	if d.Action.KeepsRunning {
		metadata[wire.MetaKeepsRunning] = "true"
	}
	if len(d.Action.Secrets) > 0 {
		metadata[wire.MetaSecrets] = secretRefs(d.Action.Secrets)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	d.asked, d.held = time.Now(), quickWait
	return d.agents.Post(ctx, d.agent(), wire.ActionRequest{
		ID: d.Action.ID, Kind: d.Action.Kind, Args: args, CreatedTime: d.Action.StartTS, Metadata: metadata,
	}, quickWait)
}

// secretRefs encodes the positions of secrets in the arguments, for the agent.
func secretRefs(named []record.SecretRef) string {
	refs := make([]wire.SecretRef, len(named))
	for i, ref := range named {
		refs[i] = wire.SecretRef(ref)
	}
	raw, _ := json.Marshal(refs) // cannot fail for strings and numbers
	return string(raw)
}

func (d *dispatcher) get(ctx context.Context, wait time.Duration) (wire.Action, error) {
	ctx, cancel := context.WithTimeout(ctx, wait+callTimeout)
	defer cancel()
	d.asked, d.held = time.Now(), wait
	return d.agents.Get(ctx, d.agent(), d.Action.ID, wait)
}

// fenced handles a request that the agent has refused because of its term or journal ID. It returns true if there is nothing more
// to do.
func (d *dispatcher) fenced(fenced *wire.Fenced) bool {
	switch {
	case fenced.Reason == wire.FencedJournal:
		d.refused(record.CodeJournalChanged, record.Document{})
	case fenced.Reason == wire.FencedTermJump, fenced.Term > d.term && !d.higherTerm(fenced.Term):
		d.refused(record.CodeTermRefused, record.Document{"term": d.term, "agent_term": fenced.Term})
	case fenced.Term <= d.term:
		d.failed(fenced)
		return false
	}
	return true
}

// refused ends an action that its agent refuses permanently. If an earlier try may have reached the agent, the outcome is
// unknown.
func (d *dispatcher) refused(code string, data record.Document) {
	data["sent"] = d.sent
	if d.sent {
		d.end(record.ActionUnknown, code, true, data)
	} else {
		d.end(record.ActionFailed, code, false, data)
	}
}

// forgotten ends an action that its agent had accepted but no longer knows.
func (d *dispatcher) forgotten() {
	d.end(record.ActionUnknown, record.CodeForgotten, true, record.Document{})
}

// follow waits for the action to end. It uses long polls, or polls with backoff if the agent does not support them.
func (d *dispatcher) follow(ctx context.Context) {
	poll, wait := retry.New(firstPoll, maxPoll), holdWait
	if record.AllowedBy[d.Action.Kind] != "" || d.Action.Kind == record.ActionCheckStart {
		wait = progressWait
	}
	for ctx.Err() == nil {
		asked := time.Now()
		action, err := d.get(ctx, wait)
		switch {
		case err == nil && d.reportEnd(action):
			return
		case err == nil:
			d.answered()
			if time.Since(asked) < wait/2 {
				poll.Wait(ctx)
			}
		case errors.Is(err, wire.ErrNotFound):
			d.forgotten()
			return
		default:
			d.failed(err)
			d.backoff.Wait(ctx)
		}
	}
}

// stop repeats a cancel request until the agent reports that the action has ended. The request also prevents a late start of the
// action. A response does not reset the backoff, because an agent that cannot stop actions always responds at once.
func (d *dispatcher) stop(ctx context.Context) {
	tries := retry.New(firstPoll, maxBackoff)
	for !d.tryStop(ctx) && tries.Wait(ctx) {
	}
}

func (d *dispatcher) tryStop(ctx context.Context) bool {
	d.asked, d.held = time.Now(), cancelTimeout-callTimeout
	callCtx, cancel := context.WithTimeout(ctx, cancelTimeout)
	answer, err := d.agents.Cancel(callCtx, d.agent(), d.Action.ID,
		wire.CancelRequest{Kill: true, Code: d.stopCode, Metadata: d.metadata()})
	cancel()
	var fenced *wire.Fenced
	switch {
	case err == nil && answer.State.Phase.Ended():
		return d.reportEnd(wire.Action{ID: d.Action.ID, Kind: d.Action.Kind, State: answer.State})
	case errors.As(err, &fenced) && fenced.Reason == wire.FencedJournal && !d.Action.State.InFlight():
		d.failed(fenced) // only the agent with the original journal knows the outcome, and that agent may come back
		return false
	case errors.As(err, &fenced):
		return d.stopRefused(ctx, fenced)
	case d.neverSent(err):
		d.unreachable(err)
		return true
	case err != nil && !cannotStop(err):
		d.failed(err)
		if errors.Is(err, wire.ErrNotSent) || errors.Is(err, context.DeadlineExceeded) {
			return false
		}
	}
	// Either the action is stopping, or the agent cannot cancel it. Third-party agents refuse a cancellation in many ways. In both cases,
	// polling eventually gets the outcome.
	action, getErr := d.get(ctx, 2*time.Second)
	if getErr != nil {
		return false
	}
	ended := d.reportEnd(action)
	if !ended {
		d.answered()
	}
	if !ended && cannotStop(err) && !d.Action.CannotStop {
		d.Action.CannotStop = d.report(policy.CannotStop{Node: d.Node, ActionID: d.Action.ID})
	}
	return ended
}

// cannotStop reports whether err means that the agent does not support cancel requests. It assumes that the agent knows the
// action.
func cannotStop(err error) bool {
	return errors.Is(err, wire.ErrCannotStop) || errors.Is(err, wire.ErrNotFound) || errors.Is(err, wire.ErrRejected)
}

// stopRefused handles a cancel request that the agent has rejected because of its term or journal ID. It returns true if there is
// nothing more to do.
func (d *dispatcher) stopRefused(ctx context.Context, fenced *wire.Fenced) bool {
	if fenced.Reason == wire.FencedTerm || fenced.Reason == wire.FencedTermJump {
		if action, err := d.get(ctx, 0); err == nil && d.reportEnd(action) {
			return true
		}
	}
	if !d.Action.State.InFlight() { // the action is already recorded as UNKNOWN; the agent may report its end later
		if fenced.Reason == wire.FencedTerm && fenced.Term > d.term && d.higherTerm(fenced.Term) {
			return true
		}
		d.failed(fenced)
		return false
	}
	return d.fenced(fenced)
}

// reportEnd reports the outcome of an ended action to the run, and returns true. If the action has not ended, it reports what the
// action waits for, and returns false.
func (d *dispatcher) reportEnd(action wire.Action) bool {
	if why := action.State.Waiting; !action.State.Phase.Ended() && (why != d.waiting || d.replaces) {
		d.waiting = why
		why, parts := d.message(why, action.State.WaitingReason, action.State.Details, record.MaxName)
		d.report(policy.ActionWaits{Node: d.Node, ActionID: d.Action.ID, Why: why, Reason: parts})
	}
	d.answered()
	if action.Kind != d.Action.Kind {
		d.end(record.ActionFailed, record.CodeConflict, false, record.Document{"kind": record.CleanText(action.Kind, maxCode)})
		return true
	}
	if !action.State.Phase.Ended() {
		return false
	}
	failpoint.Point(failpoint.Answered)
	content, bad := payload(action.State.Payload)
	ended := policy.Ended{
		Node: d.Node, ActionID: d.Action.ID, State: record.ActionDone, Payload: content,
		ExitCode: action.State.ExitCode, StdoutTail: record.CleanText(action.State.StdoutTail, maxTail),
		StderrTail: record.CleanText(action.State.StderrTail, maxTail), Replayed: d.replayed(&action),
		Digest: record.Digest(action.State.Digest).Storable(),
	}
	ended.Warning, ended.WarningReason = d.message(action.State.Warning, action.State.WarningReason, action.State.Details, record.MaxName)
	if action.State.Phase == wire.PhaseFailed {
		ended.State, ended.Error = record.ActionFailed, d.failure(action.State.Error, action.State.Details)
		if ended.Error.Code == wire.CodeLost {
			ended.State = record.ActionUnknown
		}
	}
	addStartReport(&ended, action.State.StartReport)
	if bad != nil && ended.State == record.ActionDone {
		ended.State = record.ActionFailed
		ended.Error = &record.Error{Code: record.CodeBadPayload, Data: record.Document{"step": d.Action.Step, "error": bad.Error()}}
	}
	d.report(ended)
	return true
}

// addStartReport adds an agent's report to the end of an action. If a harm has failed the action, the error describes that harm.
func addStartReport(ended *policy.Ended, raw json.RawMessage) {
	if len(raw) == 0 {
		return
	}
	var report record.StartReport
	if json.Unmarshal(raw, &report) != nil {
		report = record.StartReport{NotChecked: "the agent's report is not valid"}
	}
	ended.StartReport = report.Storable()
	harmed := ended.Error != nil && (ended.Error.Code == record.CodeBadStart || ended.Error.Code == record.CodeStartedBadly)
	if harmed && len(report.Harms) > 0 {
		ended.Error.Data = ended.StartReport.Harms[0].Data(ended.Node)
	}
}

// replayed reports whether the agent's action is older than the stored action with the same ID. IDs repeat only after a restore
// of the store.
func (d *dispatcher) replayed(action *wire.Action) bool {
	term, err := strconv.ParseInt(action.Metadata[wire.MetaTerm], 10, 64)
	return err == nil && (term < d.Action.Term || d.existed && !action.CreatedTime.Equal(d.Action.StartTS))
}

func (d *dispatcher) end(state record.ActionState, code string, unsettled bool, data record.Document) {
	data["step"] = d.Action.Step
	d.report(policy.Ended{
		Node: d.Node, ActionID: d.Action.ID, State: state, Unsettled: unsettled, Error: &record.Error{Code: code, Data: data},
	})
}

// payload converts an agent's payload to a document. A value that is not an object is put under the key "value". It returns an
// error if the payload cannot be stored.
func payload(raw json.RawMessage) (record.Document, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil
	}
	if !utf8.Valid(raw) {
		return nil, errors.New("it is not UTF-8")
	}
	if err := jsonkeys.Check(raw); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}
	normal, err := record.Normalize(value)
	if err != nil {
		return nil, err
	}
	object, isObject := normal.(map[string]any)
	if !isObject {
		object = map[string]any{"value": normal}
	}
	if err := record.CheckStorable(object, maxPayload); err != nil {
		return nil, err
	}
	return object, nil
}

// failure converts an agent's error to a record.Error, with the agent's message in Data. It accepts any value, because
// third-party agents use their own formats.
func (d *dispatcher) failure(raw json.RawMessage, details *wire.Details) *record.Error {
	var known wire.Error
	if json.Unmarshal(raw, &known) == nil && known.Code != "" {
		failure := &record.Error{Code: record.CleanText(known.Code, maxCode), Data: d.agentWords(known.Message, known.Reason, details)}
		if known.Code == record.CodeServerDown && details != nil && failure.Data != nil {
			failed := record.FailedStart{Proof: d.nameMembers(details.Proof, details), Logged: details.Logged, Advice: details.Instead,
				LogCommand: details.LogCommand, LogPlace: details.LogPlace}
			maps.Copy(failure.Data, failed.Storable().Data())
			if details.LogEntry != "" {
				failure.Data["log_entry"] = record.CleanText(details.LogEntry, record.MaxReason)
			}
		}
		return failure
	}
	var text string
	if json.Unmarshal(raw, &text) != nil {
		text = string(raw)
		if text == "null" {
			text = ""
		}
	}
	return &record.Error{Code: wire.CodeFailed, Data: d.agentWords(text, wire.Reason{}, nil)}
}

func (d *dispatcher) agentWords(text string, sent wire.Reason, details *wire.Details) record.Document {
	if text == "" {
		return nil
	}
	text, parts := d.message(text, sent, details, maxMessage)
	return record.Document{}.WithReason("message", text, parts)
}

// message returns an agent's message and its parts as they are stored. The parts are nil if the agent has sent none.
func (d *dispatcher) message(text string, sent wire.Reason, details *wire.Details, most int) (string, *record.Reason) {
	parts := (*record.Reason)(&sent).Of(text)
	if parts == nil {
		return record.CleanText(text, most), nil
	}
	if !strings.HasPrefix(d.Action.Kind, wire.KindExternalPrefix) {
		parts.Cause = d.nameMembers(parts.Cause, details)
	}
	*parts = parts.Within(most)
	return parts.String(), parts
}

// failed records a request that the agent did not answer. If the failures persist, it reports the agent as silent.
func (d *dispatcher) failed(err error) {
	if errors.Is(err, wire.ErrCannotCall) {
		d.failing = time.Time{} // the fault is in the control plane, not in the agent
		return
	}
	if d.failing.IsZero() {
		d.failing = time.Now()
		if errors.Is(err, wire.ErrNotSent) {
			d.failing = d.asked
		} else if due := d.asked.Add(d.held); due.Before(d.failing) {
			d.failing = due
		}
	}
	if !d.silent && time.Since(d.failing) > silentAfter {
		d.silent = d.report(policy.AgentSilent{Node: d.Node, Reason: err.Error()})
	}
}

func (d *dispatcher) answered() {
	d.failing = time.Time{}
	d.backoff.Reset()
	if d.silent || d.replaces {
		d.silent, d.replaces = false, false
		d.report(policy.AgentAnswers{Node: d.Node})
	}
}
