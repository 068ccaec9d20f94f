package record

import "time"

// Delivery tracks the events of a run that still have to be sent to a hook: numbers Seq+1 through Until. It is created by a commit
// with events for the hook, and deleted when nothing is left to send.
type Delivery struct {
	Hook     string `json:"hook"`
	RunID    string `json:"run_id"`
	Cluster  string `json:"cluster"`
	Playbook string `json:"playbook"`
	// About is set, in place of RunID, for a message about a finding, an outage or a schedule. It has the event's type and its subject.
	// The API makes such deliveries for its list, and they are never stored.
	About string `json:"about,omitempty"`
	Seq   int64  `json:"seq"`
	Until int64  `json:"until"`
	// SinceTS is when the next event started waiting. Attempts counts the failed attempts to send it, and Reason is the last error.
	SinceTS  time.Time `json:"since_ts"`
	Attempts int       `json:"attempts,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	// Undelivered describes the events on which the sender has given up. It is nil if there are none.
	Undelivered *Undelivered `json:"undelivered,omitempty"`
	// Rev grows by one whenever the delivery is saved.
	Rev int64 `json:"rev"`
}

// Undelivered is a range of a run's events on which the sender has given up. The hook may still have received some of them.
type Undelivered struct {
	From     int64     `json:"from"`
	To       int64     `json:"to"`
	SinceTS  time.Time `json:"since_ts"`
	GiveUpTS time.Time `json:"give_up_ts"`
	Attempts int       `json:"attempts"`
	Reason   string    `json:"reason"`
}

// Pending reports whether any events are waiting to be sent.
func (d *Delivery) Pending() bool { return d.Seq < d.Until }

// GiveUp marks all pending events as undelivered.
func (d *Delivery) GiveUp(now time.Time) {
	given := Undelivered{From: d.Seq + 1, To: d.Until, SinceTS: d.SinceTS, GiveUpTS: now, Attempts: d.Attempts, Reason: d.Reason}
	if before := d.Undelivered; before != nil {
		given.From, given.SinceTS = min(given.From, before.From), before.SinceTS
	}
	d.Undelivered = &given
	d.Seq, d.Attempts, d.Reason = d.Until, 0, ""
}

// Retry queues the undelivered events again. All later events are resent after them, in order.
func (d *Delivery) Retry(now time.Time) {
	if d.Undelivered != nil {
		d.Seq, d.Undelivered = min(d.Seq, d.Undelivered.From-1), nil
	}
	d.SinceTS, d.Attempts, d.Reason = now, 0, ""
}
