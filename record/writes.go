package record

import (
	"cmp"
	"slices"
	"time"
)

// WriteState says whether clients can write to a shard.
type WriteState string

// The states of writes.
const (
	WritesUp      WriteState = "up"
	WritesDown    WriteState = "down"
	WritesUnknown WriteState = "unknown" // no node can tell, for example because the agents are old or lack rights
)

// WritesAlarmAfter is how long writes may be down before the run raises an alarm.
const WritesAlarmAfter = 15 * time.Second

// WritesReport is one node's evidence on whether its shard takes writes. A node without evidence sends no report.
type WritesReport struct {
	State WriteState `json:"state"` // up or down
	// Cause and Advice are whole sentences. Advice that suggests a command says what the command can lose.
	Cause  string `json:"cause,omitempty"`
	Advice string `json:"advice,omitempty"`
	// ForMS is how long writes had already been down at the status check, if the driver knows. It is a duration, because the
	// node's clock may differ from the leader's.
	ForMS int64 `json:"for_ms,omitempty"`
	// Stuck is true if a hand-over has paused the writes, and cannot go on. The alarm then comes at once, and no replica refutes a primary.
	Stuck bool `json:"stuck,omitempty"`
}

// Is reports whether there is a report with the given state. The receiver may be nil.
func (r *WritesReport) Is(state WriteState) bool { return r != nil && r.State == state }

// maxSentences limits a cause or an advice from an agent.
const maxSentences = 600

func (r *WritesReport) storable() *WritesReport {
	if !r.Is(WritesUp) && !r.Is(WritesDown) {
		return nil
	}
	const year = 365 * 24 * time.Hour
	return &WritesReport{r.State, CleanCause(r.Cause, maxSentences), CleanCause(r.Advice, maxSentences), min(max(r.ForMS, 0), year.Milliseconds()), r.Stuck}
}

// RunWrites says whether the shards of a run's nodes take writes. After the run has ended, it shows the state at the end. Treat it
// as immutable.
type RunWrites struct {
	// Shards lists at most MaxShardWrites shards. Those whose writes are down come first, the longest outage at the top.
	Shards []ShardWrites `json:"shards"`
	// MoreShards counts the shards that are not listed.
	MoreShards int `json:"more_shards,omitempty"`
	// LongestPause is nil if the run has seen no pause. It includes a pause that lasted until the end of the run, but none that began
	// before the run's first action.
	LongestPause *WritePause `json:"longest_pause,omitempty"`
}

// MaxShardWrites limits RunWrites.Shards.
const MaxShardWrites = 64

// ShardWrites is the state of writes in one shard. The fields from Since to Alarm are set only while writes are down.
type ShardWrites struct {
	Shard  string     `json:"shard,omitempty"` // empty for the whole cluster
	State  WriteState `json:"state"`
	Since  *time.Time `json:"since,omitempty"`
	Node   string     `json:"node,omitempty"` // the node that has reported the cause
	Cause  string     `json:"cause,omitempty"`
	Advice string     `json:"advice,omitempty"`
	// Presumed is true if no driver has seen the outage: the primary's agent is silent, and its replicas get no answer from it.
	Presumed bool `json:"presumed,omitempty"`
	// Stuck is copied from the report.
	Stuck bool `json:"stuck,omitempty"`
	// BeforeRun is true if the outage began before the run's first action, so the run has not caused it.
	BeforeRun bool `json:"before_run,omitempty"`
	// Alarm is true once writes have been down for WritesAlarmAfter, or are stuck. Announced downtime does not count.
	Alarm bool `json:"alarm,omitempty"`
	// Announced is true while the run works on a node whose stop was known to interrupt clients.
	Announced bool `json:"announced,omitempty"`
	// AnnouncedUntil is when the announced downtime ended, if writes have stayed down since.
	AnnouncedUntil *time.Time `json:"announced_until,omitempty"`
	// Explanation is not stored. The API adds it if writes are down.
	Explanation *Explanation `json:"explanation,omitempty"`
}

// AlarmTS returns when a shard whose writes are down gets its alarm, unless the downtime is announced.
func (s *ShardWrites) AlarmTS() *time.Time {
	if s.Stuck {
		return s.Since
	}
	return new(cmp.Or(s.AnnouncedUntil, s.Since).Add(WritesAlarmAfter))
}

// Continue sets the fields from Alarm to AnnouncedUntil, given the shard's previous state and whether its downtime is announced now.
func (s *ShardWrites) Continue(old *ShardWrites, announced bool, now time.Time) {
	s.Announced = announced
	if s.State != WritesDown {
		return
	}
	s.AnnouncedUntil = old.AnnouncedUntil
	if old.Announced && !announced {
		s.AnnouncedUntil = &now
	}
	s.Alarm = old.Alarm || !announced && !now.Before(*s.AlarmTS())
}

// Data returns the data of the events about a shard whose writes are down.
func (s *ShardWrites) Data() Document {
	data := Document{"shard": s.Shard, "since": s.Since.Format(time.RFC3339Nano), "cause": s.Cause, "advice": s.Advice}
	if s.Presumed {
		data["presumed"] = true
	}
	return data
}

// WritePause is a time without writes. It is an estimate: the run asks about once a second, and so can miss a shorter pause.
type WritePause struct {
	Shard string    `json:"shard,omitempty"`
	Since time.Time `json:"since"`
	MS    int64     `json:"ms"`
}

// Down returns the shards whose writes are down, the longest outage first. The receiver may be nil.
func (w *RunWrites) Down() []ShardWrites {
	if w == nil {
		return nil
	}
	if end := slices.IndexFunc(w.Shards, func(s ShardWrites) bool { return s.State != WritesDown }); end >= 0 {
		return w.Shards[:end]
	}
	return w.Shards
}

// DownDuringRun returns those shards of Down whose outage began after the run's first action. The receiver may be nil.
func (w *RunWrites) DownDuringRun() []ShardWrites {
	return slices.DeleteFunc(slices.Clone(w.Down()), func(s ShardWrites) bool { return s.BeforeRun })
}

// Alarmed reports whether any shard has an alarm. The receiver may be nil.
func (w *RunWrites) Alarmed() bool { return w.Alarms() > 0 }

// Alarms counts the shards that have an alarm. The receiver may be nil.
func (w *RunWrites) Alarms() (count int) {
	for _, s := range w.Down() {
		if s.Alarm {
			count++
		}
	}
	return count
}
