package datastore

import (
	"cmp"
	"context"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// serverDown returns the error of a failed start. It has the cause that the server's log reports, the place of the entry that ended
// the server, and the last status before. The text of that entry leaves the node only if the agent's file allows that.
func (a *attempt) serverDown(ctx context.Context, proof *reason.Reason) error {
	a.syncLog(ctx)
	// All tries since the restart count, because the last try of a crash loop may not have reached its error yet.
	logs := a.server.log.read(ctx, a.server.log.position())
	found := search(logs)
	proof = a.server.withStruggle(proof, a.watch)
	err := agent.Coded(record.CodeServerDown, reason.Wrap(withCause(found.Down, []record.NodeReason{proof.Value()})...))
	err.LogCommand, err.LogPlace = cmp.Or(found.command, a.server.log.command()), found.place
	err.Instead = Logs().Instead(found.Down)
	// The agent writes to the standard output, because a run quotes the standard error as what a command has printed.
	for _, log := range logs {
		if log.err != nil {
			a.call.Say("%s cannot be read: %s", log.name, log.err)
		} else if tail := log.entries.Tail(); a.file.ShowLog && found.place == "" && len(tail) > 0 {
			a.call.Say("the end of %s:\n%s", log.name, excerpt(tail, a.call.Hide))
		}
	}
	if a.file.ShowLog && found.place != "" {
		err.LogEntry = excerpt(found.Ending.Lines, a.call.Hide)
		a.call.Say("the error in %s:\n%s", found.place, err.LogEntry)
	}
	return err
}

// withLog adds what the server's log reports to the error of a failed restart, if the server does not answer but may still run.
func (a *attempt) withLog(ctx context.Context, failure *reason.Reason) error {
	a.syncLog(ctx)
	found := search(a.server.log.read(ctx, a.server.log.position()))
	cause, command := found.Running, a.server.log.command()
	if found.Ending.Certain {
		cause, command = found.Down, found.command
	}
	if cause != "" {
		failure = reason.Errorf("%w; its log reports %s", failure, cause)
	}
	if command != "" {
		failure = failure.Advise("read its log with `%s` on the node", command)
	}
	return failure
}

// withStruggle adds to a proof the last status that a new process had during the watch, before it was down.
func (s *server) withStruggle(proof *reason.Reason, watch *startWatch) *reason.Reason {
	last := s.struggle.Load()
	if last != nil && last.at.After(watch.began) && (last.of == start{} || last.of != watch.before) && !last.why.Empty() {
		if seen := last.why.Consequence(last.why.Value().Cause); !strings.Contains(proof.Error(), seen.Error()) {
			return reason.Errorf("%w; its last status before that was: %w", proof, seen)
		}
	}
	return proof
}

func (a *attempt) syncLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, a.file.Timeout)
	defer cancel()
	a.host.Open(a.server.log.all().Ref).SyncLog(ctx)
}

// credential matches the rest of a line from a word that may introduce a password. Servers quote the lines of their files that
// they reject, and the agent does not know every password in those files.
var credential = regexp.MustCompile(`(?i)((?:pass|pwd|auth|secret|token|identified|'user\b)[\w-]*)[^\w-].*`)

// excerpt returns lines of a log without likely passwords. hide() masks the known secrets first, because a cut could split them.
func excerpt(lines []logcause.Line, hide func(string) string) string {
	const maxLine = 1000 // bytes; MongoDB's message comes after about 450
	texts := make([]string, len(lines))
	for i, line := range lines {
		texts[i] = line.Text
	}
	texts = strings.Split(hide(strings.Join(texts, "\n")), "\n")
	for i, text := range texts {
		texts[i] = record.CleanText(credential.ReplaceAllString(record.WithoutLogins(text), "$1 ***"), maxLine)
	}
	return strings.Join(texts, "\n")
}
