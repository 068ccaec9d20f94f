package holder

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// outage is what a holder has last printed about writes.
type outage int

const (
	noOutage outage = iota
	paused
	alarmed
)

// sayWrites prints that writes are down, that this has raised an alarm, and that they are up again. It ignores the quiet time after
// a hand-over.
func (h *Holder) sayWrites(s *record.HoldStatus) {
	now, label := noOutage, ""
	if s.Writes.Alarmed() {
		now, label = alarmed, "ALARM: "
	} else if len(s.Writes.Down()) > 0 {
		now = paused
	}
	if now == h.outage || s.Writes == nil {
		return
	}
	h.outage = now
	for _, shard := range s.Writes.Down() {
		if e := shard.Explanation; e != nil {
			h.Say("%s%s", label, h.message(e.Line(), e, ""))
		}
	}
	switch {
	case now != noOutage:
	case len(s.Writes.Shards) == 0 || slices.ContainsFunc(s.Writes.Shards, func(shard record.ShardWrites) bool { return shard.State != record.WritesUp }):
		h.Say("it is unknown whether writes are up again")
	default:
		h.Say("writes are up again")
	}
}

// stillDown returns the end of a holder's last message if writes are down, and "" otherwise.
func (h *Holder) stillDown(s *record.HoldStatus) string {
	switch {
	case len(s.Writes.Down()) == 0:
		return ""
	case h.OnTerminal:
		return "\nWARNING: writes are still down"
	}
	return "; writes are still down"
}
