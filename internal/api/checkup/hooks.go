package checkup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// lateAfter is how long a message may wait for a hook without a finding.
	lateAfter = time.Minute
	// givenUpCounts is how long the events of a run that have been given up make a finding. The receiver may never take them.
	givenUpCounts = 7 * 24 * time.Hour
	// maxDeliveries limits how many runs with pending events are read.
	maxDeliveries = 1000
)

// judgeHookSettings adds a case for each hook that the replicas do not have alike. Any of them may become the leader.
func (x *exam) judgeHookSettings(answers []answer) {
	answers = slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return a.Hooks == nil })
	for _, name := range hookNames(answers) {
		var lacking []string
		bySettings, byReceiver := map[string][]string{}, map[string][]string{}
		for _, a := range answers {
			if at := slices.IndexFunc(a.Hooks, func(h record.HookState) bool { return h.Name == name }); at < 0 {
				lacking = append(lacking, a.Name)
			} else {
				h := a.Hooks[at]
				bySettings[h.Settings], byReceiver[h.Receiver] = append(bySettings[h.Settings], a.Name), append(byReceiver[h.Receiver], a.Name)
			}
		}
		switch add := func(detail string) {
			x.Findings.Add(record.FindingHooksDiffer, record.Case{Name: name, Detail: detail})
		}; {
		case lacking != nil:
			add("it is missing on " + text.List(lacking))
		case len(bySettings) > 1:
			add("it has other settings on " + odd(bySettings))
		case len(byReceiver) > 1:
			add("it has another URL or key on " + odd(byReceiver))
		}
	}
}

// odd names the smallest group of replicas, and the others.
func odd(groups map[string][]string) string {
	sorted := slices.SortedFunc(maps.Values(groups), func(a, b []string) int { return cmp.Or(len(a)-len(b), slices.Compare(a, b)) })
	return text.List(sorted[0]) + " than on " + text.List(slices.Concat(sorted[1:]...))
}

func hookNames(answers []answer) (names []string) {
	for _, a := range answers {
		for _, h := range a.Hooks {
			names = append(names, h.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// judgeDeliveries adds a case for each hook that fails. The store knows what a new leader has not tried yet.
func (x *exam) judgeDeliveries(ctx context.Context, answers []answer, storeAnswers bool) (err error) {
	names := hookNames(answers)
	var waiting []record.Delivery
	if storeAnswers && len(names) > 0 {
		waiting, err = x.readDeliveries(ctx)
	}
	for _, name := range names {
		why, late := "", 0
		for _, d := range waiting {
			if u := d.Undelivered; d.Hook != name {
				continue
			} else if u != nil && x.TS.Sub(u.GiveUpTS) < givenUpCounts {
				why, late = u.Reason, late+1
			} else if d.Pending() && x.TS.Sub(d.SinceTS) >= lateAfter && (d.Reason != "" || d.Playbook != "" && d.RunID == "") {
				why, late = cmp.Or(d.Reason, why), late+1
			}
		}
		for _, a := range answers {
			for _, h := range a.Hooks {
				if h.Name == name && h.Failure != "" && x.with.Rights.SeesAll(ctx) { // the answer may quote a message
					why = "on " + a.Name + ", " + h.Failure
				}
			}
		}
		if late > 0 {
			why = fmt.Sprintf("%s; undelivered: %d", cmp.Or(why, "it has not taken a message"), late)
		}
		if why != "" {
			x.Findings.Add(record.FindingHookFails, record.Case{Name: name, Detail: why})
		}
	}
	return err
}

func (x *exam) readDeliveries(ctx context.Context) ([]record.Delivery, error) {
	sees := x.with.Rights.Sees(ctx)
	ofRuns, _, err := x.with.Store.Deliveries(ctx, "", store.Page{Limit: maxDeliveries})
	if err != nil {
		return nil, err
	}
	others, err := view.Unheard(ctx, x.with.Store, sees)
	return append(slices.DeleteFunc(ofRuns, func(d record.Delivery) bool { return !sees(d.Cluster, d.Playbook) }), others...), err
}
