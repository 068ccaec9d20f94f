package recap

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// The size limits of a report.
const (
	maxListed   = 100 // the most nodes or clusters that a report lists
	maxOutputs  = 10  // the most failed nodes whose output a report shows
	outputLines = 15  // the most lines that a report shows of stdout, and of stderr
	firstEvents = 100
	lastEvents  = 200
)

// report holds the state for writing one report.
type report struct {
	*Reader
	markdown
	run     record.Run // with its messages filled in
	outputs int
}

// Report returns the report of a run in Markdown. The report does not contain the current time, so it changes only if the run does.
// It links to the run on the web page at the base URL server, unless that is empty.
func (r *Reader) Report(ctx context.Context, run record.Run, server string) (string, error) {
	p := &report{Reader: r, run: text.ForRun(run)}
	var lanes []TimelineLane
	var commands []record.Event
	var nodeCount, commandCount int
	err := r.withDigest(ctx, &run, func(d *digest) {
		lanes, nodeCount = d.lanes(LaneQuery{Limit: maxListed}, d.last)
		commands, commandCount = slices.Clone(d.commands), d.commandCount
	})
	if err != nil {
		return "", err
	}
	p.facts(server)
	p.stages()
	if run.Campaign != nil {
		err = p.clusters(ctx)
	} else {
		err = p.nodes(ctx, lanes, nodeCount)
	}
	if err != nil {
		return "", err
	}
	p.commands(ctx, commands, commandCount)
	if err := p.events(ctx); err != nil {
		return "", err
	}
	return p.String(), nil
}

// words formats a state in lower case, such as "rolling back" for ROLLING_BACK.
func words[S ~string](state S) string {
	return strings.ReplaceAll(strings.ToLower(string(state)), "_", " ")
}

// moment formats a time, or returns "" for nil. The function between() treats nil in the same way.
func moment(t *time.Time) string {
	if t == nil {
		return ""
	}
	return text.Time(*t)
}

func between(from, to *time.Time) string {
	if from == nil || to == nil {
		return ""
	}
	return lasting(to.Sub(*from))
}

// lasting formats a duration with its two largest units.
func lasting(d time.Duration) string {
	switch s := int64(d.Round(time.Second).Seconds()); {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case s < 60:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return fmt.Sprintf("%d min %d s", s/60, s%60)
	case s < 86400:
		return fmt.Sprintf("%d h %d min", s/3600, s/60%60)
	default:
		return fmt.Sprintf("%d d %d h", s/86400, s/3600%24)
	}
}

func counted(counts map[record.NodeState]int) string {
	var parts []string
	for _, state := range record.NodeStates {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprint(counts[state], " ", words(state)))
		}
	}
	return strings.Join(parts, ", ")
}

func (p *report) unit() string {
	if p.run.Campaign != nil {
		return "Clusters"
	}
	return "Nodes"
}

func (p *report) facts(server string) {
	run := &p.run
	state, place := words(cmp.Or(string(run.Activity), string(run.State))), text.Place(run.Cluster)
	p.heading(1, run.Playbook.Name+" on "+place+": "+state)
	var rows [][]string
	add := func(name, value string) {
		if value != "" {
			rows = append(rows, []string{name, value})
		}
	}
	for _, outage := range text.Outages(run.Writes) {
		add("Writes down", outage)
	}
	add("Result", state)
	add("Cause", messageOf(run.Error))
	if run.Waiting != nil {
		add("Waits", cmp.Or(run.Waiting.Brief, run.Waiting.Message))
	}
	add(p.unit(), counted(run.Counts))
	if c := run.Conclusion; c != nil {
		add("At the end", c.Message)
		add("Not checked", strings.Join(c.Notes, " "))
	}
	if run.Writes != nil && run.Campaign == nil {
		add("Writes", text.WriteStates(run.Writes))
		add("Longest pause of writes", text.LongestPause(run.Writes))
	}
	add("Playbook", strings.TrimSuffix(fmt.Sprintf("%s, revision %d, version %s", run.Playbook.Name, run.Playbook.Revision, run.Playbook.Version), ", version "))
	add("Cluster", place)
	if run.Campaign != nil {
		for _, label := range slices.Sorted(maps.Keys(run.Campaign.Selector)) {
			add("With label", label+"="+run.Campaign.Selector[label])
		}
		for _, name := range slices.Sorted(maps.Keys(run.Campaign.Revisions)) {
			add("Starts", fmt.Sprint(name, ", revision ", run.Campaign.Revisions[name]))
		}
	}
	if run.Parent != nil {
		add("Campaign", run.Parent.Campaign+", stage "+run.Parent.Stage+", run "+run.Parent.RunID)
	}
	add("Requested by", run.RequestedBy)
	add("Reason", run.Reason)
	for _, name := range slices.Sorted(maps.Keys(run.Params)) { // params are never secret; the arguments of actions are not reported
		value, isText := run.Params[name].(string)
		if !isText || value == "" {
			encoded, _ := json.Marshal(run.Params[name]) // a Document holds JSON values only
			value = string(encoded)
		}
		add("Param "+name, value)
	}
	add("Only where", run.Where)
	add("Only on", text.List(run.Nodes))
	add("Overrides", strings.ReplaceAll(strings.Join(record.OverrideObjects(run.Override, run.OverrideLimit, run.OverrideFreeze), ", "), "override/", ""))
	for i := range run.Warnings {
		add("Warning", run.Warnings[i].Message)
	}
	add("Requested", moment(&run.CreatedTS))
	add("Started", moment(run.StartTS))
	add("Ended", moment(run.EndTS))
	add("Took", between(run.StartTS, run.EndTS))
	p.table([]string{"Run", run.ID}, rows)
	if server != "" {
		p.paragraph("On the web page: <" + server + "/runs/" + run.ID + ">")
	}
}

func (p *report) stages() {
	var rows [][]string
	for i := range p.run.Stages {
		st := &p.run.Stages[i]
		counts := st.Counts
		if st.Progress != nil {
			counts = st.Progress.Counts
		}
		rows = append(rows, []string{stageName(st), words(st.State), counted(counts), moment(st.StartTS), between(st.StartTS, st.EndTS), messageOf(st.Error)})
	}
	p.heading(2, "Stages")
	p.table([]string{"Stage", "State", p.unit(), "Started", "Took", "Cause"}, rows)
}

// leftOut writes a note that n items were omitted, with the command that lists them. It writes nothing if n is 0.
func (p *report) leftOut(n int, what, command string) {
	if n > 0 {
		p.paragraph(fmt.Sprintf("Left out: %s. `replictl run %s %s` has the rest.", text.Plural(n, what), command, p.run.ID))
	}
}

func (p *report) nodes(ctx context.Context, lanes []TimelineLane, total int) error {
	var rows [][]string
	var nodes []record.RunNode
	for _, lane := range lanes {
		n, err := p.Store.RunNode(ctx, p.run.ID, lane.Node)
		if errors.Is(err, store.ErrNotFound) { // the node appears in an event, but has no record
			continue
		}
		if err != nil {
			return fmt.Errorf("read node %s of run %s: %w", lane.Node, p.run.ID, err)
		}
		n, took := text.AudienceOf(p.run.Playbook.Name).ForNode(n), ""
		if lane.TookMS > 0 && n.State != record.NodeRunning {
			took = lasting(time.Duration(lane.TookMS) * time.Millisecond)
		}
		rows, nodes = append(rows, []string{n.Node, words(n.State), took, endReason(&n)}), append(nodes, n)
	}
	p.heading(2, "Nodes")
	p.table([]string{"Node", "State", "Took", "Why"}, rows)
	p.leftOut(total-len(rows), "node", "nodes")
	for i := range nodes {
		p.failure("", &nodes[i])
	}
	p.leftOut(failedIn(&p.run)-p.outputs, "output", "logs")
	scope := ""
	if total > len(rows) {
		scope = " of the listed nodes"
	}
	p.handOvers(nodes, scope)
	p.settings(record.ChangedSettings(nodes), scope)
	return nil
}

func (p *report) handOvers(nodes []record.RunNode, scope string) {
	var rows [][]string
	for i := range nodes {
		for _, a := range nodes[i].Actions {
			if result := text.HandedOver(&a); result != "" {
				rows = append(rows, []string{moment(a.FinishTS), nodes[i].Node, result})
			}
		}
	}
	if len(rows) > 0 {
		slices.SortFunc(rows, slices.Compare)
		p.heading(2, "Hand-overs"+scope)
		p.table([]string{"When", "Node", "Result"}, rows)
	}
}

func (p *report) settings(changed *record.Forecast, scope string) {
	var rows [][]string
	for _, c := range changed.Changes {
		before, after := text.SettingValues(c.SettingChange)
		rows = append(rows, []string{c.Name, text.SomeNodes(c.SomeNodes, 0), before, after})
	}
	if len(rows) > 0 {
		p.heading(2, "Changed settings"+scope)
		p.table([]string{"Setting", "Nodes", "Before", "After"}, rows)
		p.leftOut(changed.MoreChanges, "change", "nodes -o json")
	}
}

func failedIn(run *record.Run) int {
	return run.Counts[record.NodeFailed] + run.Counts[record.NodeUnknown] + run.Counts[record.NodeRollbackFailed]
}

func (p *report) clusters(ctx context.Context) error {
	clusters, total, err := p.Clusters(ctx, &p.run, ClusterQuery{Limit: maxListed})
	if err != nil {
		return err
	}
	var rows [][]string
	for _, c := range clusters {
		rows = append(rows, []string{c.Cluster, words(c.Activity), c.Stage, between(c.StartTS, c.EndTS), c.Message})
	}
	p.heading(2, "Clusters")
	p.table([]string{"Cluster", "State", "Stage", "Took", "Why"}, rows)
	p.leftOut(total-len(rows), "cluster", "nodes")
	for _, c := range clusters {
		if c.Run == nil || failedIn(c.Run) == 0 || p.outputs == maxOutputs {
			continue
		}
		nodes, _, err := p.Store.RunNodes(ctx, c.Run.ID, slices.DeleteFunc(slices.Clone(record.NodeStates), func(s record.NodeState) bool { return !s.Failed() }), store.Page{Limit: 1})
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return fmt.Errorf("read the nodes of run %s: %w", c.Run.ID, err)
		}
		for _, n := range nodes {
			p.failure(c.Cluster+"/", new(text.ForNode(n)))
		}
	}
	if p.outputs > 0 {
		p.paragraph(fmt.Sprintf("This is the first failed node of at most %d clusters. The report of each cluster's run has the others.", maxOutputs))
	}
	return nil
}

// failure writes the error and the last output of a failed node. The messages of n must be filled in.
func (p *report) failure(prefix string, n *record.RunNode) {
	if !n.State.Failed() || p.outputs == maxOutputs {
		return
	}
	p.outputs++
	p.heading(3, prefix+n.Node+": "+words(n.State))
	p.paragraph("Error: " + inline(endReason(n)))
	var last *record.Action // the last unsuccessful action, or the last action if all succeeded
	for i := range n.Actions {
		if last == nil || last.State == record.ActionDone || last.Postponed() || n.Actions[i].State != record.ActionDone {
			last = &n.Actions[i]
		}
	}
	if last == nil {
		return
	}
	about := fmt.Sprintf("Step %s/%s, attempt %d, started %s: %s", last.Stage, last.Step, last.Attempt, text.Time(last.StartTS), words(text.ActionState(last.State, last.Error)))
	if last.ExitCode != nil {
		about += fmt.Sprint(", exit code ", *last.ExitCode)
	}
	p.paragraph(inline(about) + ".")
	for _, stream := range [][2]string{{"stdout", last.StdoutTail}, {"stderr", last.StderrTail}} {
		if lines := lastLines(stream[1], outputLines); len(lines) > 0 {
			p.paragraph("Last lines of " + stream[0] + ":")
			p.block(lines)
		}
	}
}

func (p *report) commands(ctx context.Context, commands []record.Event, total int) {
	var rows [][]string
	for _, e := range commands {
		rows = append(rows, []string{text.Time(e.TS), e.Actor, p.commandText(ctx, &p.run, e)})
	}
	if len(rows) > 0 {
		p.heading(2, "Commands and overrides")
		p.table([]string{"When", "Who", "What, and why"}, rows)
		p.leftOut(total-len(rows), "earlier command", "events")
	}
}

func (p *report) events(ctx context.Context) error {
	p.heading(2, "Events (UTC)")
	if p.run.Seq <= firstEvents+lastEvents {
		return p.eventBlock(ctx, 0, int(p.run.Seq))
	}
	if err := p.eventBlock(ctx, 0, firstEvents); err != nil {
		return err
	}
	p.leftOut(int(p.run.Seq)-firstEvents-lastEvents, "event", "events")
	return p.eventBlock(ctx, p.run.Seq-lastEvents, lastEvents)
}

func (p *report) eventBlock(ctx context.Context, after int64, count int) error {
	events, err := p.Store.Events(ctx, p.run.ID, after, max(1, count))
	if err != nil {
		return fmt.Errorf("read the events of run %s: %w", p.run.ID, err)
	}
	lines := make([]string, len(events))
	for i, e := range events {
		lines[i] = e.TS.UTC().Format(time.DateTime) + "  " + p.shownEvent(ctx, &p.run, e).Text
		if e.Actor != "" {
			lines[i] += " (by " + e.Actor + ")"
		}
	}
	p.block(lines)
	return nil
}
