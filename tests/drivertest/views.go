package drivertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has the judge of the promise that all views agree. It knows no rule of the findings: its caller says what a fault must show.

// problems are the codes of the errors and warnings that a view shows.
type problems map[record.FindingCode]bool

func problemsIn(findings []record.ClusterFinding) problems {
	found := problems{}
	for _, f := range findings {
		if f.Severity != record.SeverityNote {
			found[f.Code] = true
		}
	}
	return found
}

// codesPrinted returns the first group of each match.
func codesPrinted(pattern, printed string) (codes []record.FindingCode) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(printed, -1) {
		codes = append(codes, record.FindingCode(match[1]))
	}
	return codes
}

// JudgeRepair waits until no view shows a problem. A test may leave members without an agent on purpose.
func (f *Fleet) JudgeRepair() {
	f.T.Helper()
	f.awaitViews(func(c *record.Condition) bool {
		shown := problemsIn(c.Findings)
		return len(shown) == 0 || len(shown) == 1 && shown[record.FindingMemberWithoutAgent]
	}, "all views are silent")
}

// judgeControl demands that no view shows a problem, and that the history has never recorded one.
func (f *Fleet) judgeControl() {
	f.T.Helper()
	f.JudgeRepair()
	for _, e := range f.history() {
		if e.Kind == record.HistoryFinding || e.Kind == record.HistoryWritesDown {
			f.T.Errorf("want no false alarm; the history has: %s", e.Explanation)
		}
	}
}

func (f *Fleet) changeLeader() {
	leader := f.AwaitLeader()
	f.Must(leader.Terminate(time.Minute))
	f.Must(leader.Start(f.T.Context()))
	f.AwaitLeader()
}

// awaitViews asks again until the views agree, because the cluster can change between two questions.
func (f *Fleet) awaitViews(accept func(*record.Condition) bool, what string) {
	f.T.Helper()
	f.Timeout.For(f.T, what, func() error {
		condition, err := f.Client.Condition(f.T.Context(), ClusterID)
		if err != nil || !accept(&condition) {
			return errors.Join(err, errors.New(describe(&condition)))
		}
		shown := problemsIn(condition.Findings)
		if err := errors.Join(f.compareFindingLines(&condition), f.compareScreens(&condition, shown), f.compareHistory(shown)); err != nil {
			return err
		}
		if len(shown) > 0 {
			f.T.Logf("$ replictl doctor -c %s -o wide\n%s", ClusterID, f.Try("", nil, "doctor", "-c", ClusterID, "-o", "wide").Stdout)
		}
		return nil
	})
}

// compareFindingLines demands that a wide output has all errors and warnings, and a plain one exactly those that no other explains.
// Folding changes no exit code.
func (f *Fleet) compareFindingLines(condition *record.Condition) (err error) {
	const findingLine = `(?:error|warning): .*\((\w+)(?:, for [^)]*)?\)\n`
	all := condition.Problems()
	for _, command := range []string{"doctor", "doctor -c " + ClusterID, "cluster get " + ClusterID} {
		for view, want := range map[string][]record.ClusterFinding{command: record.Fold(all), command + " -o wide": all} {
			printed := f.Try("", nil, strings.Fields(view)...)
			if !slices.EqualFunc(want, codesPrinted(findingLine, printed.Stdout), func(w record.ClusterFinding, got record.FindingCode) bool { return w.Code == got }) {
				err = errors.Join(err, fmt.Errorf("want other findings in %s; got\n%s%s", view, printed.Stdout, describe(condition)))
			}
			if exit := min(len(all), 1); strings.HasPrefix(view, "doctor") && printed.Exit != exit {
				err = errors.Join(err, fmt.Errorf("want %s to exit with %d; got %d:\n%s", view, exit, printed.Exit, printed.Stdout))
			}
		}
	}
	return err
}

// compareScreens demands all codes in JSON and in the metrics, and the worst finding in the lists.
func (f *Fleet) compareScreens(condition *record.Condition, want problems) (err error) {
	views := map[string]problems{"the metrics": {}, "the nodes": {}}
	metrics, unexplained := string(f.ask(http.MethodGet, "/metrics")), problems{}
	for _, code := range codesPrinted(`replicante_cluster_findings{.*code="(\w+)",severity="(?:error|warning)"`, metrics) {
		views["the metrics"][code] = true
	}
	for _, code := range codesPrinted(`replicante_cluster_unexplained_findings{.*code="(\w+)",rank="\w+",severity="(?:error|warning)"`, metrics) {
		unexplained[code] = true
	}
	if folded := problemsIn(record.Fold(condition.Findings)); !maps.Equal(unexplained, folded) {
		err = fmt.Errorf("want %v in the metric that the alerts read; got %v", folded, unexplained)
	}
	for _, n := range f.Nodes() {
		maps.Copy(views["the nodes"], problemsIn(n.Findings))
		if n.Status != record.StatusHealthy && len(problemsIn(n.Findings)) == 0 && !slices.Contains(condition.Excused, n.NodeID) {
			err = errors.Join(err, fmt.Errorf("node %s is %s, and the condition does not say so", n.NodeID, n.Status))
		}
	}
	var picture struct{ Condition record.Condition }
	err = errors.Join(err, json.Unmarshal(f.ask(http.MethodPost, "/api/v1/clusters/"+ClusterID+"/picture"), &picture))
	views["the page's picture"] = problemsIn(picture.Condition.Findings)
	if !f.hurried {
		if plan, refused := f.Client.Plan(f.T.Context(), record.RunRequest{Playbook: Quick, Cluster: ClusterID}); refused == nil {
			views["the plan"] = problemsIn(plan.Condition.Findings)
		}
	}
	for name, got := range views {
		if !maps.Equal(got, want) {
			err = errors.Join(err, fmt.Errorf("want %v in %s; got %v", want, name, got))
		}
	}
	for list, quiet := range map[string]string{"cluster": `no findings|\d notes?`, "node": `FINDINGS\n(.* -\n)+$`} {
		worst := quiet
		if len(want) > 0 {
			worst = regexp.QuoteMeta(condition.Findings[0].Summary)
		}
		if printed := f.Try("", nil, list, "list").Stdout; !regexp.MustCompile(worst).MatchString(printed) {
			err = errors.Join(err, fmt.Errorf("want %s in %s list; got\n%s", worst, list, printed))
		}
	}
	return err
}

// compareHistory demands that each outage has one beginning and one end, and that a bad start is listed.
func (f *Fleet) compareHistory(want problems) error {
	open, badStart := map[string]int{}, false
	for _, e := range f.history() {
		open[e.Shard] += map[record.HistoryKind]int{record.HistoryWritesDown: e.Times, record.HistoryWritesUp: -e.Times}[e.Kind]
		badStart = badStart || e.Kind == record.HistoryFinding && e.To == string(record.FindingBadStart)
	}
	counts := append(slices.Collect(maps.Values(open)), 0)
	if slices.Min(counts) < 0 || slices.Max(counts) > 1 || (slices.Max(counts) == 1) != want[record.FindingWritesDown] || want[record.FindingBadStart] && !badStart {
		return fmt.Errorf("want %v in the history; got\n%s", want, f.Try("", nil, "cluster", "history").Stdout)
	}
	return nil
}

func (f *Fleet) history() []record.HistoryEntry {
	entries, err := f.Client.ClusterHistory(f.T.Context(), ClusterID, time.Time{}, time.Time{}, 0)
	f.Must(err)
	return entries
}

// ask sends a request for which the API's client has no method.
func (f *Fleet) ask(method, path string) []byte {
	leader := f.AwaitLeader()
	request, err := http.NewRequestWithContext(f.T.Context(), method, leader.URL+path, strings.NewReader("{}"))
	f.Must(err)
	request.Header.Set("Content-Type", "application/json")
	answer, err := leader.Client.Do(request)
	f.Must(err)
	defer func() { _ = answer.Body.Close() }()
	body, err := io.ReadAll(answer.Body)
	f.Must(err)
	return body
}
