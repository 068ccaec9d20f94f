package mysql

import "github.com/replicante-io/playbooks/internal/agent/logcause"

// dialect has the server's own words in its log.
var dialect = logcause.Dialect{
	Started:      []string{"Starting MariaDB", "mysqld*starting as process"},
	Ready:        []string{": ready for connections"},
	Stopping:     []string{": Normal shutdown", "Received SHUTDOWN from user"},
	Stopped:      []string{": Shutdown complete"},
	AboutClients: []string{"Aborted connection", "[Warning]*Access denied for user"},
	Survived:     []string{"Version: '*socket: ", "Slave I/O", "Slave SQL", "Replica I/O", "Replica SQL", "Plugin group_replication reported"},
	Echoes: []string{"[Server] Aborting", "[ERROR] Aborting", "registration as a STORAGE ENGINE failed", "Plugin initialization aborted",
		"Unknown/unsupported storage engine: InnoDB"},
	// Galera prints the exit status of a script as if it were an error of the operating system.
	FalseErrors:  []string{"Process completed with error", "SST failed: ", "SST request failed", "Requesting state transfer failed", "State transfer request failed"},
	CrashReports: []string{" got signal "},
	Signs: logcause.Signs{
		logcause.RefusedLogin:   {"Slave I/O*Access denied for user", "Replica I/O*Access denied for user"},
		logcause.MissingSegment: {"Got fatal error 1236*Could not find first log file name", "Got fatal error 1236*purged"},
	},
	FatalSigns: logcause.Signs{
		logcause.BadSetting: {"[ERROR]*unknown variable", "[ERROR]*unknown option", "[ERROR]*Error while setting value", "Fatal error in defaults handling"},
	},
}
