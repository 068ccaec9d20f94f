package postgresql

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// upstreamError is the error of an upstream server that cannot be queried.
type upstreamError struct {
	address string
	err     error
}

func (e *upstreamError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the reason, which wraps e.err.
func (e *upstreamError) Unwrap() error {
	member := pg.Failed(e.address, e.err)
	why := reason.New(record.ReasonPrimaryLost, "%s, from which it replicates, cannot be queried: %w", member, driver.Brief(e.err))
	if member.State == "" {
		return why.On("query")
	}
	return why
}

// primaryOutage returns a sentence if the error of chainAbove() proves that the last known primary accepts no connections, or else "".
func (p *postgresql) primaryOutage(err error) string {
	if failed, ok := errors.AsType[*upstreamError](err); ok && failed.address == p.primary && pg.Outage(err) != "" {
		return "The primary at " + p.primary + " " + pg.Outage(err) + "."
	}
	return ""
}

// watchShutdown returns nil unless this server was the primary, and now rejects connections because it shuts down.
func (p *postgresql) watchShutdown(message string) *pg.Shutdown {
	if p.primary != p.config.Address || !strings.Contains(message, "shutting down") {
		return nil
	}
	if machine.StartID(p.stopping) == "" {
		p.stopping, _ = p.config.Listener(p.config.Address) // after an error the PID is 0, which has no children
	}
	return new(pg.WatchShutdown(p.stopping))
}

func (p *postgresql) Stopping(_ context.Context, pid int) *reason.Reason { return pg.Stopping(pid) }

// judgeWrites reports whether the primary takes writes.
func judgeWrites(a *answers, f *driver.Facts) {
	switch {
	case a.Shutdown != nil:
		f.WritesDown(reason.New(record.ReasonStopping, "%s", a.Shutdown.Cause()).Advise("%s", a.Shutdown.Advice))
	case a.Outage != "":
		f.WritesDown(a.chainError().Consequence(a.Outage).Advise("Writes resume when the primary is back. If it stays away, read its log."))
	case a.Own == nil:
	case !a.Own.Standby:
		judgeCommits(a, a.Own, f)
	case len(a.Chain) == 1 && a.Own.Receiver != nil: // only a standby that streams directly from the primary has measured the primary's senders
		judgeCommits(a, a.Chain[0], f)
	}
}

// judgeCommits reports whether a running primary can finish its commits. A synchronous standby that is connected but behind counts
// as an outage only while a commit is seen waiting.
func judgeCommits(a *answers, primary *server, f *driver.Facts) {
	confirming, needed := primary.confirming(), primary.synchronous().needed
	caughtUp, behind := a.splitSenders(confirming)
	tooFew := len(confirming) < needed
	switch {
	case tooFew && pg.WaitsForStandbys(primary.Settings["synchronous_commit"]), primary.CommitWaits && (tooFew || len(behind) > 0):
		why := pg.CommitsWait("synchronous_standby_names", reason.Join(primary.awaited(behind), ", ")).Lacking(max(1, needed-len(caughtUp)))
		if a.Rival != "" {
			why = a.splitBrain(why.Value().Cause).Advise("%s", why.Value().Advice)
		}
		f.WritesDown(why)
	case len(caughtUp) >= needed || !pg.WaitsForStandbys(primary.Settings["synchronous_commit"]):
		f.WritesUp()
	}
}

// confirming returns the senders whose client can confirm commits.
func (s *server) confirming() []sender {
	return slices.DeleteFunc(slices.Clone(s.Senders), func(to sender) bool { return to.Priority == 0 || to.State != "streaming" })
}
