package logcause

import (
	"regexp"
	"strings"
)

// form is the format of a line.
type form int

const (
	plain   form = iota // no format is recognized
	leveled             // a line with the name of a level, as MySQL, Java, Patroni and etcd 3.4 write it
	jsonObject
	postgresql
	postgresqlDetail // a further line of an entry, such as HINT
	python
	redis
	systemd
)

const traceback = "Traceback (most recent call last):"

var (
	redisLine = regexp.MustCompile(`^(\d+):(?:signal-handler|[A-Z] \d+ \w+ [\d :.]+ ([-.*#])) `)
	// The prefix of PostgreSQL is a setting. It usually has the process ID in brackets, and USER@DATABASE for a session.
	postgresqlLine = regexp.MustCompile(`^(.{0,200}?)\b(DEBUG\d?|INFO|NOTICE|LOG|WARNING|ERROR|FATAL|PANIC|DETAIL|HINT|CONTEXT|STATEMENT|QUERY|LOCATION):  (?:[0-9A-Z]{5}: )?(.*)`)
	postgresqlPID  = regexp.MustCompile(`\[(\d+)[\]-]`)
	session        = regexp.MustCompile(`[\w\]]@[\w\[]|user=[^,\s]`)
	childExit      = regexp.MustCompile(`process \(PID (\d+)\) (?:exited with exit code|was terminated by)`)
	// trouble matches what PostgreSQL logs as LOG before it gives up with a more general FATAL.
	trouble = regexp.MustCompile(`^(could not|cannot|invalid|unrecognized|syntax error|parameter |skipping missing)|is outside the valid range`)

	jsonLevel   = regexp.MustCompile(`"(?:s|level|log\.level|error_severity)": ?"(\w+)"`)
	jsonSession = regexp.MustCompile(`"ctx":"conn\d`)
	jsonBackend = regexp.MustCompile(`"backend_type":"(client backend|not initialized|walsender)"`) // PostgreSQL's jsonlog
	systemdLine = regexp.MustCompile(`^(\S+\.service: |(Starting|Started|Stopping|Stopped|Failed to start) \S+\.service)`)
	levelName   = regexp.MustCompile(`^.{0,120}?(?:\b(TRACE|DEBUG|INFO|NOTICE|DEPRECATION|WARN|WARNING|ERROR|SEVERE|FATAL|CRITICAL)\b|` +
		`\[(Note|System|Warning|Error)\]| ([DINWEC]) \| |\blevel=(\w+))`)
	// runtimeError matches the first line with which a runtime gives up.
	runtimeError = regexp.MustCompile(`^(panic: |fatal error: |Exception in thread "main"|uncaught exception in thread \[main|Error occurred during init|` +
		`Error: |\S+: error: |terminate called )`)
)

var levels = map[string]level{
	"w": warning, "warn": warning, "warning": warning,
	"e": failure, "error": failure, "severe": failure,
	"f": fatal, "c": fatal, "fatal": fatal, "critical": fatal, "panic": fatal, "dpanic": fatal,
}

// recognize returns the entry that a line would begin, with the level that its writer has given.
func recognize(line string) entry {
	if parts := redisLine.FindStringSubmatch(line); parts != nil {
		e := entry{form: redis, pid: parts[1]}
		if parts[2] == "#" {
			e.level = failure
		}
		return e
	}
	if strings.HasPrefix(line, "{") {
		if parts := jsonLevel.FindStringSubmatch(line); parts != nil {
			e := entry{form: jsonObject, level: levels[strings.ToLower(parts[1])], hasError: strings.Contains(line, `"error":`)}
			if jsonSession.MatchString(line) && e.level < failure { // MongoDB's other members log in as __system
				e.client, e.hasError = !strings.Contains(line, `"__system"`), false
			} else if jsonBackend.MatchString(line) && parts[1] != "PANIC" {
				e.client = true
			}
			return e
		}
	}
	if strings.Contains(line, ":  ") {
		if parts := postgresqlLine.FindStringSubmatch(line); parts != nil {
			return recognizePostgreSQL(parts[1], parts[2], parts[3])
		}
	}
	switch {
	case systemdLine.MatchString(line):
		return entry{form: systemd}
	case strings.HasPrefix(line, traceback):
		return entry{form: python, level: fatal}
	case strings.HasPrefix(line, "ERROR: "): // a logger would have written the time
		return entry{form: plain, level: failure}
	case runtimeError.MatchString(line):
		return entry{form: leveled, level: fatal}
	}
	if parts := levelName.FindStringSubmatch(line); parts != nil {
		return entry{form: leveled, level: levels[strings.ToLower(strings.Join(parts[1:], ""))]}
	}
	return entry{level: unmarked}
}

func recognizePostgreSQL(prefix, name, message string) entry {
	e := entry{form: postgresql}
	if pid := postgresqlPID.FindStringSubmatch(prefix); pid != nil {
		e.pid = pid[1]
	}
	switch name {
	case "DETAIL", "HINT", "CONTEXT", "STATEMENT", "QUERY", "LOCATION":
		return entry{form: postgresqlDetail, client: true} // as an entry of its own, it has lost its beginning
	case "PANIC":
		e.level = fatal
		return e
	case "FATAL":
		e.level = fatal
	case "WARNING":
		e.level = warning
	case "LOG":
		if strings.Contains(message, ") was terminated by ") {
			e.level = failure
		} else if trouble.MatchString(message) {
			e.level = unmarked
		}
	}
	// An ERROR ends only a statement.
	e.client = name == "ERROR" || session.MatchString(prefix) || sessionMessage.MatchString(message)
	return e
}

// sessionMessage matches what PostgreSQL logs about a client, for a log whose prefix does not show that.
var sessionMessage = regexp.MustCompile(`^(statement: |execute |duration: |connection |role "|database "|no pg_hba.conf entry|pg_hba.conf rejects|` +
	`\w+ authentication failed|the database system is (starting up|shutting down|in recovery|not )|terminating |canceling |sorry, too many|` +
	`too many connections|remaining connection slots|number of requested standby|unsupported frontend|invalid (length of )?startup packet|` +
	`permission denied for|could not (accept SSL|send data to client|receive data from client))`)

// quotesStatement reports whether a further line of PostgreSQL's entry shows what a client has sent.
func quotesStatement(line string) bool {
	return matchesAny(line, []string{"STATEMENT:  ", "QUERY:  ", "DETAIL:  parameters", "DETAIL:  Failed process was running"}) ||
		strings.Contains(line, "CONTEXT:  ") && !matchesAny(line, []string{"CONTEXT:  line * of configuration file", "CONTEXT:  WAL redo"})
}

// aboutClients marks the entries that quote a client, or that are about its connection.
var aboutClients = []string{
	"Error accepting a client connection", "Accepting client connection", "Possible SECURITY ATTACK", // Redis
	`"Slow query"`,                                                                                       // MongoDB
	"auth: permission denied", "etcdserver: permission denied", "rejected connection on client endpoint", // etcd
	"Aborted connection", "[Warning]*Access denied for user", // MariaDB and MySQL
	"Error when handling request", "Unexpected error handling request", "Closing socket for", // Kafka
	"r.suppressed", // OpenSearch
}

// events has the patterns of the entries with which a server, or systemd, reports each event.
var events = map[event][]string{
	started: {
		"oO0OoO0OoO0Oo * is starting", "LOG: *starting PostgreSQL", "Starting MariaDB", "mysqld*starting as process", `"MongoDB starting"`,
		"etcdmain: etcd Version", `"starting an etcd server"`, "Registered*kafka:type=kafka.Log4jController", "version[*pid[",
		"Starting *.service",
	},
	ready: {
		"Ready to accept connections", " Sentinel ID is ", "LOG: *is ready to accept", ": ready for connections", `"Waiting for connections"`,
		"ready to serve client requests", "Kafka Server started", "Node*] started",
	},
	stopping: {
		"scheduling shutdown", "User requested shutdown", "LOG: *received * shutdown request", ": Normal shutdown", "Received SHUTDOWN from user",
		`"Received signal"`, "received * signal, shutting down", "received signal; shutting down", "Terminating process due to signal",
		"Stopping *.service",
	},
	stopped: {
		"is now ready to exit", "LOG: *database system is shut down", ": Shutdown complete", `"Shutting down"*"exitCode"`,
		"App info kafka.server*unregistered", "Node*] closed", "Stopped *.service",
	},
}

// survived marks the entries that have the level of an error, but after which the server goes on.
var survived = []string{
	"# WARNING", "# Warning: no config file", "version=*just started", "# Configuration loaded", "# Server initialized", "Failed to write PID file", // Redis
	"# You requested maxclients", "# Server can't set maximum open files", "# Current maximum open files", "# +", "# -",
	"FATAL:  could not connect to the primary server", "FATAL:  could not * WAL stream", // PostgreSQL's WAL receiver
	"Version: '*socket: ", "Slave I/O", "Slave SQL", "Replica I/O", "Replica SQL", // MariaDB and MySQL
	"setting up serving from embedded etcd failed",                                                               // etcd, at each stop
	"ERROR: postmaster is not running", " - no response", " - rejecting connections", " - accepting connections", // Patroni
	"Picked up *JAVA", // Java
}

// lastErrors marks the entries that end a start, although neither their level nor their words say so.
var lastErrors = []string{
	".service: Failed at step", ".service: Failed to ", "killed by the OOM killer", "Failed with result 'oom-kill'", "status=4/ILL", // systemd
	"Read security file failed",                                      // MongoDB
	"failed to verify flags", "permanently removed from the cluster", // etcd
}

// echoes marks the entries that only pass an earlier error on.
var echoes = []string{
	"[Server] Aborting", "[ERROR] Aborting", "registration as a STORAGE ENGINE failed", "Plugin initialization aborted",
	"Unknown/unsupported storage engine: InnoDB",                                                                            // MariaDB and MySQL
	`"Fatal assertion"`, "aborting after fassert", `"Writing fatal message"*"\n"}`, `"Writing fatal message"*Got signal: 6`, // MongoDB
	"OpenSearch did not exit normally", "Could not create the Java Virtual Machine", "A fatal exception has occurred",
}

// falseErrors marks the lines in which Galera prints the exit status of a script as if it were an error of the operating system.
var falseErrors = []string{"Process completed with error", "SST failed: ", "SST request failed", "Requesting state transfer failed", "State transfer request failed"}

// crashReports marks the entries whose further lines are a stack or a dump.
var crashReports = []string{" got signal ", "crashed by signal"}
