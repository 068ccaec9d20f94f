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
