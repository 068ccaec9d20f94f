package redis

import (
	"context"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// LogFile implements driver.LogFinder. A server or a Sentinel opens its log anew for each line.
func (r *redis) LogFile(ctx context.Context, p *needs.Process) string {
	var path string
	if !runsSentinel(p.PID) {
		path = r.own().ConfigGet(ctx, "logfile").Val()["logfile"] // after an error, the log is unknown
	} else if r.sentinel != nil {
		files, _ := r.sentinelFiles(ctx, p, anyVersion)
		path, _ = files.Last("logfile")
	}
	if path == "" {
		return ""
	}
	return p.Now.Path(path)
}
