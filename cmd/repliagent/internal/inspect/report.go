package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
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

// Report is the result of an inspection, and its form in JSON. A machine's report is that of its worst server, with Servers and Choices.
type Report struct {
	// Name is the server's container, unit or address. It is empty if no server was inspected.
	Name    string `json:"name,omitempty"`
	State   State  `json:"state"`
	Summary string `json:"summary"`
	// Details continues the summary of an inspection that has failed.
	Details string `json:"details,omitempty"`
	Server  Server `json:"server,omitzero"`
	// Choices lists the servers of a machine that has several.
	Choices []Choice `json:"choices,omitempty"`

	Findings    []Finding              `json:"findings"`
	Changes     []record.SettingChange `json:"changes,omitempty"` // of a restart in place
	MoreChanges int                    `json:"more_changes,omitempty"`
	// Checked names the checks that have run, and NotChecked the gaps of this inspection. NeverChecked names what nothing but a real
	// restart would show, and NeedsAgent what only an agent can know.
	Checked      []string `json:"checked,omitempty"`
	NeverChecked []string `json:"never_checked,omitempty"`
	NotChecked   []string `json:"not_checked,omitempty"`
	NeedsAgent   []string `json:"needs_agent,omitempty"`
	LoginSentTo  []string `json:"login_sent_to,omitempty"`
	// ReplicationLoginSentTo lists the members that got the password in the server's own files.
	ReplicationLoginSentTo []string `json:"replication_login_sent_to,omitempty"`

	// Servers has the report of each inspected server, the worst first.
	Servers []*Report `json:"servers,omitempty"`

	driver string // known also if the inspection has failed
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

// Choice has the values of --driver and --address that select one server.
type Choice struct {
	Driver  string `json:"driver"`
	Address string `json:"address"`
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

var neverChecked = []string{"damage inside data files", "what a script or a plugin does at the start", "this machine's firewall", "other machines and the network"}

var needsAgent = []string{"whether the cluster can spare this server, or has a second primary", "whether writes or replication stall"}

// failed returns the report of an inspection that has no result.
func failed(err error) *Report {
	summary, details, _ := strings.Cut(withoutKeys(err.Error()), "\n")
	servers, _ := errors.AsType[severalServers](err)
	return &Report{State: Unknown, Summary: summary, Details: details, Findings: []Finding{}, Choices: servers.choices()}
}

// refused returns the report of a server that refuses the login in its own files.
func refused(h record.Harm) *Report {
	e := record.Explanation{Headline: "a restart would change this server's password", Cause: []string{h.Cause}, Advice: h.Advice}
	return &Report{State: Critical, Summary: e.Headline,
		Details:  "  " + strings.Join(append(e.Details(), "To check the rest, give the present password with --password-file."), "\n  "),
		Findings: []Finding{{Code: record.FindingBadStart, State: Critical, Explanation: e, Data: record.Document{"harm": string(h.Kind), "setting": h.Setting}}}}
}

// judge makes the report of an inspection. The argument hasLogin is false if no credentials were used, so that none can have been sent.
func judge(found datastore.Inspection, hasLogin bool, now time.Time) *Report {
	n := found.Node
	r := &Report{State: OK, Summary: "no problem found", Findings: []Finding{}, NeedsAgent: needsAgent,
		Checked: found.Checked, NeverChecked: neverChecked, ReplicationLoginSentTo: found.ReplicationLoginSentTo,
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
			r.NotChecked = []string{cmp.Or(withoutKeys(restart.NotChecked), restart.NotChecked)}
		}
	}
	codes := map[string]record.FindingCode{}
	for _, f := range condition.JudgeServer(n, now) {
		codes[f.ID] = f.Code
		state, explanation := Warning, explain(&f, found.Details, now)
		if cause, _ := f.Data["cause_id"].(string); slices.Contains(found.Grave, cause) {
			state, explanation.Headline = Critical, strings.Replace(explanation.Headline, "might not", "would not", 1)
		} else if f.Severity == record.SeverityError || f.Code == record.FindingNodeUnhealthy {
			state = Critical
		}
		r.Findings = append(r.Findings, Finding{f.Code, state, codes[f.ExplainedBy], explanation, f.Data})
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return b.State.ExitCode() - a.State.ExitCode() })
	explainRepeats(r.Findings)
	switch {
	case len(r.Findings) > 0:
		r.State, r.Summary = r.Findings[0].State, r.Findings[0].Headline
	case len(r.NotChecked) > 0 && found.Unprivileged:
		r.State, r.Summary = Unknown, "cannot tell what a restart would do; run this command as root, or as the server's user"
	case found.Unsupervised:
		r.State, r.Summary = Unknown, "cannot tell what a restart would do, because it is not checked how the server is run"
	case len(r.NotChecked) > 0:
		r.Summary += ", but a restart was not fully checked"
	}
	for _, gap := range found.NotChecked {
		r.NotChecked = append(r.NotChecked, withoutKeys(gap))
	}
	return r
}

// explainRepeats marks each finding whose cause only continues that of an earlier one, as for a unit that is masked.
func explainRepeats(findings []Finding) {
	cause := func(f Finding) string {
		text, _ := f.Data["cause"].(string)
		return strings.TrimSuffix(text, ".")
	}
	for i, f := range findings {
		if at := slices.IndexFunc(findings[:i], func(earlier Finding) bool {
			return cause(earlier) != "" && strings.HasPrefix(cause(f)+",", cause(earlier)+",")
		}); at >= 0 {
			findings[i].ExplainedBy = cmp.Or(f.ExplainedBy, findings[at].Code)
		}
	}
}

// explain adds the details that only the node may show.
func explain(f *record.ClusterFinding, details map[string]string, now time.Time) record.Explanation {
	for _, key := range []string{"cause", "advice"} {
		if sentences, given := f.Data[key].(string); given {
			f.Data[key] = withoutKeys(sentences)
		}
	}
	e := text.ServerFinding(f, now)
	if id, _ := f.Data["cause_id"].(string); details[id] != "" {
		e.Cause = append(e.Cause, details[id])
	}
	return e
}

var (
	// agentKey matches a key of an agent's file, or a flag for such a key that only repliagent join has.
	agentKey  = regexp.MustCompile(`\b(datastore|replace)\.[a-z_]+|primary: in_place|accept: \[|--(unit|packages|allow|primary|restart-command)\b|repliagent check|replictl |builtin\.`)
	clause    = regexp.MustCompile(`.*?(; |\. |\n|$)`)
	aside     = regexp.MustCompile(` \([^()]*\)`)
	asCommand = strings.NewReplacer("datastore.options.peers", "--option peers=ADDRESS,…", "the agent ", "this command ", "the driver does", "this command does",
		"run builtin.restart with -p "+record.ParamPrimaryFirst+"=true", "restart the primary first")
)

// withoutKeys names flags in place of the keys of an agent's file. It drops the clauses that advise a key for which there is no flag.
func withoutKeys(message string) string {
	message = login.WithFlags(errors.New(asCommand.Replace(message))).Error()
	drop := func(part string) string {
		if agentKey.MatchString(part) {
			return ""
		}
		return part
	}
	return strings.TrimRight(clause.ReplaceAllStringFunc(aside.ReplaceAllStringFunc(message, drop), drop), "; ")
}

// Print writes the report for people. Its first line is that of a monitoring plugin.
func (r *Report) Print(out io.Writer) error {
	if len(r.Servers) > 1 {
		return r.printServers(out)
	}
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
	rows("Checked:", strings.Join(r.Checked, ", "))
	rows("Not checked:", r.NotChecked...)
	rows("Never checked:", strings.Join(r.NeverChecked, ", "))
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
