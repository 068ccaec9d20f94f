package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/record"
)

// MaxBody is the size limit that the HTTP server should apply to request bodies.
const MaxBody = 1 << 20

const (
	// maxWait limits how long a long poll blocks. killWait limits how long a cancel request waits for the command to stop.
	maxWait  = 60 * time.Second
	killWait = 20 * time.Second
	// defaultFinished and maxFinished are the default and the maximum number of finished actions in a list.
	defaultFinished = 50
	maxFinished     = 1000
)

// Handler serves the agent. It answers 503 before the agent is open and after it is closed.
func (a *Agent) Handler() http.Handler {
	mux := http.NewServeMux()
	Mount(mux, "", func(*http.Request) *Agent { return a })
	return mux
}

// Mount registers the agent API on mux, under a prefix pattern such as "/agents/{agent}". The find callback selects the agent for
// each request. If the callback returns nil, the response is 404.
func Mount(mux *http.ServeMux, prefix string, find func(*http.Request) *Agent) {
	handle := func(method, path string, serve func(*Agent, http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(method+" "+prefix+wire.Base+path, func(w http.ResponseWriter, r *http.Request) {
			a := find(r)
			if a == nil {
				http.NotFound(w, r)
				return
			}
			if !a.isOpen() {
				a.answerError(w, errNotReady)
				return
			}
			if err := serve(a, w, r); err != nil {
				a.answerError(w, err)
			}
		})
	}
	handle("POST", "/action", (*Agent).postAction)
	handle("GET", "/action/{id}", (*Agent).getAction)
	handle("GET", "/action/{id}/output", (*Agent).getOutput)
	handle("POST", "/action/{id}/cancel", (*Agent).postCancel)
	handle("POST", "/accept", (*Agent).postAccept)
	handle("POST", "/exec", (*Agent).postExec)
	handle("POST", "/members/poll", (*Agent).postMemberPoll)
	handle("POST", "/members/request", (*Agent).postMemberRequest)
	handle("GET", "/actions/queue", (*Agent).getQueue)
	handle("GET", "/actions/finished", (*Agent).getFinished)
	handle("GET", "/info/actions", (*Agent).getKinds)
	handle("GET", "/info/digests", (*Agent).getDigests)
	handle("GET", "/info/node", (*Agent).getNode)
	handle("GET", "/info/restart", (*Agent).getRestart)
	handle("GET", "/info/series", (*Agent).getSeries)
	handle("GET", "/info/settings", (*Agent).getSettings)
	handle("GET", "/info/store", (*Agent).getStore)
	handle("GET", "/info/shards", (*Agent).getShards)
}

func (a *Agent) postAction(w http.ResponseWriter, r *http.Request) error {
	var request wire.ActionRequest
	if err := readBody(r, &request); err != nil {
		return err
	}
	wait, err := readWait(r)
	if err != nil {
		return err
	}
	id, err := a.accept(request)
	if err != nil {
		return err
	}
	if wait > 0 {
		if action, err := a.await(r.Context(), id, wait); err == nil && action.State.Phase.Ended() {
			return answer(w, http.StatusOK, action)
		}
	}
	return answer(w, http.StatusOK, wire.ActionAccepted{ID: id})
}

func (a *Agent) getAction(w http.ResponseWriter, r *http.Request) error {
	id, err := canonicalID(r.PathValue("id"))
	if err != nil {
		return wire.ErrNotFound
	}
	wait, err := readWait(r)
	if err != nil {
		return err
	}
	action, err := a.await(r.Context(), id, wait)
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, action)
}

// await returns an action as soon as it has ended, or as it is after the wait.
func (a *Agent) await(ctx context.Context, id string, wait time.Duration) (wire.Action, error) {
	action, ended, err := a.lookup(id)
	if err == nil && a.longPoll(ctx, ended, wait) {
		action, _, err = a.lookup(id)
	}
	return action, err
}

// readWait parses the wait parameter, which says how long the request may block.
func readWait(r *http.Request) (time.Duration, error) {
	given := r.URL.Query().Get("wait")
	if given == "" {
		return 0, nil
	}
	wait, err := time.ParseDuration(given)
	if err != nil || wait < 0 {
		return 0, invalid("wait: %q is not a valid duration such as 30s", given)
	}
	return min(wait, maxWait), nil
}

func (a *Agent) postCancel(w http.ResponseWriter, r *http.Request) error {
	id, err := canonicalID(r.PathValue("id"))
	if err != nil {
		return err
	}
	var request wire.CancelRequest
	if err := readBody(r, &request); err != nil {
		return err
	}
	ended, err := a.cancel(id, request)
	if err != nil {
		return err
	}
	if request.Kill {
		a.longPoll(r.Context(), ended, killWait)
	}
	action, _, err := a.lookup(id)
	if errors.Is(err, wire.ErrNotFound) {
		// The action's details were purged, and only its ID is left.
		return answer(w, http.StatusOK, wire.CancelAnswer{ID: id, State: wire.State{Phase: wire.PhaseFailed,
			Error: failure(wire.CodeFailed, "the action ended long ago; its result is no longer known")}})
	}
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, wire.CancelAnswer{ID: id, State: action.State})
}

// longPoll blocks a request until its action ends or the wait times out. It returns false if there is nothing to wait for.
func (a *Agent) longPoll(ctx context.Context, ended <-chan struct{}, wait time.Duration) bool {
	if ended == nil || wait <= 0 {
		return false
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
	case <-ctx.Done():
	case <-a.closing:
	}
	return true
}

func (a *Agent) getQueue(w http.ResponseWriter, _ *http.Request) error {
	list, err := a.pending()
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, wire.ActionList{Actions: list})
}

func (a *Agent) getFinished(w http.ResponseWriter, r *http.Request) error {
	limit := defaultFinished
	if given := r.URL.Query().Get("limit"); given != "" {
		var err error
		if limit, err = strconv.Atoi(given); err != nil || limit < 1 || limit > maxFinished {
			return invalid("limit: %q is not a number from 1 to %d", given, maxFinished)
		}
	}
	list, err := a.journal.Finished(limit)
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, wire.ActionList{Actions: list})
}

func (a *Agent) getKinds(w http.ResponseWriter, _ *http.Request) error {
	return answer(w, http.StatusOK, wire.ActionsInfo{Kinds: a.Kinds(), Args: a.arguments(), Secrets: a.givenSecrets()})
}

func (a *Agent) getDigests(w http.ResponseWriter, r *http.Request) error {
	kinds := r.URL.Query()["kind"]
	if len(kinds) > wire.MaxDigests {
		return invalid("kind is given %d times; at most %d are allowed", len(kinds), wire.MaxDigests)
	}
	setup, info := a.Setup(), wire.DigestsInfo{Digests: map[string]wire.Digest{}}
	for _, kind := range kinds {
		if err := r.Context().Err(); err != nil {
			return err
		}
		if digest := a.digest(setup, kind); digest != (wire.Digest{}) {
			info.Digests[kind] = digest
		}
	}
	return answer(w, http.StatusOK, info)
}

func (a *Agent) getRestart(w http.ResponseWriter, r *http.Request) error {
	if a.cfg.Predict == nil {
		return wire.ErrNotFound
	}
	if a.cfg.PredictAfter == nil {
		return answer(w, http.StatusOK, a.cfg.Predict(r.Context()))
	}
	var shown []record.UnpredictedChange
	if list := r.URL.Query().Get("unpredicted"); list != "" && json.Unmarshal([]byte(list), &shown) != nil {
		return invalid("unpredicted must be a JSON list of changes")
	}
	return answer(w, http.StatusOK, a.cfg.PredictAfter(r.Context(), shown, r.URL.Query().Get("in_place") == "true"))
}

func (a *Agent) getSeries(w http.ResponseWriter, r *http.Request) error {
	if a.cfg.CheckSeries == nil {
		return wire.ErrNotFound
	}
	return answer(w, http.StatusOK, a.cfg.CheckSeries(r.Context(), r.URL.Query().Get("from"), r.URL.Query().Get("to")))
}

func (a *Agent) postAccept(w http.ResponseWriter, r *http.Request) error {
	if a.cfg.AcceptMissedWrites == nil {
		return wire.ErrNotFound
	}
	accepted, err := a.cfg.AcceptMissedWrites(r.Context())
	if err != nil {
		return err
	}
	a.facts.invalidate()
	return answer(w, http.StatusOK, map[string]bool{"accepted": accepted})
}

func (a *Agent) getSettings(w http.ResponseWriter, r *http.Request) error {
	if a.cfg.Settings == nil {
		return wire.ErrNotFound
	}
	return answer(w, http.StatusOK, a.cfg.Settings(r.Context()))
}

func (a *Agent) getNode(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	if age, err := time.ParseDuration(r.URL.Query().Get("max_age")); err == nil {
		ctx = wire.WithMaxAge(ctx, age)
	}
	info, err := a.facts.beginCheck(ctx)
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, a.nodeInfo(info))
}

func (a *Agent) getStore(w http.ResponseWriter, r *http.Request) error {
	info, err := a.facts.continueCheck(r.Context())
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, a.storeInfo(info))
}

func (a *Agent) getShards(w http.ResponseWriter, r *http.Request) error {
	info, err := a.facts.continueCheck(r.Context())
	if err != nil {
		return err
	}
	return answer(w, http.StatusOK, wire.ShardsInfo{Shards: shards(info)})
}

// errSlowBody means that reading the request body timed out. The client may retry the request.
var errSlowBody = errors.New("the body of the request did not arrive in time")

// readBody decodes a JSON object. Unknown keys are ignored, because other tools may send them. An empty body is treated as {}.
func readBody(r *http.Request, into any) error {
	raw, err := io.ReadAll(r.Body)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return invalid("the request is larger than %d bytes", large.Limit)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errSlowBody
	case err != nil:
		return invalid("the request cannot be read: %s", err)
	case !utf8.Valid(raw):
		return invalid("the request is not UTF-8")
	case len(raw) == 0:
		return nil
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return invalid("the request is not valid: %s", err)
	}
	if err := jsonkeys.Check(raw); err != nil {
		return invalid("the request is not valid: %s", err)
	}
	return nil
}

func answer(w http.ResponseWriter, status int, body any) error {
	raw, err := json.Marshal(body)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(raw)))
	w.WriteHeader(status)
	_, _ = w.Write(raw) // an error only means that the client has disconnected
	return nil
}

// answerError answers a request that failed with err.
func (a *Agent) answerError(w http.ResponseWriter, err error) {
	var fenced *wire.Fenced
	var bad *invalidError
	status := http.StatusInternalServerError
	switch {
	case errors.Is(err, wire.ErrNotFound):
		w.WriteHeader(http.StatusNotFound)
		return
	case errors.As(err, &fenced):
		_ = answer(w, http.StatusPreconditionFailed, fenced)
		return
	case errors.As(err, &bad):
		status = http.StatusBadRequest
	case errors.Is(err, wire.ErrExists):
		status = http.StatusConflict
	case errors.Is(err, errNotReady), errors.Is(err, errQueueFull), errors.Is(err, errSlowBody), errors.Is(err, errManyReaders),
		errors.Is(err, context.Canceled):
		status = http.StatusServiceUnavailable
		w.Header().Set("Retry-After", "1")
	default:
		a.log.Error("request could not be answered", "error", err)
	}
	_ = answer(w, status, wire.Rejection{Error: err.Error()})
}
