package recap

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// reportDelay is how far apart the agents' reports of one occurrence can be.
	reportDelay = 15 * time.Second
	// recovery is how long the replicas usually need at most to follow a primary again.
	recovery = time.Minute
	// following is how long any change of primary can make a node look unhealthy: the time of two status checks.
	following = 10 * time.Second
)

// History has the facts from which the lines of a cluster's history are made.
type History struct {
	Entries   []record.HistoryEntry  // with their explanations, in any order; an entry may be listed twice
	Runs      map[string]*record.Run // the runs and holds among the entries, by ID
	Condition *record.Condition      // with its explanations
	Now       time.Time
}

// line is a line of the history in the making.
type line struct {
	text.Occurrence
	entries []*record.HistoryEntry
	open    int  // the number of subjects whose problem has not ended
	merged  bool // true if another line tells this one
}

// placed is an entry with its line.
type placed struct {
	*record.HistoryEntry
	in *line
}

// subject is what has a problem from one entry to another. The kind is that of the entry which ends the problem.
type subject struct {
	kind              record.HistoryKind
	code, shard, node string
}

// Lines returns what still lasts, the worst first, and all other lines, the newest first. Only the cluster's condition says which
// problems last, because the beginning of a problem may have expired, and its end may have been missed.
func (h *History) Lines() (lasting, past []record.HistoryLine) {
	slices.SortFunc(h.Entries, func(a, b record.HistoryEntry) int { return byPosition(&a, &b) })
	h.Entries = slices.CompactFunc(h.Entries, func(a, b record.HistoryEntry) bool { return a.ID == b.ID })
	lines, open := h.pair()
	mergePassingRoles(lines)
	mergeServersDown(lines)
	for _, l := range lines {
		if l.First.IsFailover() && !l.First.Repeats() {
			l.mergeFailover(lines)
		}
	}
	for _, l := range lines {
		if !l.merged {
			l.mergeSymptoms(lines)
			l.findFollowers()
		}
	}
	for _, l := range lines {
		if l.Run != nil {
			l.mergeInterruptions(lines)
		}
	}
	for _, f := range h.Condition.Problems() {
		switch shown := h.lastingProblem(&f, open); {
		case f.ExplainedBy != "" && len(lasting) > 0: // it follows the finding that explains it
			cause := &lasting[len(lasting)-1]
			cause.Entries = append(cause.Entries, shown.Entries...)
		case !f.Code.AboutSetup() && f.Code != record.FindingHoldOverdue: // the hold has a line
			lasting = append(lasting, shown)
		}
	}
	for _, l := range lines {
		switch {
		case l.merged:
		case l.Run != nil && l.Run.EndTS == nil:
			lasting = append(lasting, l.done(h.Now))
		default:
			past = append(past, l.done(h.Now))
		}
	}
	slices.SortFunc(past, func(a, b record.HistoryLine) int { return LinePosition(&b).Compare(LinePosition(&a)) })
	return lasting, past
}

// LinePosition returns the position of a line's first entry.
func LinePosition(l *record.HistoryLine) store.Position {
	return store.HistoryPosition(&record.HistoryEntry{ID: l.ID, TS: l.TS})
}

func byPosition(a, b *record.HistoryEntry) int {
	return store.HistoryPosition(a).Compare(store.HistoryPosition(b))
}

// pair gives each run its changes, and each problem its end. It also returns the problems that have no end.
func (h *History) pair() (lines []*line, open map[subject]*line) {
	open, runs := map[subject]*line{}, map[string]*line{}
	early := map[subject]*line{} // ends without a known beginning
	for i := range h.Entries {
		e := &h.Entries[i]
		if run := runs[e.RunID]; run != nil && !isOneOf(e, record.HistoryDown, record.HistorySilent, record.HistoryUp) {
			run.entries, run.Changes = append(run.entries, e), append(run.Changes, e)
			continue
		}
		subjects := subjectsOf(e)
		if e.Repeats() || e.NodeCount > len(e.Nodes) { // such an entry does not say when each problem began or ended
			forgetProblems(open, e, subjects)
			subjects = nil
		}
		others := continueProblems(open, e, subjects)
		if len(subjects) > 0 && len(others) == 0 {
			continue
		}
		l := &line{Occurrence: text.Occurrence{First: e, Run: h.Runs[e.ID]}, entries: []*record.HistoryEntry{e}}
		lines = append(lines, l)
		if l.Run != nil {
			runs[e.ID] = l
		}
		for _, s := range others {
			if e.Kind == s.kind {
				early[s], l.open = l, l.open+1
			} else if isOneOf(e, record.HistoryDown, record.HistorySilent, record.HistoryWritesDown, record.HistoryFinding) {
				open[s], l.open = l, l.open+1
			}
		}
		l.takeEarlyEnds(open, early, others)
	}
	return lines, open
}

// takeEarlyEnds ends the problems that a line has just begun, if their ends are listed earlier. One entry names all nodes that recover
// within some seconds, so a short problem can begin after that entry's first change, and end with its last.
func (l *line) takeEarlyEnds(open, early map[subject]*line, subjects []subject) {
	for _, s := range subjects {
		if end := early[s]; end != nil && open[s] == l && end.First.LastTS.After(l.First.TS) {
			continueProblems(open, end.First, []subject{s})
			delete(early, s)
			end.open--
			end.merged = end.open == 0
		}
	}
}

// beginsAnew reports whether an entry shows that its node was well just before, so that the end of the line's problem has been missed.
// A problem that only changes is recorded if the server goes down, or as a late change after a silence.
func (l *line) beginsAnew(e *record.HistoryEntry) bool {
	switch {
	case e.TS.Equal(l.First.TS): // after a crash, a beginning can be listed twice
		return false
	case e.Kind == record.HistoryDown:
		return !e.Late && e.To != string(record.StatusUnavailable)
	}
	return isOneOf(e, record.HistoryWritesDown, record.HistoryFinding)
}

func isOneOf(e *record.HistoryEntry, kinds ...record.HistoryKind) bool {
	return slices.Contains(kinds, e.Kind)
}

// subjectsOf returns the subjects whose problem an entry may begin, continue or end.
func subjectsOf(e *record.HistoryEntry) (subjects []subject) {
	var s subject
	switch e.Kind {
	case record.HistoryWritesDown, record.HistoryWritesUp:
		if e.To == "" { // only the word of a node
			return nil
		}
		return []subject{{kind: record.HistoryWritesUp, shard: e.Shard}}
	case record.HistoryFinding, record.HistoryFindingEnded:
		s = subject{kind: record.HistoryFindingEnded, code: e.To, shard: e.Shard}
	case record.HistoryDown, record.HistorySilent, record.HistoryUp, record.HistoryRestart, record.HistoryReboot, record.HistoryRole:
		s.kind = record.HistoryUp
	default:
		return nil
	}
	if len(e.Nodes) == 0 {
		return []subject{s}
	}
	for _, s.node = range e.Nodes {
		subjects = append(subjects, s)
	}
	return subjects
}

// forgetProblems gives up on the problems that an entry for many changes may have ended.
func forgetProblems(open map[subject]*line, e *record.HistoryEntry, subjects []subject) {
	for s := range open {
		if s.kind == e.Kind && (e.NodeCount > len(e.Nodes) || slices.Contains(subjects, s)) {
			delete(open, s)
		}
	}
}

// continueProblems adds an entry to the open problems of its subjects, and returns the other subjects.
func continueProblems(open map[subject]*line, e *record.HistoryEntry, subjects []subject) (others []subject) {
	for _, s := range subjects {
		l := open[s]
		if l == nil || l.beginsAnew(e) {
			others = append(others, s)
			continue
		}
		if l.entries[len(l.entries)-1] != e {
			l.entries, l.Changes = append(l.entries, e), append(l.Changes, e)
		}
		if e.Kind == s.kind {
			delete(open, s)
			l.open--
			if l.open == 0 {
				l.End = e
			}
		}
	}
	return others
}

func (l *line) merge(part *line) {
	l.Parts, l.entries, part.merged = append(l.Parts, &part.Occurrence), append(l.entries, part.entries...), true
}

func (l *line) isAboutNodes() bool { return isOneOf(l.First, record.HistoryDown, record.HistorySilent) }

func (l *line) names(node string) bool { return slices.Contains(l.First.Nodes, node) }

// mergePassingRoles moves a change of role to the line that tells how that role ended. For example, a Redis replica is RECOVERING until
// Sentinel confirms its promotion.
func mergePassingRoles(lines []*line) {
	changes := map[string][]placed{} // by node
	for _, l := range lines {
		for _, e := range l.entries {
			if !e.Repeats() && (e.Kind == record.HistoryPrimary || e.Kind == record.HistoryRole && l.isAboutNodes()) {
				for _, node := range e.Nodes {
					changes[node] = append(changes[node], placed{e, l})
				}
			}
		}
	}
	for _, l := range lines {
		e := l.First
		if e.Kind != record.HistoryRole || e.Repeats() {
			continue
		}
		endsRole := func(c placed) bool {
			if c.Kind == record.HistoryPrimary {
				return e.From != record.RolePrimary && !c.LastTS.Before(e.TS) && c.TS.Sub(e.LastTS) < recovery
			}
			return !c.LastTS.Before(e.TS) && c.in.First.TS.Sub(e.TS).Abs() < reportDelay
		}
		var ends []*line
		for _, node := range e.Nodes {
			if at := slices.IndexFunc(changes[node], endsRole); at >= 0 {
				ends = append(ends, changes[node][at].in)
			}
		}
		if len(ends) == max(1, e.NodeCount) {
			ends[0].entries, l.merged = append(ends[0].entries, e), true
		}
	}
}

// mergeServersDown moves the finding that servers are down to the line in which their own agents have reported that.
func mergeServersDown(lines []*line) {
	reports := map[string][]placed{} // by node
	for _, l := range lines {
		for _, e := range l.entries {
			if e.Kind == record.HistoryDown && e.To == string(record.StatusUnavailable) {
				for _, node := range e.Nodes {
					reports[node] = append(reports[node], placed{e, l})
				}
			}
		}
	}
	for _, l := range lines {
		e := l.First
		if e.Kind != record.HistoryFinding || e.To != string(record.FindingServerDown) || e.Repeats() || e.NodeCount > len(e.Nodes) {
			continue
		}
		var told []*line
		for _, node := range e.Nodes {
			for _, r := range slices.Backward(reports[node]) {
				if r.TS.Sub(e.TS) < time.Second && e.TS.Sub(r.LastTS) < reportDelay {
					told = append(told, r.in)
					break
				}
			}
		}
		if len(told) == max(1, len(e.Nodes)) {
			told[0].entries, l.merged = append(told[0].entries, l.entries...), true
		}
	}
}

// mergeFailover takes the one outage that a failover has ended, and what has happened to the former primary.
func (l *line) mergeFailover(lines []*line) {
	e, from, until := l.First, l.First.TS, l.First.TS
	var outage *line
	distance := func(o *line) time.Duration { return o.End.TS.Sub(e.TS).Abs() }
	for _, o := range lines {
		if o.merged || o.First.Kind != record.HistoryWritesDown || o.End == nil || o.First.TS.After(e.TS) || distance(o) > reportDelay {
			continue
		}
		sameShard := o.First.Shard == e.Shard || o.First.Shard == "" || o.names(e.From) || slices.ContainsFunc(e.Nodes, o.names)
		if sameShard && (outage == nil || distance(o) < distance(outage)) {
			outage = o
		}
	}
	if outage != nil {
		from = outage.First.TS
		l.merge(outage)
	}
	for _, o := range beginning(lines, from.Add(-recovery), e.TS.Add(recovery)) {
		if o.First.Kind == record.HistoryDown && o.First.TS.Sub(e.TS) > reportDelay { // only a dead machine is noticed that late
			continue
		}
		if !o.merged && o.isAboutNodes() && o.names(e.From) && o.First.From != "SECONDARY" && !o.First.Repeats() && (o.End == nil || !o.End.TS.Before(e.TS)) {
			until = cmp.Or(o.End, e).TS
			l.merge(o)
			break
		}
	}
	for _, o := range beginning(lines, until.Add(-reportDelay), until.Add(recovery)) {
		if !o.merged && o.First.Kind == record.HistoryRole && o.First.From == record.RolePrimary && o.First.Times == 1 && o.names(e.From) {
			l.entries, o.merged = append(l.entries, o.First), true
			break
		}
	}
}

// mergeSymptoms takes the nodes that were unhealthy only during the line's outage or change of primary.
func (l *line) mergeSymptoms(lines []*line) {
	for _, e := range l.entries {
		if !isOneOf(e, record.HistoryPrimary, record.HistoryWritesUp) || e.Repeats() {
			continue
		}
		until := e.TS.Add(recovery)
		for _, o := range beginning(lines, e.TS.Add(-time.Duration(e.PauseMS)*time.Millisecond-reportDelay), e.TS.Add(reportDelay)) {
			if o.merged || !o.isAboutNodes() || o.End == nil || o.End.TS.After(until) {
				continue
			}
			isCause := l.First.Kind == record.HistoryWritesDown && o.First.From == record.RolePrimary && o.First.TS.Before(e.TS) && slices.ContainsFunc(e.Nodes, o.names)
			if isCause || o.OnlyUnhealthy() {
				l.merge(o)
			}
		}
	}
}

// mergeInterruptions takes the nodes that were briefly not healthy while the line's run had nodes out of service, and whose servers kept
// running. For example, a standby cannot stream while its primary restarts in place.
func (l *line) mergeInterruptions(lines []*line) {
	var pause time.Duration
	if w := l.Run.Writes; w != nil && w.LongestPause != nil {
		pause = time.Duration(w.LongestPause.MS) * time.Millisecond
	}
	for _, e := range l.Changes {
		if e.Kind != record.HistoryInterrupted {
			continue
		}
		from := slices.MaxFunc([]time.Time{e.TS.Add(-reportDelay), *cmp.Or(l.Run.StartTS, &l.First.TS)}, time.Time.Compare)
		for _, o := range beginning(lines, from, e.LastTS.Add(reportDelay)) {
			if o.merged || o.End == nil || !o.OnlyUnhealthy() {
				continue
			}
			switch beyondPause := o.End.LastTS.Sub(o.First.TS) - pause; {
			case beyondPause < following:
				l.entries, o.merged = append(l.entries, o.entries...), true
			case beyondPause < recovery:
				l.merge(o)
			}
		}
	}
}

// findFollowers marks the nodes that were unhealthy for hardly longer than the line's change of primary and its outage took.
func (l *line) findFollowers() {
	for _, e := range l.entries {
		if e.Kind != record.HistoryPrimary || e.Repeats() {
			continue
		}
		from := e.TS
		for _, part := range l.Parts {
			if part.First.Kind == record.HistoryWritesDown {
				from = part.First.TS
			}
		}
		for _, part := range l.Parts {
			for _, c := range part.Changes {
				if c.Kind == record.HistoryUp && max(0, from.Sub(part.First.TS))+max(0, c.LastTS.Sub(e.LastTS)) < following {
					part.Followers = append(part.Followers, c.Nodes...)
				}
			}
		}
	}
}

// beginning returns the lines that begin in a period. The lines must be sorted by their first entries.
func beginning(lines []*line, from, until time.Time) []*line {
	index := func(t time.Time) int {
		at, _ := slices.BinarySearchFunc(lines, t, func(l *line, t time.Time) int { return l.First.TS.Compare(t) })
		return at
	}
	return lines[index(from):max(index(from), index(until))]
}

// lastingProblem returns the line for a finding. It replaces the lines about the beginning of that problem.
func (h *History) lastingProblem(f *record.ClusterFinding, open map[subject]*line) record.HistoryLine {
	begin := record.HistoryEntry{Kind: record.HistoryFinding, Nodes: f.Nodes, HistoryDetails: record.HistoryDetails{To: string(f.Code), Shard: f.Shard}}
	subjects := subjectsOf(&begin)
	switch f.Code {
	case record.FindingWritesDown:
		begin.Kind = record.HistoryWritesDown
	case record.FindingNodeUnhealthy, record.FindingServerDown:
		begin.Kind = record.HistoryDown
	case record.FindingNodeUnreachable:
		begin.Kind = record.HistorySilent
	}
	shown := record.HistoryLine{Kind: begin.Kind, TS: f.Since, LastTS: h.Now, Lasts: true, Severity: f.Severity, Nodes: f.Nodes, Text: text.LastingProblem(f, h.Now)}
	for _, s := range append(subjectsOf(&begin), subjects...) {
		l := open[s]
		if l == nil {
			continue
		}
		delete(open, s)
		l.open--
		if l.open == 0 && len(l.Changes) == 0 && !l.merged { // a line that tells more than the beginning stays
			for _, e := range l.entries {
				shown.Entries = append(shown.Entries, *e)
			}
			l.merged = true
		}
	}
	return shown
}

func (l *line) done(now time.Time) record.HistoryLine {
	slices.SortFunc(l.entries, byPosition)
	e := l.First
	begin := l.entries[slices.IndexFunc(l.entries, func(x *record.HistoryEntry) bool {
		return x == e || !isOneOf(x, record.HistoryUp, record.HistoryFindingEnded) // see takeEarlyEnds
	})]
	shown := record.HistoryLine{ID: begin.ID, TS: begin.TS, Kind: e.Kind, Lasts: l.Run != nil && l.Run.EndTS == nil, Severity: l.severity(),
		State: e.State, RunID: e.RunID, Nodes: e.Nodes, Text: l.Line(now)}
	for _, e := range slices.Compact(l.entries) {
		shown.Entries = append(shown.Entries, *e)
		if e.LastTS.After(shown.LastTS) {
			shown.LastTS = e.LastTS
		}
	}
	return shown
}

// answersForOutage reports whether an outage that began during a run has an alarm, or has outlasted the run.
func answersForOutage(run *record.Run) bool {
	return slices.ContainsFunc(run.Writes.DownDuringRun(), func(s record.ShardWrites) bool { return s.Alarm || run.EndTS != nil })
}

func isError(e *record.HistoryEntry) bool {
	return e.Kind == record.HistoryFinding && condition.Severity(record.FindingCode(e.To)) == record.SeverityError
}

func (l *line) severity() record.Severity {
	switch e, run := l.First, l.Run; {
	case run != nil && (run.State == record.RunFailed || answersForOutage(run) || e.State == string(record.ActivityOverdue)),
		isOneOf(e, record.HistoryWritesDown, record.HistoryWritesUp), slices.ContainsFunc(l.entries, isError):
		return record.SeverityError
	case l.isAboutNodes(), e.Kind == record.HistoryFinding, e.Unplanned && isOneOf(e, record.HistoryPrimary, record.HistoryRestart, record.HistoryReboot):
		return record.SeverityWarning
	}
	return ""
}
