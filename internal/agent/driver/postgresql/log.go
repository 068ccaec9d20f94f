package postgresql

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:  []string{"LOG: *starting PostgreSQL"},
	Ready:    []string{"LOG: *is ready to accept"},
	Stopping: []string{"LOG: *received * shutdown request"},
	Stopped:  []string{"LOG: *database system is shut down"},
	Survived: []string{"FATAL:  could not connect to the primary server", "FATAL:  could not * WAL stream"}, // the WAL receiver
	Signs: logcause.Signs{
		logcause.RefusedLogin: {"could not connect to the primary server*authentication failed", "could not connect to the primary server*no password supplied",
			"could not connect to the primary server*pg_hba.conf"},
		logcause.MissingSegment: {"could not receive data from WAL stream*has already been removed",
			"could not start WAL streaming*can no longer access replication slot"},
	},
	FatalSigns: logcause.Signs{
		logcause.MissingPermission: {"data directory*has wrong ownership"},
		logcause.LoosePermissions:  {"data directory*has invalid permissions", "has group or world access"},
		logcause.BadSetting: {"unrecognized configuration parameter", "LOG: *invalid value for parameter", "LOG: *is outside the valid range for parameter",
			"LOG: *parameter * requires a ", "syntax error in file", "FATAL: *could not load *hba.conf", "FATAL: *requires *wal_level",
			"FATAL: *exists, but *wal_level* <", "FATAL: *configuration file * contains errors", "FATAL: *because of insufficient parameter settings"},
	},
}
