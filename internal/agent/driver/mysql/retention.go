package mysql

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// retention measures how long other members keep the log that this server would need after a stop. It remembers how far the server was
// at earlier status checks. If the log has since lost such a position, a stop at that time would have been too long.
type retention struct {
	history string      // identifies the log
	samples []logSample // the oldest first
}

type logSample struct {
	at   time.Time
	next int64 // the number of the first transaction or log file that the server would need
}

// observe adds a sample, and returns the age of the newest one that the log no longer reaches, or 0.
func (r *retention) observe(history string, now time.Time, next, oldestKept int64) (span time.Duration) {
	if history != r.history {
		*r = retention{history: history}
	}
	r.samples = slices.DeleteFunc(r.samples, func(s logSample) bool { return now.Sub(s.at) > driver.StopTime })
	for _, s := range r.samples {
		if s.next < oldestKept {
			span = now.Sub(s.at)
		}
	}
	if len(r.samples) == 0 || now.Sub(r.samples[len(r.samples)-1].at) >= time.Second {
		r.samples = append(r.samples, logSample{now, next})
	}
	return span
}

// measureCache returns the span of the longest cache among the other Galera nodes, or 0 if that outlasts a stop. A node that has just
// started may have an empty cache, which says nothing about the cache's size.
func (r *retention) measureCache(own *server, nodes []reply, now time.Time) time.Duration {
	var oldest []int64
	for _, node := range nodes {
		s := node.Server
		if s == nil || !s.isSynced() {
			continue
		}
		first := s.number("wsrep_local_cached_downto")
		if first > s.number("wsrep_last_committed") || len(r.samples) > 0 && time.Duration(s.number("uptime"))*time.Second < now.Sub(r.samples[0].at) {
			first = 0
		}
		oldest = append(oldest, first)
	}
	if len(oldest) == 0 || !own.isSynced() {
		*r = retention{}
		return 0
	}
	return r.observe(own.galeraMark()+own.startID(), now, own.number("wsrep_last_committed")+1, slices.Min(oldest))
}

// measureLogs returns how long a source keeps its binary logs, or 0 if they outlast a stop. It lists them only if their size is limited.
func (r *retention) measureLogs(ctx context.Context, source *server, end position, now time.Time) time.Duration {
	if expiry := time.Duration(source.number("binlog_expire_logs_seconds")) * time.Second; expiry > 0 && expiry < driver.StopTime && source.Variables["binlog_expire_logs_auto_purge"] != "OFF" {
		return expiry
	}
	if max(source.number("max_binlog_total_size"), source.number("binlog_space_limit")) == 0 || end.File == 0 {
		return 0
	}
	logs, err := source.query(ctx, "SHOW BINARY LOGS")
	if err != nil || len(logs) == 0 {
		return 0
	}
	return r.observe(source.id()+" "+source.startID(), now, end.File, newPosition(logs[0]["log_name"], 0, "").File)
}

// shortLog returns the warning about a log that spans less than a stop, or nil.
func shortLog(a answers) *reason.Reason {
	span := driver.RoundSpan(a.LogSpan)
	switch {
	case a.LogSpan == 0:
		return nil
	case a.Own.isGalera():
		return reason.New(record.ReasonMayNotCatchUp, "the other nodes cache the writes of less than %s, so it may need a full state transfer after a stop", span).
			On("gcache").Advise("raise gcache.size in wsrep_provider_options, or wait for a time with fewer writes")
	case a.Own.isGroup():
		return reason.New(record.ReasonMayNotCatchUp, "another member keeps binary logs for less than %s, so it may need a new copy after a stop", span).
			On("binary logs").Advise("raise binlog_expire_logs_seconds on all members")
	}
	return reason.New(record.ReasonMayNotCatchUp, "its source %s keeps binary logs for less than %s, so it may need a new copy after a stop", reason.Named(a.Own.sourceAddress()), span).
		On("binary logs").Advise("raise binlog_expire_logs_seconds on that server, or the limit of the logs' total size")
}
