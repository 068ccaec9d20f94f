package redis

import (
	"context"

	"github.com/replicante-io/playbooks/internal/agent/logcause"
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

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:      []string{"oO0OoO0OoO0Oo * is starting"},
	Ready:        []string{"Ready to accept connections", " Sentinel ID is "},
	Stopping:     []string{"scheduling shutdown", "User requested shutdown"},
	Stopped:      []string{"is now ready to exit"},
	AboutClients: []string{"Error accepting a client connection", "Accepting client connection", "Possible SECURITY ATTACK"},
	Survived: []string{"# WARNING", "# Warning: no config file", "version=*just started", "# Configuration loaded", "# Server initialized",
		"Failed to write PID file", "# You requested maxclients", "# Server can't set maximum open files", "# Current maximum open files", "# +", "# -"},
	CrashReports: []string{"crashed by signal"},
	Signs: logcause.Signs{
		logcause.RefusedLogin: {"Unable to AUTH to MASTER", "Unexpected reply to PSYNC from master: -NOAUTH", "Unexpected reply to PSYNC from master: -NOPERM",
			"Unable to AUTH to PRIMARY", "Unexpected reply to PSYNC from primary: -NOAUTH", "Unexpected reply to PSYNC from primary: -NOPERM"},
		logcause.MissingPermission: {"synchronization: Permission denied"}, // a replica cannot store the data of its primary
	},
	FatalSigns: logcause.Signs{
		logcause.OpenFilesLimit: {"'ulimit -n' of * is not enough"},
		logcause.BadSetting:     {"FATAL CONFIG FILE ERROR", "Aborting * startup because of ACL errors"},
	},
}
