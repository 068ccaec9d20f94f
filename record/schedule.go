package record

import (
	"slices"
	"time"
)

// Documents are what one apply stores, in the order in which it was given.
type Documents struct {
	Playbooks []Playbook
	Schedules []Schedule
	Freezes   []Freeze
	Clusters  []Cluster
}

// Schedule starts runs of a playbook at times. What was applied is its Spec; the leader keeps in it what became of its due times.
type Schedule struct {
	Name      string            `json:"name"`
	Revision  int64             `json:"revision"` // from 1; it grows with every change of what was applied
	Labels    map[string]string `json:"labels,omitempty"`
	Spec      ScheduleSpec      `json:"spec"`
	CreatedTS time.Time         `json:"created_ts"`
	UpdateTS  time.Time         `json:"update_ts"`            // of the last revision
	AppliedBy string            `json:"applied_by,omitempty"` // the last revision
	ResumedBy string            `json:"resumed_by,omitempty"` // who has resumed it since
	// AppliedThrough and ResumedThrough are the programs that did so on behalf of AppliedBy and ResumedBy.
	AppliedThrough string `json:"applied_through,omitempty"`
	ResumedThrough string `json:"resumed_through,omitempty"`
	// SinceTS is what due times have to be after to be considered: the last one that was decided, or when the schedule was
	// applied with other times, or resumed.
	SinceTS time.Time `json:"since_ts"`
	// LastDueTS is the last due time that was decided.
	LastDueTS *time.Time `json:"last_due_ts,omitempty"`
	// NextTS is the next due time; absent while the schedule is suspended, and in the store: the API computes it.
	NextTS *time.Time `json:"next_ts,omitempty"`
	// Waiting is the due time that has come and whose run cannot begin yet, because of a run that the schedule has not started. Nil: there is none.
	Waiting *ScheduleWait `json:"waiting,omitempty"`
	// Results are what became of the last due times, the newest first, at most MaxScheduleResults.
	Results []ScheduleResult `json:"results,omitempty"`
	// LastRunID is the last run that was started.
	LastRunID string `json:"last_run_id,omitempty"`
	// LastRunState is what that run is now; absent once it has expired, and in the store: the API reads it.
	LastRunState RunState `json:"last_run_state,omitempty"`
	// Rev grows by one with every write of the record.
	Rev int64 `json:"rev"`
	// KeepSuspended is of a schedule that is to be applied and does not say whether it is suspended: it stays as it is.
	KeepSuspended bool `json:"-"`
}

// Suspend suspends or resumes the schedule. One that is resumed makes up nothing from before now.
func (s *Schedule) Suspend(suspended bool, by string, now time.Time) {
	if s.Spec.Suspended && !suspended {
		s.SinceTS, s.ResumedBy = now, by
	}
	s.Spec.Suspended, s.Waiting = suspended, nil
}

// RequestedBy are those who ask for the runs of the schedule.
func (s *Schedule) RequestedBy() []string {
	var by []string
	for _, name := range []string{s.AppliedBy, s.ResumedBy, s.AppliedThrough, s.ResumedThrough} {
		if name != "" && !slices.Contains(by, name) {
			by = append(by, name)
		}
	}
	return by
}

// MaxScheduleResults is how many results a schedule keeps.
const MaxScheduleResults = 10

// ScheduleSpec is what a schedule does. Its defaults are filled in.
type ScheduleSpec struct {
	Playbook string `json:"playbook"`
	Revision int64  `json:"revision,omitempty"` // of the playbook; 0: the latest at the time
	Cluster  string `json:"cluster"`            // a pattern, if the schedule has a Selector or starts a campaign
	// Selector selects clusters by their labels. One run of a campaign then starts the playbook in each of them.
	Selector Selector `json:"selector,omitempty"`
	Params   Document `json:"params,omitempty"`
	Where    string   `json:"where,omitempty"`
	Reason   string   `json:"reason,omitempty"` // why, for people; its runs have it
	Cron     string   `json:"cron"`             // "": it starts once, at At
	// At is when it starts once, instead of Cron.
	At          *time.Time `json:"at,omitempty"`
	TimeZone    string     `json:"time_zone"`
	StartWithin string     `json:"start_within"` // a duration, such as 1h
	IfRunning   IfRunning  `json:"if_running"`
	Suspended   bool       `json:"suspended"`
}

// IfRunning is what a schedule does at a due time while its last run has not ended.
type IfRunning string

// What a schedule does meanwhile.
const (
	IfRunningSkip  IfRunning = "skip"
	IfRunningQueue IfRunning = "queue"
)

// Within is StartWithin as a duration.
func (s *ScheduleSpec) Within() time.Duration { return durationOf(s.StartWithin) }

// durationOf reads a duration that was checked when it was applied.
func durationOf(text string) time.Duration {
	d, _ := time.ParseDuration(text)
	return d
}

// ScheduleWait is what a due time waits for that has come.
type ScheduleWait struct {
	DueTS time.Time `json:"due_ts"`
	// RunID is the run that is in the way.
	RunID string `json:"run_id"`
	// UntilTS is when start_within has passed: the due time is skipped then. It is absent in the store: the API computes it.
	UntilTS *time.Time `json:"until_ts,omitempty"`
	// Message is for people, and made by the API.
	Message string `json:"message,omitempty"`
}

// WaitFor notes what a due time waits for, unless it is decided or the schedule is suspended.
func (s *Schedule) WaitFor(wait ScheduleWait) {
	if !s.Spec.Suspended && wait.DueTS.After(s.SinceTS) {
		s.Waiting = &wait
	}
}

// InTheWay is the run for which a due time has waited last; "": it has not waited.
func (s *Schedule) InTheWay(due time.Time) string {
	if s.Waiting == nil || !s.Waiting.DueTS.Equal(due) {
		return ""
	}
	return s.Waiting.RunID
}

// ScheduleResult is what became of one due time.
type ScheduleResult struct {
	DueTS time.Time   `json:"due_ts"`
	TS    time.Time   `json:"ts"`
	State FiringState `json:"state"`
	RunID string      `json:"run_id,omitempty"`
	// RunState is as LastRunState. Lists of schedules have it of the last run only.
	RunState RunState `json:"run_state,omitempty"`
	// Reason is why no run was started: see the constants. Its Message is made by the API.
	Reason *Error `json:"reason,omitempty"`
	// Untold are the hooks that still have to be told of it.
	Untold []string `json:"untold,omitempty"`
}

// FiringState is whether a due time has started a run.
type FiringState string

// The states of a result.
const (
	FiringStarted FiringState = "STARTED"
	FiringSkipped FiringState = "SKIPPED"
	// FiringRejected is of a run whose start was rejected, or failed.
	FiringRejected FiringState = "REJECTED"
)

// Why a schedule started no run.
//
// Any other code is that of the rejected start, such as `playbook_not_found`.
const (
	// `start_within` had passed, or a later due time had come. Data: start_within, later, run (that it waited for, if any).
	CodeScheduleLate = "late"
	// The schedule has `if_running: skip`, and its last run had not ended. Data: run.
	CodeScheduleRunning = "running"
	// The run could not be created. Data: error.
	CodeScheduleError = "error"
)

// EventScheduleNotStarted is of what hooks are told when a due time has started no run. It is no event of a run.
const EventScheduleNotStarted EventType = "schedule.not_started"

// ScheduleKeys is what the idempotency keys of the runs of schedules begin with. No request has such a key.
const ScheduleKeys = "schedule/"

// Told notes that a hook was told of a due time. It is false if the schedule does not have to remember that.
func (s *Schedule) Told(due time.Time, hook string) bool {
	i := slices.IndexFunc(s.Results, func(r ScheduleResult) bool { return r.DueTS.Equal(due) && slices.Contains(r.Untold, hook) })
	if i < 0 {
		return false
	}
	s.Results = slices.Clone(s.Results)
	s.Results[i].Untold = slices.DeleteFunc(slices.Clone(s.Results[i].Untold), func(name string) bool { return name == hook })
	return true
}

// AddResult adds what became of a due time, in the place of an earlier result of the same one.
func (s *Schedule) AddResult(result ScheduleResult) {
	s.Results = slices.DeleteFunc(slices.Clone(s.Results), func(r ScheduleResult) bool { return r.DueTS.Equal(result.DueTS) })
	s.Results = slices.Insert(s.Results, 0, result)
	slices.SortStableFunc(s.Results, func(a, b ScheduleResult) int { return b.DueTS.Compare(a.DueTS) })
	s.Results = s.Results[:min(len(s.Results), MaxScheduleResults)]
	if s.LastDueTS == nil || s.LastDueTS.Before(result.DueTS) {
		s.LastDueTS = &result.DueTS
	}
	if result.State == FiringStarted {
		s.LastRunID = result.RunID
	}
	if s.SinceTS.Before(result.DueTS) {
		s.SinceTS = result.DueTS
	}
	if s.Waiting != nil && !s.Waiting.DueTS.After(s.SinceTS) {
		s.Waiting = nil
	}
}
