package inspect

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/replicante-io/playbooks/agent/datastore"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// State is the overall result, in the terms of the monitoring plugins.
type State string

// The states, in the order of their exit codes.
const (
	OK       State = "OK"
	Warning  State = "WARNING"
	Critical State = "CRITICAL"
	Unknown  State = "UNKNOWN"
)

// ExitCode returns the exit code that a monitoring plugin has for the state.
func (s State) ExitCode() int { return slices.Index([]State{OK, Warning, Critical, Unknown}, s) }

// Report is the result of an inspection, and its form in JSON.
type Report struct {
	State   State  `json:"state"`
	Summary string `json:"summary"`
	// Details continues the summary of an inspection that has failed.
	Details string `json:"details,omitempty"`
	Server  Server `json:"server,omitzero"`

	Findings    []Finding              `json:"findings"`
	Changes     []record.SettingChange `json:"changes,omitempty"` // of a restart in place
	MoreChanges int                    `json:"more_changes,omitempty"`
	// NotChecked lists the gaps of this inspection. NeedsAgent lists what no inspection can know.
	NotChecked  []string `json:"not_checked,omitempty"`
	NeedsAgent  []string `json:"needs_agent,omitempty"`
	LoginSentTo []string `json:"login_sent_to,omitempty"`
	// ReplicationLoginSentTo lists the members that got the password in the server's own files.
	ReplicationLoginSentTo []string `json:"replication_login_sent_to,omitempty"`
}

// Server holds the facts of the inspected server.
type Server struct {
	Driver       string        `json:"driver"`
	Address      string        `json:"address"`
	Product      string        `json:"product,omitempty"`
	Version      string        `json:"version,omitempty"`
	Status       record.Status `json:"status"`
	Role         string        `json:"role,omitempty"`
	NeedsRestart string        `json:"needs_restart,omitempty"`
	OtherWork    []string      `json:"other_work,omitempty"`
}

// Finding is one problem of the server.
type Finding struct {
	Code  record.FindingCode `json:"code"`
	State State              `json:"state"`
	// ExplainedBy is the code of the finding whose repair would end this one. The text leaves such a finding out.
	ExplainedBy record.FindingCode `json:"explained_by,omitempty"`
	record.Explanation
	Data record.Document `json:"data,omitempty"`
}

var needsAgent = []string{
	"whether the cluster can spare this server, or has a second primary",
	"whether writes stall, or a replication slot is stuck",
	"which certificates and other files have changed since the server started",
}

// failed returns the report of an inspection that has no result.
func failed(err error) *Report {
	summary, details, _ := strings.Cut(login.WithFlags(err).Error(), "\n")
	return &Report{State: Unknown, Summary: summary, Details: details, Findings: []Finding{}}
}

// judge makes the report of an inspection. The argument hasLogin is false if no credentials were used, so that none can have been sent.
func judge(found datastore.Inspection, hasLogin bool, now time.Time) *Report {
	n := found.Node
	r := &Report{State: OK, Summary: "no problem found", Findings: []Finding{}, NeedsAgent: needsAgent, ReplicationLoginSentTo: found.ReplicationLoginSentTo,
		Server: Server{Driver: n.Upkeep.Driver, Address: n.NodeID, Product: n.Upkeep.Product, Version: n.StoreVersion, Status: n.Status,
			Role: n.Role, NeedsRestart: n.Upkeep.NeedsRestart}}
	for _, work := range n.Upkeep.OtherWork {
		r.Server.OtherWork = append(r.Server.OtherWork, work.What)
	}
	if hasLogin {
		r.LoginSentTo = append([]string{n.NodeID}, slices.DeleteFunc(found.LoginSentTo, func(member string) bool { return member == n.NodeID })...)
	}
	if restart := found.Restart; restart == nil {
		r.NotChecked = []string{"what a restart would do, because the server does not answer"}
	} else {
		r.Changes, r.MoreChanges = restart.Changes, restart.MoreChanges
		if restart.NotChecked != "" {
			r.NotChecked = []string{restart.NotChecked}
		}
	}
	codes := map[string]record.FindingCode{}
	for _, f := range condition.JudgeServer(n, now) {
		codes[f.ID] = f.Code
		state := Warning
		if f.Severity == record.SeverityError || f.Code == record.FindingNodeUnhealthy {
			state = Critical
		}
		r.Findings = append(r.Findings, Finding{f.Code, state, codes[f.ExplainedBy], text.ServerFinding(&f, now), f.Data})
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return b.State.ExitCode() - a.State.ExitCode() })
	switch {
	case len(r.Findings) > 0:
		r.State, r.Summary = r.Findings[0].State, r.Findings[0].Headline
	case len(r.NotChecked) > 0 && found.Unprivileged:
		r.State, r.Summary = Unknown, "cannot tell what a restart would do; run this command as root, or as the server's user"
	case len(r.NotChecked) > 0:
		r.Summary += ", but a restart was not fully checked"
	}
	return r
}

// Print writes the report for people. Its first line is that of a monitoring plugin.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%s: %s\n", r.State, r.Summary)
	if r.Details != "" {
		fmt.Fprintln(w, r.Details)
	}
	if r.Server.Address == "" {
		return w.Flush()
	}
	for i, f := range r.Findings {
		if f.ExplainedBy != "" {
			continue
		}
		if i > 0 {
			fmt.Fprintf(w, "\n%s: %s\n", f.State, f.Headline)
		}
		for _, line := range f.Details() {
			fmt.Fprintf(w, "  %s\n", line)
		}
	}
	r.printChanges(w)
	fmt.Fprintln(w)
	rows := func(label string, lines ...string) {
		for _, line := range lines {
			if line != "" {
				fmt.Fprintf(w, "%s\t%s\n", label, line)
				label = ""
			}
		}
	}
	s := r.Server
	rows("Server:", cmp.Or(s.Product, s.Driver)+" at "+s.Address)
	rows("Status:", strings.TrimSuffix(string(s.Status)+", "+s.Role, ", "))
	rows("Needs restart:", s.NeedsRestart)
	rows("Other work:", s.OtherWork...)
	rows("Login sent to:", r.logins()...)
	rows("Not checked:", r.NotChecked...)
	rows("Needs an agent:", r.NeedsAgent...)
	return w.Flush()
}

func (r *Report) logins() []string {
	lines := []string{strings.Join(r.LoginSentTo, ", ")}
	for _, member := range r.ReplicationLoginSentTo {
		lines = append(lines, member+" (the replication login in this server's files)")
	}
	return lines
}

func (r *Report) printChanges(w io.Writer) {
	if len(r.Changes) == 0 {
		return
	}
	fmt.Fprint(w, "\nA restart changes these settings:\n  SETTING\tNOW\tAFTER\n")
	for _, c := range r.Changes {
		before, after := text.SettingValues(c)
		fmt.Fprintf(w, "  %s\t%s\t%s\n", c.Name, before, after)
	}
	if r.MoreChanges > 0 {
		fmt.Fprintf(w, "  and %s\n", text.Plural(r.MoreChanges, "more setting"))
	}
}
