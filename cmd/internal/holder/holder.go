// Package holder is the client side of a hold, shared by repliagent and replictl. It requests the hold, waits for the grant,
// keeps the hold alive, and releases it.
package holder

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// These errors mean that the holder gave up waiting. They are wrapped with a description of what the hold was waiting for.
// A request can also fail with a refusal from the control plane, or with client.ErrNoServer.
var (
	ErrBusy    = errors.New("the node cannot be held now")
	ErrTimeout = errors.New("--timeout has passed")
)

const (
	// fastPollInterval applies while the hold makes progress, and slowPollInterval while it is blocked.
	fastPollInterval = 200 * time.Millisecond
	slowPollInterval = time.Second
	// keepAliveInterval is how often a granted hold is renewed.
	keepAliveInterval = 3 * time.Second
	// callTimeout limits one request. It is short enough to try another replica before the leader considers the holder gone.
	callTimeout = 12 * time.Second
	// firstRequestTimeout is how long the first request is retried while the control plane is unreachable. Once the hold
	// exists, only the caller's timeout applies.
	firstRequestTimeout = 30 * time.Second
	// quietAfterHandOver is how long progress messages are suppressed after a hand-over. The nodes normally need a moment to
	// agree on the new primary.
	quietAfterHandOver = 10 * time.Second
	// noWaitHandOverTimeout is how long a holder waits after a hand-over, even with --no-wait. Without this wait, every attempt
	// on a primary would move the role and then give up.
	noWaitHandOverTimeout = 2 * time.Minute
	// withdrawTimeout is how long a holder tries to withdraw its request. If that fails, the control plane still notices that
	// the renewals have stopped.
	withdrawTimeout = 10 * time.Second
	// releaseTimeout is how long a release is retried. If the release never arrives, an operator has to release the node.
	releaseTimeout = 5 * time.Minute
	// maxGrantAge is how long a grant stays fresh enough to start work, counted from the time the request was sent. Even if the
	// hold is released meanwhile, no other hold is granted that soon, because the released node must first stay healthy for longer
	// than this.
	maxGrantAge = 3 * time.Second
)

// Holder holds one node. It is not safe for concurrent use.
type Holder struct {
	Client        *client.Client
	Cluster, Node string
	Name          string // if empty, the control plane uses the authenticated caller's name
	// Say prints a message for the user.
	Say func(format string, args ...any)
	// OnTerminal prints messages as a headline, a cause and advice. Otherwise each message is a single line, which the Ansible
	// role and scripts parse.
	OnTerminal bool
	// WaitedFor is set to the headline of the last wait. Unlike the advice, it can be shown long after the wait.
	WaitedFor string

	said       string
	outage     outage
	quietUntil time.Time
	asked      time.Time // when the last request was sent
	own        string    // the run ID of the hold that the last request has got
	replaced   string    // the ID of a run that the store lost and the leader has since replaced
}

// Acquire requests a hold, and returns once the hold is granted. A timeout of 0 means no limit. With noWait, Acquire gives up as
// soon as the hold is blocked.
//
// Acquire calls announce() to print the grant. A stopped terminal can block printing indefinitely, so the grant may be stale
// afterwards. Acquire then repeats the request, and either gets the same hold or, if the hold was released, waits for a new one.
// For the same reason, the caller must not print anything between the return of Acquire and the start of its work.
//
// If Acquire fails, it either leaves no new hold behind, or warns that the node may still be held.
func (h *Holder) Acquire(ctx context.Context, ask record.HoldRequest, timeout time.Duration, noWait bool, announce func(record.HoldStatus) error) (record.HoldStatus, error) {
	ask.Holder = h.Name
	var last record.HoldStatus
	// The maximum age of a grant doubles with each attempt, so that the loop ends even if the control plane is slow.
	for lasts := maxGrantAge; ; lasts *= 2 {
		status, err := h.acquire(ctx, ask, timeout, noWait)
		if err == nil && status.RunID != last.RunID {
			err = announce(status)
		} else if err != nil && granted(&last) && !last.Inside && status.RunID == "" {
			h.WarnStillHeld(err)
		}
		if err != nil || elapsed(h.asked) <= lasts {
			return status, err
		}
		h.Say("the hold was granted %s ago, and may have been released since; asking again", elapsed(h.asked).Round(time.Second))
		last = status
	}
}

// elapsed returns the time since the given moment. It includes time spent in system suspend, which only the wall clock counts.
func elapsed(since time.Time) time.Duration {
	return max(time.Since(since), time.Since(since.Round(0)))
}

// WarnStillHeld prints why the hold could not be released, and the command that releases it manually.
func (h *Holder) WarnStillHeld(cause error) {
	if errors.Is(cause, context.Canceled) {
		cause = errors.New("interrupted")
	}
	h.Say("warning: node %s may still be held (%s); to free it: %s", h.Node, cause, h.releaseCommand())
}

func (h *Holder) releaseCommand() string {
	return escape.Shell("replictl", "node", "release", h.Node, "-c", h.Cluster)
}

func (h *Holder) acquire(ctx context.Context, ask record.HoldRequest, timeout time.Duration, noWait bool) (record.HoldStatus, error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, ErrTimeout)
		defer cancel()
	}
	for {
		status, err := h.ask(ctx, ask, noWait)
		if err == nil {
			err = h.claim(ask, &status)
		}
		if err != nil || status.Inside || granted(&status) {
			return status, err
		}
		for _, warning := range status.Warnings {
			h.Say("warning: %s", h.message(warning.Message, warning.Explanation, ""))
		}
		status, err = h.awaitGrant(ctx, status, noWait)
		if err != nil {
			h.withdraw(ctx, status.RunID)
		}
		if err != nil || granted(&status) {
			return status, err
		}
		// The reason "silent" means that the hold ended only because of missed renewals. In that case, request the hold again.
		if status.Error == nil || status.Error.Data["why"] != "silent" {
			return status, fmt.Errorf("the hold was not granted: %s%s", h.why(&status), h.stillDown(&status))
		}
	}
}

// claim notes the hold that a request has got. If an unnamed request has lost its hold and is repeated, the control plane takes it for the
// extension of a hold that the same user has got since. Somebody else works under that hold.
func (h *Holder) claim(ask record.HoldRequest, status *record.HoldStatus) error {
	if unnamed := ask.Holder == "" || ask.Unnamed; unnamed && h.own != "" && h.own != status.RunID && !status.Inside && granted(status) {
		return fmt.Errorf("%w: this request has lost its hold, and another request of %s has the node now (run %s)", ErrBusy, status.Hold.Holder, status.RunID)
	}
	h.own = status.RunID
	return nil
}

func granted(s *record.HoldStatus) bool {
	return s.State == record.RunRunning && s.Hold.Is(record.HoldGranted)
}

// message formats a message as a full explanation on a terminal, and as a single line otherwise. The suffix is appended to the
// headline or to the single line.
func (h *Holder) message(line string, explanation *record.Explanation, suffix string) string {
	if !h.OnTerminal || explanation == nil {
		return line + suffix
	}
	shown := *explanation
	shown.Headline += suffix
	return shown.String()
}

// why says how a run has ended, or what it waits for.
func (h *Holder) why(s *record.HoldStatus) string {
	switch {
	case s.Error != nil:
		return h.message(s.Error.Message, s.Error.Explanation, " (run "+s.RunID+")")
	case s.Waiting != nil:
		return h.message(s.Waiting.Message, s.Waiting.Explanation, "")
	}
	return "run " + s.RunID + " is " + string(s.State)
}

func (h *Holder) ask(ctx context.Context, ask record.HoldRequest, noWait bool) (record.HoldStatus, error) {
	calls, cancel := context.WithTimeout(ctx, firstRequestTimeout)
	defer cancel()
	cause := client.ErrNoServer
	for {
		h.asked = time.Now()
		status, err := h.Client.Hold(calls, h.Cluster, h.Node, ask)
		if errors.Is(err, client.ErrNoServer) {
			cause = err
		}
		switch {
		case err == nil || errors.Is(ctx.Err(), context.Canceled) || calls.Err() == nil && (cause != err || noWait):
			return status, err
		case calls.Err() == nil:
			h.progress("waiting for the control plane: " + err.Error())
		}
		if !retry.Sleep(calls, slowPollInterval) && !errors.Is(ctx.Err(), context.Canceled) {
			return status, cause
		}
	}
}

// awaitGrant waits for the grant, and returns the hold's last status. If the error is nil, the hold is either granted or ending.
func (h *Holder) awaitGrant(ctx context.Context, status record.HoldStatus, noWait bool) (record.HoldStatus, error) {
	var handedOver time.Time
	return h.follow(ctx, status, func(s *record.HoldStatus) (bool, error) {
		if s.Hold != nil && s.Hold.HandedOver && handedOver.IsZero() {
			h.Say("node %s has handed the primary's role over", h.Node)
			handedOver = time.Now()
			h.quietUntil = handedOver.Add(quietAfterHandOver)
		}
		switch {
		case s.State != record.RunRunning || !s.Hold.Is(record.HoldWaiting):
			return true, nil
		case noWait && s.Waiting != nil && s.Waiting.For != record.WaitStep && time.Since(handedOver) > noWaitHandOverTimeout:
			return true, fmt.Errorf("%w: %s", ErrBusy, h.message(s.Waiting.Message, s.Waiting.Explanation, ""))
		}
		return false, nil
	})
}

// follow renews a hold and prints its progress, until done() returns true or ctx ends. It keeps retrying while the control plane
// is unreachable.
func (h *Holder) follow(ctx context.Context, status record.HoldStatus, done func(*record.HoldStatus) (bool, error)) (record.HoldStatus, error) {
	for {
		pause, last := slowPollInterval, ""
		switch next, err := h.renew(ctx, status.RunID); {
		case err == nil:
			status, last = next, h.why(&next)
			h.sayWrites(&status)
			if over, err := done(&status); over {
				return status, err
			}
			if status.Waiting == nil {
				pause = fastPollInterval
			} else {
				h.WaitedFor = status.Waiting.Message
				if explained := status.Waiting.Explanation; explained != nil {
					h.WaitedFor = explained.Headline
				}
				h.progress("waiting: " + last)
			}
		case refused(err):
			return status, err
		case ctx.Err() != nil:
			last = h.why(&status)
		default:
			last = err.Error()
			h.progress("waiting for the control plane: " + last)
		}
		if !retry.Sleep(ctx, pause) {
			return status, fmt.Errorf("%w: %s", context.Cause(ctx), last)
		}
	}
}

func (h *Holder) renew(ctx context.Context, runID string) (record.HoldStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	h.asked = time.Now()
	return h.Client.RenewHold(ctx, h.Cluster, h.Node, runID)
}

// refused reports whether the control plane has rejected a request, so that a retry is pointless.
func refused(err error) bool {
	var answer *client.Error
	return !errors.Is(err, client.ErrNoServer) && errors.As(err, &answer) && answer.Status < http.StatusInternalServerError
}

// progress prints text if it has changed. Output is rate-limited, because a message that includes the replication lag changes
// constantly.
func (h *Holder) progress(text string) {
	const often = 3 * time.Second
	if text != h.said && time.Now().After(h.quietUntil) {
		h.Say("%s", text)
		h.said, h.quietUntil = text, time.Now().Add(often)
	}
}

// withdraw cancels the request for a hold, even if ctx has ended, and waits briefly for the hold's run to end.
func (h *Holder) withdraw(ctx context.Context, runID string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	status, err := h.Client.Release(ctx, h.Cluster, h.Node, record.ReleaseRequest{RunID: runID, Holder: h.Name})
	for err == nil && !status.State.Final() && retry.Sleep(ctx, fastPollInterval) {
		status, err = h.renew(ctx, runID)
	}
}

// errReplaced means that the store has lost the hold, and that a replacement hold now protects the node.
var errReplaced = &client.Error{Status: http.StatusNotFound, Message: "the control plane had lost the hold, and has replaced it"}

// renewGranted renews a hold that has been granted. If the store has lost it, the leader is asked to replace it.
func (h *Holder) renewGranted(ctx context.Context, runID string) (record.HoldStatus, error) {
	if h.replaced == runID { // an operator may have released the replacement hold in the meantime
		return record.HoldStatus{}, errReplaced
	}
	status, err := h.renew(ctx, runID)
	if answer := new(client.Error); !errors.As(err, &answer) || answer.Status != http.StatusNotFound {
		return status, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, failed := h.Client.ReplaceLostHold(ctx, h.Cluster, h.Node, runID); failed != nil {
		return status, err
	}
	h.replaced = runID
	return status, errReplaced
}

// kept reports whether the holder still owns a hold that it was granted earlier. After a restore of the store, such a hold may
// be back in the waiting state, and will be granted again.
func kept(status *record.HoldStatus) bool {
	return granted(status) || status.State == record.RunRunning && status.Hold.Is(record.HoldWaiting)
}

// KeepAlive renews a granted hold until ctx ends. If the hold is lost, KeepAlive can only print a warning, because it has no way
// to stop the holder's work.
func (h *Holder) KeepAlive(ctx context.Context, runID string) {
	for warned := false; retry.Sleep(ctx, keepAliveInterval); {
		switch status, err := h.renewGranted(ctx, runID); {
		case err == nil && !kept(&status):
			h.Say("warning: somebody has released the hold (run %s); other nodes may now leave service", runID)
			return
		case errors.Is(err, errReplaced):
			h.Say("warning: %s; when the work has ended, run: %s", err, h.releaseCommand())
			return
		case refused(err) && !warned: // keep retrying, because a new store may not know the node yet
			h.Say("warning: the hold cannot be renewed (%s), so other nodes may leave service; to hold the node again, run: replictl node hold %s -c %s", err, h.Node, h.Cluster)
			warned = true
		case err == nil && (status.Writes.Alarmed() || h.outage != noOutage): // a stopped terminal blocks the renewals, so print little
			h.sayWrites(&status)
		}
	}
}

// NoteCommand reports the process of the held command, so that a person can find the command if the holder dies. It tries until ctx
// ends or the control plane refuses. Unlike the other methods, it may run beside KeepAlive.
func (h *Holder) NoteCommand(ctx context.Context, runID string, pid int) {
	for {
		if _, err := h.Client.NoteHeldCommand(ctx, h.Cluster, h.Node, runID, pid); err == nil || refused(err) || !retry.Sleep(ctx, keepAliveInterval) {
			return
		}
	}
}

// AwaitsReboot reports whether the hold lasts until the machine has rebooted. The held command may have requested this after the grant.
func (h *Holder) AwaitsReboot(ctx context.Context, runID string) (reboot bool, err error) {
	status, err := h.persist(ctx, func(ctx context.Context) (record.HoldStatus, error) { return h.renewGranted(ctx, runID) })
	return err == nil && kept(&status) && status.Hold.BootID != "", err
}

// Release ends a hold. It retries for up to releaseTimeout while the control plane is unreachable. A forced release is not
// retried, because the first attempt may have succeeded, and a retry could then end somebody else's new hold.
func (h *Holder) Release(ctx context.Context, release record.ReleaseRequest) (record.HoldStatus, error) {
	release.Holder = h.Name
	if release.Force {
		return h.Client.Release(ctx, h.Cluster, h.Node, release)
	}
	return h.persist(ctx, func(ctx context.Context) (record.HoldStatus, error) {
		return h.Client.Release(ctx, h.Cluster, h.Node, release)
	})
}

func (h *Holder) persist(ctx context.Context, call func(context.Context) (record.HoldStatus, error)) (record.HoldStatus, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, releaseTimeout, client.ErrNoServer)
	defer cancel()
	for {
		status, err := call(ctx)
		if err == nil || refused(err) {
			return status, err
		}
		if ctx.Err() == nil {
			h.progress("only the release is left, and waits for the control plane: " + err.Error())
		}
		if !retry.Sleep(ctx, slowPollInterval) {
			return status, context.Cause(ctx)
		}
	}
}

// End releases a hold and, unless noWait is true, waits until the node is healthy again. A timeout of 0 means no limit.
// End succeeds if the node is not held, because an earlier attempt may have released it.
func (h *Holder) End(ctx context.Context, release record.ReleaseRequest, timeout time.Duration, noWait bool) (record.HoldStatus, error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, ErrTimeout)
		defer cancel()
	}
	status, err := h.Release(ctx, release)
	if answer := new(client.Error); errors.As(err, &answer) && answer.Code == record.CodeNotHeld {
		h.Say("%s", answer.Message)
		return status, nil
	}
	if err != nil {
		return status, err
	}
	if status.Accepted {
		h.Say("the data of node %s is accepted as it is", h.Node)
		return status, nil
	}
	h.Say("node %s is released (run %s)", h.Node, status.RunID)
	if noWait {
		return status, nil
	}
	return h.follow(ctx, status, func(s *record.HoldStatus) (bool, error) {
		switch {
		case s.State == record.RunDone:
			h.Say("node %s is healthy%s", h.Node, h.stillDown(s))
		case s.State.Final() && !s.Hold.Is(record.HoldWaiting):
			return true, fmt.Errorf("the node's health is not confirmed: %s%s", h.why(s), h.stillDown(s))
		}
		return s.State.Final(), nil
	})
}
