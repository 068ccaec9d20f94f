package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/output"
)

// maxOutputReaders limits the number of concurrent requests for output.
const maxOutputReaders = 64

var errManyReaders = errors.New("the agent has reached its limit of output readers")

func (a *Agent) getOutput(w http.ResponseWriter, r *http.Request) error {
	id, err := canonicalID(r.PathValue("id"))
	if err != nil {
		return wire.ErrNotFound
	}
	request, err := readOutputRequest(r.URL.Query())
	if err != nil {
		return err
	}
	action, ended, err := a.lookup(id)
	if err != nil {
		return err
	}
	if a.hasLostOutput(action) {
		return answer(w, http.StatusGone, wire.Rejection{Error: wire.ErrOutputGone.Error()})
	}
	defer a.outputReaders.Add(-1)
	if a.outputReaders.Add(1) > maxOutputReaders {
		return errManyReaders
	}
	w.Header().Set("Content-Type", wire.MediaTypeOutput)
	w.Header().Set("X-Accel-Buffering", "no")
	a.sendOutput(r.Context(), w, id, request, ended)
	return nil
}

func readOutputRequest(query url.Values) (request wire.OutputRequest, err error) {
	for name, into := range map[string]*int64{"offset": &request.Offset, "tail": &request.Tail} {
		if given := query.Get(name); given != "" {
			if *into, err = strconv.ParseInt(given, 10, 64); err != nil || *into < 0 {
				return request, invalid("%s: %q is not a number of bytes", name, given)
			}
		}
	}
	if given := query.Get("follow"); given != "" {
		if request.Follow, err = strconv.ParseBool(given); err != nil {
			return request, invalid("follow: %q is neither true nor false", given)
		}
	}
	return request, nil
}

// hasLostOutput reports whether an action's output is unavailable, because it has been removed or the agent stores no output.
func (a *Agent) hasLostOutput(action wire.Action) bool {
	if !startsProcesses(action.Kind) {
		return false
	}
	if a.outputs == nil {
		return true
	}
	kept, _ := a.outputs.Find(action.ID)
	return kept == nil && (action.State.ExitCode != nil || errorOf(action.State).Code == wire.CodeLost)
}

// sendOutput streams an action's output until the output ends, the client disconnects or the agent closes. The channel "ended" is
// closed when the action ends, and is nil if the action has already ended.
func (a *Agent) sendOutput(ctx context.Context, w http.ResponseWriter, id string, request wire.OutputRequest, ended <-chan struct{}) {
	encoder, control := json.NewEncoder(w), http.NewResponseController(w)
	encoder.SetEscapeHTML(false)
	beat := time.NewTicker(wire.OutputBeat)
	defer beat.Stop()
	var reader *output.Reader
	for {
		place := wire.OutputLine{Offset: request.Offset, Ended: ended == nil, Last: ended == nil || !request.Follow}
		var changed <-chan struct{}
		if a.outputs != nil {
			var kept *output.Output
			kept, changed = a.outputs.Find(id)
			if kept != nil && reader == nil {
				reader = a.outputs.NewReader(kept, request)
			}
		}
		if reader != nil {
			for line := range reader.Lines() {
				if encoder.Encode(line) != nil {
					return
				}
			}
			place.Offset = reader.Offset()
		}
		if encoder.Encode(place) != nil || control.Flush() != nil || place.Last {
			return
		}
		select {
		case <-changed:
		case <-beat.C:
		case <-ended:
			ended = nil
		case <-ctx.Done():
			return
		case <-a.closing:
			return
		}
	}
}
