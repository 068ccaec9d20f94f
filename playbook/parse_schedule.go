package playbook

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Schedule is a document of kind Schedule.
type Schedule struct {
	Name   string
	Labels map[string]string
	Spec   record.ScheduleSpec
	// KeepSuspended is true if the document does not say whether the schedule is suspended.
	KeepSuspended bool

	places   map[string]record.Problem // the position of each value of the spec, keyed by path
	warnings record.Problems
}

// Warnings returns the likely mistakes in the accepted schedule, as of now.
func (s *Schedule) Warnings(now time.Time) record.Problems {
	warnings := slices.Clone(s.warnings)
	if at := s.Spec.At; at != nil && !at.After(now) {
		warnings = append(warnings, s.at(record.Problem{Path: "at", Code: codePast, Message: "at: this time has passed, and the schedule starts nothing; write a later one, or remove the schedule"}))
	}
	return warnings
}

// Inherited takes the warnings of the schedule's playbook, and returns those that would keep the schedule from starting a run.
func (s *Schedule) Inherited(ofPlaybook record.Problems) (warnings record.Problems) {
	for _, w := range ofPlaybook {
		if w.Code == codeUnknownBuiltin {
			warnings = append(warnings, s.at(record.Problem{Path: "playbook", Code: w.Code,
				Message: "playbook: in " + s.Spec.Playbook + ", " + strings.TrimPrefix(w.Message, "action: ")}))
		}
	}
	return warnings
}

// schedule parses a Schedule document. It also returns the YAML value of the name, if the name is valid.
func (w *walk) schedule(root yamltree.Value) (s *Schedule, name yamltree.Value) {
	s = &Schedule{places: map[string]record.Problem{}}
	w.advise()
	o := w.top(root, scheduleKeys)
	if v := o.Get("metadata"); v.Given() {
		s.Name, s.Labels, name = w.nameAndLabels(v, scheduleMetadataKeys)
	}
	if v := o.Get("spec"); v.Given() {
		w.scheduleSpec(v, s)
	}
	o.End()
	s.warnings = w.advice.Problems()
	return s, name
}

func (w *walk) scheduleSpec(v yamltree.Value, s *Schedule) {
	o, ok := w.Object(v, scheduleSpecKeys)
	if !ok {
		return
	}
	defer o.End()
	spec := &s.Spec
	playbook := o.Get("playbook")
	spec.Playbook, _ = w.startedName(playbook)
	s.place(w, "playbook", playbook)
	if v := o.Get("revision"); v.Given() {
		spec.Revision = int64(o.Int("revision"))
		s.place(w, "revision", v)
		if record.Withdrawn(spec.Playbook, spec.Revision) {
			w.Add(v, yamltree.CodeBadValue, "revision %d of %s no longer exists, because it checked nothing before a stop; remove this line, or write %d, and check the plan",
				spec.Revision, spec.Playbook, record.OldestBuiltinRevision)
		}
	}
	spec.Selector = w.selector(o.Get("selector"))
	switch {
	case o.Get("cluster").IsString() && record.IsPattern(o.Get("cluster").Text()):
		spec.Cluster = w.clusterPattern(o.Get("cluster"))
	case o.Given("selector") && !o.Given("cluster"):
		spec.Cluster = record.AllClusters
	default:
		spec.Cluster = w.clusterID(o.mapping.Need("cluster", "it is the cluster on which the playbook is started"))
	}
	s.place(w, "cluster", o.Get("cluster"))
	s.place(w, "selector", o.Get("selector"))
	if v := o.Get("params"); v.Given() {
		spec.Params = w.scheduleParams(v, s)
	}
	where := o.Get("where")
	spec.Where, _ = o.Text("where")
	w.CheckText(where)
	s.place(w, "where", where)
	spec.Reason, _ = o.Text("reason")

	spec.TimeZone = time.UTC.String()
	zone, cron, at := o.Get("time_zone"), o.Get("cron"), o.Get("at")
	location := w.timeZone(zone)
	switch {
	case cron.Given() && at.Given():
		w.Add(o.Key("at"), yamltree.CodeBadValue, "cannot be given together with cron; remove one of them, or make two schedules")
	case at.Given():
		spec.At = w.moment(at, location)
		s.place(w, "at", at)
	case !slices.Contains(o.mapping.Keys(), "cron") && !slices.Contains(o.mapping.Keys(), "at"):
		w.Add(o.Key("cron"), yamltree.CodeMissing, `is missing; it says when the playbook is started, such as cron: "0 2 * * *", or once, at: 2026-12-29T03:00:00+01:00`)
	}
	if cron.Given() {
		w.cron(cron, location)
	}
	if cron.IsString() {
		spec.Cron = strings.TrimSpace(cron.Text())
	}
	if zone.IsString() {
		spec.TimeZone = zone.Text()
	}
	spec.StartWithin = yamltree.FormatDuration(o.Duration("start_within"))
	spec.IfRunning = choice[record.IfRunning](o, "if_running")
	spec.Suspended = o.Bool("suspended")
	s.KeepSuspended = !o.Given("suspended")
}

// moment parses a time, quoted or not. A time without a UTC offset is interpreted in the given zone. It returns nil if v is invalid.
func (w *walk) moment(v yamltree.Value, zone *time.Location) *time.Time {
	if !v.IsString() {
		w.WrongType(v, "a time such as 2026-12-29T03:00:00+01:00")
		return nil
	}
	at, err := calendar.ParseMoment(v.Text(), zone)
	if err != nil {
		w.Add(v, yamltree.CodeBadValue, "%s %s", yamltree.Quote(v.Text()), err)
		return nil
	}
	at = record.Time(at)
	return &at
}

// place records the position of a value, for problems that are found later.
func (s *Schedule) place(w *walk, path string, v yamltree.Value) {
	if v.Given() {
		s.places[path] = w.Problem(v, "", "")
	}
}

// scheduleParams reads the values of params. Their types are declared in the playbook, so Schedule.Check validates them later.
func (w *walk) scheduleParams(v yamltree.Value, s *Schedule) record.Document {
	s.place(w, "params", v)
	o, ok := w.Reader.Object(v)
	if !ok {
		return nil
	}
	w.CheckUntyped(v)
	params := record.Document{}
	for _, name := range o.Keys() {
		s.place(w, "params."+name, o.Untyped(name))
		params[name] = o.Untyped(name).Decode()
	}
	return params
}

func (w *walk) clusterID(v yamltree.Value) string {
	text, ok := w.String(v, maxClusterID)
	if ok && (text == "." || text == ".." || !clusterID.MatchString(text)) {
		w.Add(v, yamltree.CodeBadValue, "%s is not a valid cluster; use letters (a to z), digits, ., _ and -", yamltree.Quote(text))
	}
	return text
}

// Check returns the problems that keep the schedule from starting a playbook with this spec.
func (s *Schedule) Check(spec *Spec) record.Problems {
	_, problems := spec.BindGiven(s.Spec.Params)
	if _, given := s.places["where"]; given && spec.IsCampaign() {
		problems = append(problems, record.Problem{Path: "where", Code: yamltree.CodeBadValue, Message: "where: selects nodes, but a campaign takes clusters; use selector"})
	} else if given {
		_, wrong := spec.ParseWhere(s.Spec.Where)
		problems = append(problems, wrong...)
	}
	for i := range problems {
		problems[i] = s.at(problems[i])
	}
	return problems
}

// UnknownPlaybook returns the problem to report if the playbook or its revision does not exist.
func (s *Schedule) UnknownPlaybook() record.Problem {
	if s.Spec.Revision != 0 {
		return s.UnknownPlaybookAmong([]string{s.Spec.Playbook})
	}
	return s.UnknownPlaybookAmong(nil)
}

// UnknownPlaybookAmong returns the problem to report if the playbook or its revision does not exist. The message suggests a similar
// name from the list of known playbooks.
func (s *Schedule) UnknownPlaybookAmong(known []string) record.Problem {
	remedy := cmp.Or(spelling.Hint(s.Spec.Playbook, known), "; apply it first, or together with the schedule")
	p := record.Problem{Path: "playbook", Code: codeUnknownPlaybook,
		Message: "playbook: there is no playbook " + yamltree.Quote(s.Spec.Playbook) + remedy}
	if s.Spec.Revision != 0 && slices.Contains(known, s.Spec.Playbook) {
		p.Path, p.Message = "revision", "revision: there is no such revision of playbook "+yamltree.Quote(s.Spec.Playbook)+
			"; leave it out to start the latest"
	}
	return s.at(p)
}

// UnusablePlaybook returns the problem to report if this version cannot run the stored playbook.
func (s *Schedule) UnusablePlaybook(why record.Problems) record.Problem {
	return s.at(record.Problem{Path: "playbook", Code: codeNotSupported, Message: "playbook: " + yamltree.Quote(s.Spec.Playbook) +
		" uses features that this version does not support: " + why.Error()})
}

// at fills in the position of a problem. If the text does not contain the value, the problem points at "params" or "playbook" instead.
func (s *Schedule) at(p record.Problem) record.Problem {
	place, found := s.places[p.Path]
	if !found && strings.HasPrefix(p.Path, "params.") {
		place, found = s.places["params"]
	}
	if !found {
		place = s.places["playbook"]
	}
	p.File, p.Line, p.Column = place.File, place.Line, place.Column
	p.Path = "spec." + p.Path
	return p
}

// TimesOf returns the due times of a stored schedule.
func TimesOf(spec *record.ScheduleSpec) (calendar.Times, error) {
	if spec.At != nil {
		return calendar.Once(*spec.At), nil
	}
	return CronOf(spec.Cron, spec.TimeZone)
}

// CronOf compiles the cron expression of a stored schedule or window, in its time zone.
func CronOf(text, timeZone string) (*calendar.Cron, error) {
	zone, err := calendar.ParseZone(timeZone)
	if err != nil {
		return nil, err
	}
	return calendar.ParseCron(text, zone)
}
