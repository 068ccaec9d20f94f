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
	// silencer is who makes silences, and silencedRun how their comments begin: by both, a new leader finds those of the earlier ones.
	silencer    = "Replicante Playbooks"
	silencedRun = "run "
	// maxSilences bounds what is read of the list of silences, which has ended ones too.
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

// silences the same alerts as another silence.
func (s *silence) silencesAs(other *silence) bool {
	sorted := func(matchers []silenceMatcher) []silenceMatcher {
		return slices.SortedFunc(slices.Values(matchers), func(a, b silenceMatcher) int { return strings.Compare(a.Name, b.Name) })
	}
	return slices.Equal(sorted(s.Matchers), sorted(other.Matchers))
}

// run is the run that the silence was made for; "" if it is not one of ours.
func (s *silence) run() string {
	about, ours := strings.CutPrefix(s.Comment, silencedRun)
	if !ours || s.CreatedBy != silencer {
		return ""
	}
	run, _, _ := strings.Cut(about, " ")
	return run
}

// putSilence makes a silence, or changes the one whose id it has, and returns its id, which may be another one then.
func (h *hook) putSilence(ctx context.Context, s *silence) (string, *sendError) {
	answer, failed := h.exchange(ctx, func(to *receiver) (message, error) {
		m, err := post(to, "application/json", s)
		m.url = to.url.JoinPath("api/v2/silences")
		return m, err
	})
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

// listSilences returns the silences that were made here and have not ended, by run. An Alertmanager that can be told of silences but does not list
// them, such as one behind a proxy, has none: what was made before ends by itself.
func (h *hook) listSilences(ctx context.Context) (map[string][]silence, *sendError) {
	found := map[string][]silence{}
	response, _, failed := h.call(ctx, func(to *receiver) (message, error) {
		return message{method: http.MethodGet, url: to.url.JoinPath("api/v2/silences"), header: http.Header{}}, nil
	})
	if failed != nil && failed.status/100 == 4 && failed.wait == 0 {
		h.log.Warn("Alertmanager does not list its silences: those of an earlier leader end by themselves, within "+silenceFor.String(), "reason", failed.text)
		return found, nil
	}
	if failed != nil {
		return nil, failed
	}
	defer func() { _ = response.Body.Close() }()
	all := json.NewDecoder(io.LimitReader(response.Body, maxSilences))
	_, err := all.Token() // the list begins
	for err == nil && all.More() {
		var s silence
		if err = all.Decode(&s); err == nil && s.run() != "" && s.EndsAt.After(h.theirNow()) {
			found[s.run()] = append(found[s.run()], s)
		}
	}
	if err != nil && ctx.Err() == nil {
		h.log.Warn("cannot read all silences of Alertmanager: those of an earlier leader may last until they end by themselves", "error", err)
	}
	return found, nil
}

// noteClock notes how far the clock of the receiver is ahead of this one, to the second, if it says so.
func (h *hook) noteClock(header http.Header) {
	if at, err := http.ParseTime(header.Get("Date")); err == nil {
		h.ahead.Store(int64(at.Sub(time.Now().Truncate(time.Second))))
	}
}

// theirNow is what the clock of the receiver shows.
func (h *hook) theirNow() time.Time { return time.Now().Add(time.Duration(h.ahead.Load())).UTC() }
