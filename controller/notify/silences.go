package notify

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	// silencer is the author of our silences, and silencedRun is the prefix of their comments. A new leader uses both to find the
	// silences of earlier leaders.
	silencer    = "Replicante Playbooks"
	silencedRun = "run "
	// maxSilences limits how many bytes of the silence list are read. The list includes expired silences.
	maxSilences = 64 << 20
)

// silence is a silence of Alertmanager: https://github.com/prometheus/alertmanager/blob/main/api/v2/openapi.yaml.
type silence struct {
	ID        string           `json:"id,omitempty"`
	Matchers  []silenceMatcher `json:"matchers"`
	StartsAt  time.Time        `json:"startsAt"`
	EndsAt    time.Time        `json:"endsAt"`
	CreatedBy string           `json:"createdBy"`
	Comment   string           `json:"comment"`
}

type silenceMatcher struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	IsRegex bool   `json:"isRegex"`
	IsEqual bool   `json:"isEqual"`
}

// sameMatchers reports whether two silences have the same matchers.
func (s *silence) sameMatchers(other *silence) bool {
	sorted := func(matchers []silenceMatcher) []silenceMatcher {
		return slices.SortedFunc(slices.Values(matchers), func(a, b silenceMatcher) int { return strings.Compare(a.Name, b.Name) })
	}
	return slices.Equal(sorted(s.Matchers), sorted(other.Matchers))
}

// run returns the id of the silence's run, or "" if this program did not create the silence.
func (s *silence) run() string {
	about, ours := strings.CutPrefix(s.Comment, silencedRun)
	if !ours || s.CreatedBy != silencer {
		return ""
	}
	run, _, _ := strings.Cut(about, " ")
	return run
}

func postSilence(to *receiver, s *silence) (message, error) {
	m, err := post(to, "application/json", s)
	m.url = to.url.JoinPath("api/v2/silences")
	return m, err
}

// putSilence creates a silence, or updates it if s.ID is set. It returns the id, which an update may change.
func (h *hook) putSilence(ctx context.Context, s *silence) (string, *sendError) {
	answer, failed := h.exchange(ctx, func(to *receiver) (message, error) { return postSilence(to, s) })
	if failed != nil {
		return "", failed
	}
	var made struct {
		ID string `json:"silenceID"`
	}
	if err := json.Unmarshal(answer, &made); err != nil || made.ID == "" {
		return "", &sendError{text: "it does not answer as Alertmanager does: url_file must have its URL, without a path such as /api", answered: true}
	}
	return made.ID, nil
}

// listSilences returns our unexpired silences, by run. If listing is refused, for example by a proxy, the result is empty. Earlier
// silences are then left to expire.
func (h *hook) listSilences(ctx context.Context) (map[string][]silence, *sendError) {
	found := map[string][]silence{}
	response, _, failed := h.call(ctx, func(to *receiver) (message, error) {
		return message{method: http.MethodGet, url: to.url.JoinPath("api/v2/silences"), header: http.Header{}}, nil
	})
	if failed != nil && failed.status/100 == 4 && failed.wait == 0 {
		h.log.Warn("Alertmanager refuses to list its silences; any silences from an earlier leader will expire within "+silenceFor.String(), "reason", failed.text)
		return found, nil
	}
	if failed != nil {
		return nil, failed
	}
	defer func() { _ = response.Body.Close() }()
	all := json.NewDecoder(io.LimitReader(response.Body, maxSilences))
	_, err := all.Token() // skip the opening bracket
	for err == nil && all.More() {
		var s silence
		if err = all.Decode(&s); err == nil && s.run() != "" && s.EndsAt.After(h.receiverNow()) {
			found[s.run()] = append(found[s.run()], s)
		}
	}
	if err != nil && ctx.Err() == nil {
		h.log.Warn("cannot read all silences from Alertmanager; silences from an earlier leader may stay active until they expire", "error", err)
	}
	return found, nil
}

// noteClock records the offset of the receiver's clock from the Date header, in whole seconds.
func (h *hook) noteClock(header http.Header) {
	if at, err := http.ParseTime(header.Get("Date")); err == nil {
		h.ahead.Store(int64(at.Sub(time.Now().Truncate(time.Second))))
	}
}

// receiverNow returns the current time on the receiver's clock.
func (h *hook) receiverNow() time.Time { return time.Now().Add(time.Duration(h.ahead.Load())).UTC() }
