package controller_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// foresee returns the agenda's scheduled starts for the next hours, formatted as "01:00 name: outcome until 02:00 clusters".
func (h *campaigns) foresee(hours time.Duration, clusters int) (lines []string) {
	ctx := h.t.Context()
	w := &agenda.World{Now: record.Now(), SeesFreeze: func(*record.Freeze) bool { return true }}
	w.Schedules, _, _ = store.Schedules(ctx, h.store, store.Page{})
	freezes, _, _ := store.Freezes(ctx, h.store, store.Page{})
	for _, freeze := range freezes {
		w.Freezes = append(w.Freezes, choose.NewFreeze(freeze))
	}
	for i := range clusters {
		document, _ := store.ClusterDocument(ctx, h.store, fmt.Sprint("k", i+1))
		document.Name = fmt.Sprint("k", i+1)
		w.Clusters = append(w.Clusters, agenda.Cluster{Cluster: document, HasNodes: true})
	}
	w.Playbook = func(name string, revision int64) *playbook.Spec {
		stored, _ := h.store.Playbook(ctx, name, revision)
		spec, _ := playbook.Load(stored.Spec)
		return spec
	}
	for _, line := range agenda.Foresee(ctx, w, w.Now.Add(hours*time.Hour), time.UTC).Days[0].Lines {
		if line.Kind != agenda.KindStart {
			continue
		}
		var messages []string
		for _, c := range line.Collisions {
			messages = append(messages, ": "+strings.NewReplacer("2000-01-01T", "", ":00Z", "").Replace(c.Message))
		}
		lines = append(lines, line.TS.Format("15:04 ")+line.Name+strings.Join(messages, ""))
	}
	return lines
}

// worked returns the minute in which each run opened its first batch, as "01:00 k1 playbook".
func (h *campaigns) worked() (lines []string) {
	for _, run := range h.runs() {
		events, err := h.store.Events(h.t.Context(), run.ID, 0, 100)
		if err != nil {
			h.t.Fatal(err)
		}
		if at := slices.IndexFunc(events, func(e record.Event) bool { return e.Type == record.EventBatchStarted }); at >= 0 && run.Campaign == nil {
			lines = append(lines, events[at].TS.UTC().Format("15:04 ")+run.Cluster+" "+run.Playbook.Name)
		}
	}
	slices.Sort(lines)
	return lines
}

// The test computes an agenda, lets those hours pass, and compares the result. Each run takes two minutes.
func TestTheAgendaForeseesWhatTheSchedulerDoes(t *testing.T) {
	const (
		window = "Cluster|k1|windows: [{cron: '0 3 * * *', for: 1h}, {cron: '0 5 * * *', for: 1h}]"
		freeze = "Freeze|f|clusters: [k1], from: 2000-01-01T00:30:00Z, to: 2000-01-01T01:30:00Z"
	)
	for name, c := range map[string]struct{ documents, foreseen, worked []string }{
		"a freeze skips a start": {
			[]string{freeze, "Schedule|a|playbook: test, cluster: k1, cron: '0 1,2 * * *'"},
			[]string{"01:00 a: no run starts: freeze f is in effect until 01:30", "02:00 a"}, []string{"02:00 k1 test"}},
		"a window holds only what takes nodes out, and the next start is skipped meanwhile": {
			[]string{window, "Schedule|a|playbook: restart, cluster: k1, cron: '0 1,2 * * *'", "Schedule|b|playbook: test, cluster: k1, cron: '0 1 * * *'"},
			[]string{"01:00 a: the run waits until 03:00: the window of the cluster is closed", "01:00 b", "02:00 a: no run starts: its previous run is still waiting, until 03:00"},
			[]string{"01:00 k1 test", "03:00 k1 restart"}},
		"a freeze that recurs covers the next window": {
			[]string{window, "Freeze|f|clusters: [k1], windows: [{cron: '0 3 * * *', for: 90m}]", "Schedule|a|playbook: restart, cluster: k1, at: 2000-01-01T01:00:00Z"},
			[]string{"01:00 a: the run waits until 05:00: the window of the cluster is closed, and then freeze f is in effect"}, []string{"05:00 k1 restart"}},
		"a waiting run keeps its own playbook out": {
			[]string{window, "Schedule|a|playbook: restart, cluster: k1, cron: '0 1 * * *'", "Schedule|b|playbook: restart, cluster: k1, cron: '10 1 * * *'"},
			[]string{"01:00 a: the run waits until 03:00: the window of the cluster is closed", "01:10 b: no run starts: the run of a is still waiting, until 03:00"},
			[]string{"03:00 k1 restart"}},
		"starts at the same time go by name": {
			[]string{"Schedule|a|playbook: test, cluster: k1, cron: '0 1 * * *'", "Schedule|b|playbook: restart, cluster: k1, cron: '0 1 * * *', if_running: queue",
				"Schedule|c|playbook: test, cluster: k1, cron: '0 1 * * *', start_within: 1m", "Schedule|d|playbook: test, cluster: k1, cron: '0 1 * * *', suspended: true"},
			[]string{"01:00 a: it starts first; b is due at the same time, and has to wait", "01:00 b: the run is queued behind the run of a",
				"01:00 c: the run waits for the run of a, and is skipped unless that ends within 1 min"},
			[]string{"01:00 k1 test", "01:02 k1 restart"}},
		"a schedule of several clusters waits as long as it may be late": {
			[]string{freeze, "Schedule|a|playbook: test, cluster: 'k*', cron: '0 1 * * *', start_within: 1h", "Schedule|b|playbook: restart, cluster: 'k*', cron: '40 0 * * *', start_within: 10m"},
			[]string{"00:40 b: in k1, no run starts: freeze f is in effect until 01:30", "01:00 a: in k1, the run waits until 01:30: freeze f is in effect"},
			[]string{"00:40 k2 restart", "01:00 k2 test", "01:30 k1 test"}},
		"a campaign waits for its own window, and for those of the clusters that it selects": {
			[]string{window, "Campaign|all|windows: [{cron: '0 2 * * *', for: 4h}], stages: [{name: s, targets: \"cluster.id == 'k1'\", run: {playbook: restart}}]",
				"Schedule|a|playbook: all, cluster: '*', cron: '0 1 * * *'"},
			[]string{"01:00 a: the run waits until 03:00: the window of the cluster is closed"}, []string{"03:00 k1 restart"}},
	} {
		t.Run(name, func(t *testing.T) {
			withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
				h.document("Playbook", "restart", "stages: [{name: s, health: {settle: 0s}, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]")
				for _, document := range c.documents {
					parts := strings.Split(document, "|")
					h.document(parts[0], parts[1], parts[2])
				}
				if got := h.foresee(6, 2); !slices.Equal(got, c.foreseen) {
					t.Errorf("want the agenda %q; got %q", c.foreseen, got)
				}
				time.Sleep(6 * time.Hour)
				if got := h.worked(); !slices.Equal(got, c.worked) {
					t.Errorf("want work at %q; got %q", c.worked, got)
				}
			})
		})
	}
}
