package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxParallel is how many servers are inspected at a time. An inspection mostly waits.
	maxParallel = 16
	// serverTimeout ends the inspection of one of several servers. A replica whose primary hangs takes about 40 s.
	serverTimeout = time.Minute
)

// severalServers are the servers that match the flags. As an error, it says that a login needs one of them.
type severalServers []datastore.Found

func (s severalServers) Error() string {
	return fmt.Sprintf("this machine has %d datastores, and a login is meant for one:%s\nChoose a server by adding its flags to the command",
		len(s), login.List(s.bySocket()))
}

// bySocket returns the servers with their sockets as addresses, because a socket may be the only way in.
func (s severalServers) bySocket() []datastore.Found {
	found := slices.Clone(s)
	for i, f := range found {
		if f.Socket != "" && f.SocketPID == f.PID {
			found[i].Address = f.Socket
		}
	}
	return found
}

func (s severalServers) choices() (choices []Choice) {
	for _, f := range s.bySocket() {
		choices = append(choices, Choice{f.Driver, f.Address})
	}
	return choices
}

// inspect inspects the servers in parallel, and returns the machine's report.
func (s severalServers) inspect(ctx context.Context, inspectOne func(context.Context, datastore.Found) *Report) *Report {
	reports := make([]*Report, len(s))
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, server := range s {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, serverTimeout)
			defer cancel()
			reports[i] = inspectOne(ctx, server)
			return nil
		})
	}
	_ = group.Wait() // a failure is part of its server's report
	r := summarize(reports)
	r.Choices = s.choices()
	return r
}

// summarize returns the report of the worst server, with all reports in Servers.
func summarize(reports []*Report) *Report {
	worstFirst := []State{Critical, Warning, Unknown, OK}
	slices.SortStableFunc(reports, func(a, b *Report) int { return slices.Index(worstFirst, a.State) - slices.Index(worstFirst, b.State) })
	worst := *reports[0]
	worst.Servers = reports
	return &worst
}

// printServers writes a line for each server, and then their reports.
func (r *Report) printServers(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range r.Servers {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", s.State, escape.Text(s.Name), escape.Text(cmp.Or(s.Server.Product, s.driver)), escape.Text(s.gist()))
	}
	err := w.Flush()
	for _, s := range r.Servers {
		fmt.Fprintf(out, "\n== %s ==\n", escape.Text(s.Name))
		err = cmp.Or(err, s.Print(out))
	}
	return err
}

// gist is the summary, or the cause if the worst finding is about the next start. The headlines of those are all alike.
func (r *Report) gist() string {
	if len(r.Findings) > 0 && slices.Contains([]record.FindingCode{record.FindingBadStart, record.FindingBadBoot, record.FindingRestartRisky}, r.Findings[0].Code) {
		cause, _ := r.Findings[0].Data["cause"].(string)
		return cmp.Or(strings.TrimSuffix(cause, "."), r.Summary)
	}
	return r.Summary
}
