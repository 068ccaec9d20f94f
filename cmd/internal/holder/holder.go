// Package holder is the caller's side of a hold, for repliagent and replictl: it asks, waits for the grant, keeps the hold alive, and releases it.
package holder

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Why a hold was not granted, besides a refusal and client.ErrNoServer. The error that wraps one says what the hold was waiting for.
var (
	ErrBusy    = errors.New("the node cannot be held now")
	ErrTimeout = errors.New("--timeout has passed")
)

const (
	// quickly and slowly are the times between questions: while the hold moves, and while it waits. aliveEvery is for a granted one.
	quickly    = 200 * time.Millisecond
	slowly     = time.Second
	aliveEvery = 3 * time.Second
	// callTimeout bounds one question, so that the next can reach another replica before the holder counts as gone.
	callTimeout = 12 * time.Second
	// firstContact is how long a control plane may be away before the answer is no. Once a hold exists, its timeout decides.
	firstContact = 30 * time.Second
	// handOverSettles is how long the members may disagree after a hand-over, before that is worth a line. noWaitPatience is how long even a holder
	// that does not wait allows for it: otherwise each try on a primary would move the role, and then give up.
	handOverSettles = 10 * time.Second
	noWaitPatience  = 2 * time.Minute
	// withdrawPatience is how long a holder that gives up tries to say so. The control plane notices its silence anyway.
	withdrawPatience = 10 * time.Second
	// releasePatience is how long a release is repeated. If it never arrives, a person has to free the node.
	releasePatience = 5 * time.Minute
	// grantLasts is how long after its question a holder may act on a grant. A released node has to be healthy for longer than that before
	// the next node is granted.
	grantLasts = 3 * time.Second
)

// Holder holds one node. It is for one goroutine at a time.
type Holder struct {
	Client        *client.Client
	Cluster, Node string
	Name          string // "" stands for the caller
	// Say prints a line for people.
	Say func(format string, args ...any)
	// OnTerminal shows messages in three parts. Otherwise each stays on one line, because the Ansible role and scripts parse them.
	OnTerminal bool

	said       string
	quietUntil time.Time
	asked      time.Time // when the last question was sent
	replaced   string    // the run that the store has lost, once another one has replaced it
}

// Acquire asks for a hold, and returns it once it is granted. Timeout is 0 for none. With noWait, it gives up as soon as something is in the way.
//
// Announce prints a grant. The caller must print nothing between the return and its work, because a stopped terminal can block that for any time.
// If the grant is old by then, Acquire asks again: it gets the same hold, or waits for a new one if somebody has released the first.
//
// After an error the holder has nothing that it did not have before, unless Acquire has warned of that.
func (h *Holder) Acquire(ctx context.Context, ask record.HoldRequest, timeout time.Duration, noWait bool, announce func(record.HoldStatus) error) (record.HoldStatus, error) {
	ask.Holder = h.Name
	var last record.HoldStatus
	for lasts := grantLasts; ; lasts *= 2 { // a slow control plane must not keep the holder asking for ever
		status, err := h.acquire(ctx, ask, timeout, noWait)
		if err == nil && status.RunID != last.RunID {
			err = announce(status)
		} else if err != nil && granted(&last) && !last.Inside && status.RunID == "" {
			h.WarnStillHeld(err)
		}
		if err != nil || elapsed(h.asked) <= lasts {
			return status, err
		}
		h.Say("the grant is %s old, so it may have been released; asking again", elapsed(h.asked).Round(time.Second))
		last = status
	}
}

// elapsed is time.Since, but includes a sleep of the machine, which only the wall clock counts.
func elapsed(since time.Time) time.Duration {
	return max(time.Since(since), time.Since(since.Round(0)))
}

// WarnStillHeld says why the holder could not end its hold, and how a person can.
func (h *Holder) WarnStillHeld(cause error) {
	if errors.Is(cause, context.Canceled) {
		cause = errors.New("interrupted")
	}
	h.Say("warning: node %s may still be held (%s); to free it: %s", h.Node, cause, h.releaseCommand())
}

func (h *Holder) releaseCommand() string {
	return "replictl node release " + h.Node + " -c " + h.Cluster
}

func (h *Holder) acquire(ctx context.Context, ask record.HoldRequest, timeout time.Duration, noWait bool) (record.HoldStatus, error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, ErrTimeout)
		defer cancel()
	}
	for {
		status, err := h.ask(ctx, ask, noWait)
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
		if status.Error == nil || status.Error.Data["why"] != "silent" { // else the control plane could not hear this holder for a while
			return status, fmt.Errorf("the hold was not granted: %s", h.why(&status))
		}
	}
}

func granted(s *record.HoldStatus) bool {
	return s.State == record.RunRunning && s.Hold.Is(record.HoldGranted)
}

// message returns the form of a message that suits the output. Suffix follows the line or the headline.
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
	calls, cancel := context.WithTimeout(ctx, firstContact)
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
		if !retry.Sleep(calls, slowly) && !errors.Is(ctx.Err(), context.Canceled) {
			return status, cause
		}
	}
}

// awaitGrant returns the last status. Without an error, the hold is granted or is ending.
func (h *Holder) awaitGrant(ctx context.Context, status record.HoldStatus, noWait bool) (record.HoldStatus, error) {
	var handedOver time.Time
	return h.follow(ctx, status, func(s *record.HoldStatus) (bool, error) {
		if s.Hold != nil && s.Hold.HandedOver && handedOver.IsZero() {
			h.Say("node %s has handed the primary's role over", h.Node)
			handedOver = time.Now()
			h.quietUntil = handedOver.Add(handOverSettles)
		}
		switch {
		case s.State != record.RunRunning || !s.Hold.Is(record.HoldWaiting):
			return true, nil
		case noWait && s.Waiting != nil && time.Since(handedOver) > noWaitPatience:
			return true, fmt.Errorf("%w: %s", ErrBusy, h.message(s.Waiting.Message, s.Waiting.Explanation, ""))
		}
		return false, nil
	})
}

// follow renews a hold and says what it waits for, until done is true or ctx ends. It outlasts a control plane that is away.
func (h *Holder) follow(ctx context.Context, status record.HoldStatus, done func(*record.HoldStatus) (bool, error)) (record.HoldStatus, error) {
	for {
		pause, last := slowly, ""
		switch next, err := h.renew(ctx, status.RunID); {
		case err == nil:
			status, last = next, h.why(&next)
			if over, err := done(&status); over {
				return status, err
			}
			if status.Waiting == nil {
				pause = quickly
			} else {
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

// refused reports whether the control plane has answered, and would answer the same again.
func refused(err error) bool {
	var answer *client.Error
	return !errors.Is(err, client.ErrNoServer) && errors.As(err, &answer) && answer.Status < http.StatusInternalServerError
}

// progress says something new, but at most every few seconds: a text may contain a lag.
func (h *Holder) progress(text string) {
	const often = 3 * time.Second
	if text != h.said && time.Now().After(h.quietUntil) {
		h.Say("%s", text)
		h.said, h.quietUntil = text, time.Now().Add(often)
	}
}

// withdraw takes a request back, even if ctx has ended, and waits a little for its run to end.
func (h *Holder) withdraw(ctx context.Context, runID string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawPatience)
	defer cancel()
	status, err := h.Client.Release(ctx, h.Cluster, h.Node, record.ReleaseRequest{RunID: runID, Holder: h.Name})
	for err == nil && !status.State.Final() && retry.Sleep(ctx, quickly) {
		status, err = h.renew(ctx, runID)
	}
}

// errReplaced is the refusal of a hold that the store has lost, if another hold now keeps its node.
var errReplaced = &client.Error{Status: http.StatusNotFound, Message: "the control plane had lost the hold, and has replaced it"}

// renewGranted renews a hold that has been granted. If the store has lost it, the leader is asked to replace it.
func (h *Holder) renewGranted(ctx context.Context, runID string) (record.HoldStatus, error) {
	if h.replaced == runID { // a person may have released the replacement since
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

// kept reports whether a holder still has a hold that was granted. In a restored store the hold may be waiting, and is granted again.
func kept(status *record.HoldStatus) bool {
	return granted(status) || status.State == record.RunRunning && status.Hold.Is(record.HoldWaiting)
}

// KeepAlive renews a granted hold until ctx ends. It only warns if the hold is lost, because it cannot stop what the holder is doing.
func (h *Holder) KeepAlive(ctx context.Context, runID string) {
	for warned := false; retry.Sleep(ctx, aliveEvery); {
		switch status, err := h.renewGranted(ctx, runID); {
		case err == nil && !kept(&status):
			h.Say("warning: somebody has released the hold (run %s); other nodes may now leave service", runID)
			return
		case errors.Is(err, errReplaced):
			h.Say("warning: %s; when the work has ended, run: %s", err, h.releaseCommand())
			return
		case refused(err) && !warned: // it goes on asking: a new store may not know the node yet
			h.Say("warning: the hold cannot be renewed (%s), so other nodes may leave service; to hold the node again, run: replictl node hold %s -c %s", err, h.Node, h.Cluster)
			warned = true
		}
	}
}

// AwaitsReboot reports whether a reboot is going to release a hold. A command inside the hold may have asked for that.
func (h *Holder) AwaitsReboot(ctx context.Context, runID string) (reboot bool, err error) {
	status, err := h.persist(ctx, func(ctx context.Context) (record.HoldStatus, error) { return h.renewGranted(ctx, runID) })
	return err == nil && kept(&status) && status.Hold.BootID != "", err
}

// Release ends a hold. It outlasts a control plane that is away for some minutes. With force it does not: if an answer was lost, a new request
// could free the next holder's hold.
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
	ctx, cancel := context.WithTimeoutCause(ctx, releasePatience, client.ErrNoServer)
	defer cancel()
	for {
		status, err := call(ctx)
		if err == nil || refused(err) {
			return status, err
		}
		if ctx.Err() == nil {
			h.progress("only the release is left, and waits for the control plane: " + err.Error())
		}
		if !retry.Sleep(ctx, slowly) {
			return status, context.Cause(ctx)
		}
	}
}

// End releases a hold and, unless noWait is true, waits until its node is healthy again. Timeout is 0 for none. It is no error if nobody
// holds the node: an earlier try may have released it.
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
	h.Say("node %s is released (run %s)", h.Node, status.RunID)
	if noWait {
		return status, nil
	}
	return h.follow(ctx, status, func(s *record.HoldStatus) (bool, error) {
		switch {
		case s.State == record.RunDone:
			h.Say("node %s is healthy", h.Node)
		case s.State.Final() && !s.Hold.Is(record.HoldWaiting):
			return true, fmt.Errorf("the node is not known to be healthy: %s", h.why(s))
		}
		return s.State.Final(), nil
	})
}
