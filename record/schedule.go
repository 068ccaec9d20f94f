package record

import (
	"slices"
	"time"
)

// Documents holds the documents of one apply request, in the order in which they were given.
type Documents struct {
	Playbooks []Playbook
	Schedules []Schedule
	Freezes   []Freeze
	Clusters  []Cluster
	// Bases are conditions for storing the documents.
	Bases []BaseRevision
}

// BaseRevision is the revision that a document must have in the store when its next version is applied.
type BaseRevision struct {
	Kind     string // playbook, schedule, freeze or cluster; a campaign counts as a playbook
	Name     string
	Revision int64 // 0 if the document must not exist
}

// Schedule starts runs of a playbook at set times. Spec is the applied document. The leader records the outcome of each due time in
// the other fields.
type Schedule struct {
	Name      string            `json:"name"`
	Revision  int64             `json:"revision"` // starts at 1, and increases whenever a changed document is applied
	Labels    map[string]string `json:"labels,omitempty"`
	Spec      ScheduleSpec      `json:"spec"`
	CreatedTS time.Time         `json:"created_ts"`
	UpdateTS  time.Time         `json:"update_ts"`            // when the latest revision was applied
	AppliedBy string            `json:"applied_by,omitempty"` // who applied the latest revision
	ResumedBy string            `json:"resumed_by,omitempty"` // who has resumed the schedule since that revision
	// AppliedThrough and ResumedThrough name the programs that acted on behalf of AppliedBy and ResumedBy.
	AppliedThrough string `json:"applied_through,omitempty"`
	ResumedThrough string `json:"resumed_through,omitempty"`
	// AppliedAs is the caller behind AppliedBy, whose rights count in the other clusters of a shared machine. The API does not show it.
	AppliedAs *Caller `json:"applied_as,omitempty"`
	// SinceTS is a cutoff: only later due times are considered. It advances when a due time is handled, when the schedule is
	// resumed, and when the schedule is applied with different times.
	SinceTS time.Time `json:"since_ts"`
	// LastDueTS is the last due time that has a result.
	LastDueTS *time.Time `json:"last_due_ts,omitempty"`
	// NextTS is the next due time, or nil while the schedule is suspended. It is computed by the API, and is not stored.
	NextTS *time.Time `json:"next_ts,omitempty"`
	// Waiting is set while a run is due, but is blocked by another run that this schedule did not start.
	Waiting *ScheduleWait `json:"waiting,omitempty"`
	// Results holds the outcomes of the last MaxScheduleResults due times, newest first.
	Results []ScheduleResult `json:"results,omitempty"`
	// LastRunID is the last run that was started.
	LastRunID string `json:"last_run_id,omitempty"`
	// LastRunState is the current state of the last run, or empty if that run has expired. It is added by the API, and is not stored.
	LastRunState RunState `json:"last_run_state,omitempty"`
	// Rev grows by one with every write of the record.
	Rev int64 `json:"rev"`
	// KeepSuspended is true if the document being applied omits "suspended". The stored value is then kept.
	KeepSuspended bool `json:"-"`
}

// Suspend suspends or resumes the schedule. A resumed schedule does not catch up on missed due times.
func (s *Schedule) Suspend(suspended bool, by string, now time.Time) {
	if s.Spec.Suspended && !suspended {
		s.SinceTS, s.ResumedBy = now, by
	}
	s.Spec.Suspended, s.Waiting = suspended, nil
}

// RequestedBy returns everyone who counts as a requester of the schedule's runs.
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
	Revision int64  `json:"revision,omitempty"` // the playbook revision; 0 means the latest when the run starts
	Cluster  string `json:"cluster"`            // a pattern, if the schedule has a Selector or starts a campaign
	// Selector selects clusters by their labels. If it is set, the schedule starts a campaign that runs the playbook in each cluster.
	Selector Selector `json:"selector,omitempty"`
	Params   Document `json:"params,omitempty"`
	Where    string   `json:"where,omitempty"`
	Reason   string   `json:"reason,omitempty"` // copied to each run of the schedule
	Cron     string   `json:"cron"`             // empty for a one-off schedule
	// At is the start time of a one-off schedule. It replaces Cron.
	At          *time.Time `json:"at,omitempty"`
	TimeZone    string     `json:"time_zone"`
	StartWithin string     `json:"start_within"` // a duration, such as 1h
	IfRunning   IfRunning  `json:"if_running"`
	Suspended   bool       `json:"suspended"`
}

// IfRunning says what a schedule does if a run is due before its previous run has ended.
type IfRunning string

// The values of IfRunning.
const (
	IfRunningSkip  IfRunning = "skip"
	IfRunningQueue IfRunning = "queue"
)

// Within returns StartWithin as a duration.
func (s *ScheduleSpec) Within() time.Duration { return durationOf(s.StartWithin) }

// durationOf parses a duration that was already validated when its document was applied.
func durationOf(text string) time.Duration {
	d, _ := time.ParseDuration(text)
	return d
}

// ScheduleWait says why a run that is due has not started yet.
type ScheduleWait struct {
	DueTS time.Time `json:"due_ts"`
	// RunID identifies the blocking run.
	RunID string `json:"run_id"`
	// UntilTS is when start_within expires and the due time is skipped. It is computed by the API, and is not stored.
	UntilTS *time.Time `json:"until_ts,omitempty"`
	// Message is a readable description, added by the API.
	Message string `json:"message,omitempty"`
}

// WaitFor records that a due run is blocked. It does nothing if the due time has been handled or the schedule is suspended.
func (s *Schedule) WaitFor(wait ScheduleWait) {
	if !s.Spec.Suspended && wait.DueTS.After(s.SinceTS) {
		s.Waiting = &wait
	}
}

// InTheWay returns the ID of the run that last blocked the given due time, or "" if none did.
func (s *Schedule) InTheWay(due time.Time) string {
	if s.Waiting == nil || !s.Waiting.DueTS.Equal(due) {
		return ""
	}
	return s.Waiting.RunID
}

// ScheduleResult is the outcome of one due time.
type ScheduleResult struct {
	DueTS time.Time   `json:"due_ts"`
	TS    time.Time   `json:"ts"`
	State FiringState `json:"state"`
	RunID string      `json:"run_id,omitempty"`
	// RunState is the run's current state, added by the API. In list responses, it is set only for the last run.
	RunState RunState `json:"run_state,omitempty"`
	// RunUndone is true if the run is DONE, but has skipped a node that needed its work. The API adds it together with RunState.
	RunUndone bool `json:"run_undone,omitempty"`
	// Reason is why no run was started: see the constants. Its Message is made by the API.
	Reason *Error `json:"reason,omitempty"`
	// Untold lists the hooks that have not been notified of this result yet.
	Untold []string `json:"untold,omitempty"`
}

// FiringState says whether a schedule started a run when it was due.
type FiringState string

// The states of a result.
const (
	FiringStarted FiringState = "STARTED"
	FiringSkipped FiringState = "SKIPPED"
	// FiringRejected means that the request to start the run was rejected or failed.
	FiringRejected FiringState = "REJECTED"
)

// Why a schedule started no run.
//
// If the request to start the run was rejected, the schedule shows that request's code instead, such as `playbook_not_found`.
const (
	// The run could not start before `start_within` expired or the next run was due.
	// Data: start_within, later (a later due time that has come), run (the run that blocked it, if any).
	CodeScheduleLate = "late"
	// The schedule has `if_running: skip`, and its last run had not ended. Data: run.
	CodeScheduleRunning = "running"
	// The run could not be created. Data: error.
	CodeScheduleError = "error"
)

// EventScheduleNotStarted is sent to hooks if a schedule was due but started no run. The event does not belong to any run.
const EventScheduleNotStarted EventType = "schedule.not_started"

// ScheduleKeys is the prefix of the idempotency keys of scheduled runs. API requests never have such a key.
const ScheduleKeys = "schedule/"

// Told records that a hook was notified of a due time. It returns false if no such notification was pending.
func (s *Schedule) Told(due time.Time, hook string) bool {
	i := slices.IndexFunc(s.Results, func(r ScheduleResult) bool { return r.DueTS.Equal(due) && slices.Contains(r.Untold, hook) })
	if i < 0 {
		return false
	}
	s.Results = slices.Clone(s.Results)
	s.Results[i].Untold = slices.DeleteFunc(slices.Clone(s.Results[i].Untold), func(name string) bool { return name == hook })
	return true
}

// AddResult records the outcome of a due time. It replaces any earlier result for the same due time.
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
