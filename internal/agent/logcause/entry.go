package logcause

import (
	"regexp"
	"slices"
	"strings"
)

// entry is one message of a log.
type entry struct {
	reader *Reader
	lines  []Line // never empty; without stack frames
	form   form
	level  level
	event  event
	pid    string // "" if the log does not tell

	client   bool // true if a client can choose the entry's text, or cause it
	hasError bool // true for a JSON entry with the field "error", whatever its level
	cut      bool // true once the rest of the entry is a stack, a dump or a help text

	atTraceback bool // true if the next line is the outermost frame of a Python traceback
}

func (e entry) head() string { return e.lines[0].Text }

// level says how an entry bears on the end of its process. It starts from the level that the server has given.
type level int

const (
	routine  level = iota
	warning        // a problem that the server survives
	unmarked       // a message without a level, which may be the last words of a program
	failure        // an error that may end the process
	fatal          // an error that ends the process
)

// event is a step in the life of a server.
type event int

const (
	none event = iota
	started
	ready
	stopping // it was told to stop
	stopped
)

// Parse splits a log into entries. It recognizes the format of each line, because a journal mixes the output of several programs.
func (r *Reader) Parse(log string) Log {
	p := parser{reader: r}
	number := 0
	for text := range strings.Lines(log) {
		number++
		if strings.TrimSpace(text) != "" {
			p.add(Line{number, strings.TrimRight(text, "\r\n")})
		}
	}
	p.judgeSessions()
	return p.log
}

type parser struct {
	reader   *Reader
	log      Log
	stopping bool // true while a server stops because it was told to
}

func (p *parser) add(line Line) {
	e := recognize(line.Text)
	if n := len(p.log); n > 0 && p.log[n-1].continuesWith(line.Text, e) {
		p.log[n-1].extend(line)
		return
	}
	e.reader, e.lines, e.cut = p.reader, []Line{line}, p.reader.marks(line.Text, crashReports)
	e.client = e.client || p.reader.marks(line.Text, aboutClients)
	if !e.client {
		e.event = p.reader.eventOf(line.Text)
		e.weigh()
	}
	switch {
	case e.event != none:
		p.stopping = e.event == stopping
	case p.stopping && e.level == failure:
		e.level = warning
	}
	p.log = append(p.log, e)
}

// finalWords are the words with which an error says that the process ends.
var finalWords = regexp.MustCompile(`(?i)\b(fatal|abort(ing)?|exiting|terminating|halting|unrecoverable|crashed by signal|got signal|segmentation fault|` +
	`illegal instruction|uncaught exception in thread \[main|shutdown broker|checks failed|node validation exception)\b`)

// weigh corrects the level that the server has given, by what the entry says.
func (e *entry) weigh() {
	line := e.head()
	isSetting := func(s sign) bool { return s.cause == BadSetting }
	switch {
	case e.reader.marks(line, lastErrors):
		e.level = fatal
	case e.event != none || e.reader.marks(line, survived):
		e.level, e.hasError = routine, false
	case e.level >= unmarked && finalWords.MatchString(line):
		e.level = fatal
	case e.level == failure && e.cause(isSetting) != "", e.level == unmarked && e.form == plain && e.cause(isSetting) != "":
		e.level = fatal
	}
}

var (
	// exception matches the line with which Java or Python names an exception.
	exception = regexp.MustCompile(`^(Caused by: |[\w$.]*(Exception|Error|Throwable)(: |\[|$))`)
	// frame matches a stack frame of Java, Python or Galera.
	frame = regexp.MustCompile(`^(\s+at \S|\s+\.\.\. \d+ (more|common)|  File ")`)
	// stackBegins matches a line after which an entry has only a stack, a dump or a help text.
	stackBegins = regexp.MustCompile(`^(goroutine \d+ |runtime stack:|-+ STACK TRACE|[Uu]sage:|For complete error details|ERROR: \w+ did not exit|` +
		`uncaught exception in thread \[Thread)`)
)

// continuesWith reports whether a line belongs to the entry. The argument "own" is what the line would be as an entry of its own.
func (e entry) continuesWith(line string, own entry) bool {
	switch {
	case line[0] == '\t' || line[0] == ' ':
		return true
	case e.form == postgresql:
		return own.form == postgresqlDetail
	case e.form == jsonObject, !e.cut && e.reader.marks(e.head(), echoes):
		return false
	case own.form == python: // a traceback explains the entry before it, unless that is a notice
		return e.form == python || e.form == leveled && e.level > routine
	case own.form == plain && (e.cut && own.level == unmarked || stackBegins.MatchString(line)), strings.HasPrefix(line, "Caused by: "):
		return true
	case exception.MatchString(line) && !strings.HasPrefix(line, "Error: "):
		return e.event == none && e.form != systemd && (e.form != plain || e.level >= failure)
	}
	isError := e.level == fatal || e.level == failure && e.form != plain
	return own.form == plain && isError && e.form != redis && e.form != systemd
}

func (e *entry) extend(line Line) {
	e.cut = e.cut || stackBegins.MatchString(line.Text)
	quotesClient := e.form == postgresql && quotesStatement(line.Text)
	if quotesClient && !strings.Contains(e.head(), "PANIC:  ") {
		e.client = true
	}
	e.cut = e.cut || quotesClient
	isSource := strings.HasPrefix(line.Text, "    ") && e.form == python
	if e.form == postgresql && e.level == routine && strings.Contains(line.Text, "configuration file") {
		e.level = unmarked // an error in pg_hba.conf
	}
	if strings.HasPrefix(line.Text, traceback) {
		e.form = python
	}
	if e.atTraceback && strings.HasSuffix(line.Text, ", in <module>") { // nothing has caught an exception that has reached the main program
		e.level = fatal
	}
	e.atTraceback = strings.HasPrefix(line.Text, traceback)
	const maxKept = 10 * maxLines
	repeats := func(l Line) bool { return l.Text == line.Text }
	if !e.cut && !isSource && !frame.MatchString(line.Text) && len(e.lines) < maxKept && !slices.ContainsFunc(e.lines, repeats) {
		e.lines = append(e.lines, line)
	}
}

// judgeSessions sorts out PostgreSQL's FATAL entries. Each ends its process, but most processes are the sessions of clients. Only the
// postmaster counts, and a process whose exit the postmaster reports.
func (p *parser) judgeSessions() {
	exited := map[string]bool{}
	for _, e := range p.log {
		if pid := childExit.FindStringSubmatch(e.head()); pid != nil && e.form == postgresql && !e.client {
			exited[pid[1]] = true
		}
	}
	postmaster := ""
	for i := range p.log {
		switch e := &p.log[i]; {
		case e.event == started || e.event == ready || e.event == stopping:
			postmaster = e.pid
		case e.event == stopped:
			postmaster = ""
		case e.form != postgresql || !strings.Contains(e.head(), "FATAL:  "):
		case e.pid != "" && postmaster != "" && e.pid != postmaster && !exited[e.pid]:
			e.level, e.client = warning, e.client || !strings.Contains(e.head(), "FATAL:  could not ")
		}
	}
}
