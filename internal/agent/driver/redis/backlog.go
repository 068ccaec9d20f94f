package redis

import (
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// costlyCopy is the memory of a primary from which a full sync deserves a warning. Almost every busy server outruns the default backlog of
// 1 MB, and a smaller one is copied within seconds.
const costlyCopy = 1 << 30

// measureBacklog returns the time in which a replica's primary has last overwritten its backlog, or 0 if the backlog outlasts a stop.
func measureBacklog(meter *driver.SpanMeter, a *answers, now time.Time) time.Duration {
	if a.Primary == nil || a.chained() {
		return 0
	}
	info := a.Primary.Info
	return meter.Span(info.text("master_replid"), info.number("master_repl_offset"), info.number("repl_backlog_size"), now)
}

// shortBacklog returns the warning about a backlog that spans less than a stop, or nil. Only a replica that loads an RDB file knows where to
// resume, so no backlog would spare the others their full sync.
func shortBacklog(a *answers) *reason.Reason {
	if a.BacklogSpan == 0 || a.Own.persistence() != "rdb" || a.Primary.Info.number("used_memory") < costlyCopy {
		return nil
	}
	return reason.New(record.ReasonMayNotCatchUp, "its primary %s overwrites its backlog within %s, so it may need a full sync after a stop",
		reason.Named(a.Primary.Address), driver.RoundSpan(a.BacklogSpan)).
		On("repl-backlog-size").Advise("raise repl-backlog-size on all servers of the shard, or wait for a time with fewer writes")
}
