package record

import (
	"slices"
	"strings"
)

// Redundancy says whether the control plane, as it is now, would survive the loss of any one machine. It would if there are no gaps.
type Redundancy struct {
	Gaps []RedundancyGap `json:"gaps"`
	// Replicas is how many replicore processes serve.
	Replicas int `json:"replicas,omitempty"`
}

// Lost reports whether a control plane that is meant to survive the loss of one machine would not. The receiver may be nil.
func (r *Redundancy) Lost() bool {
	return r != nil && !slices.ContainsFunc(r.Gaps, func(gap RedundancyGap) bool { return gap.Part == PartSQLite }) &&
		slices.ContainsFunc(r.Gaps, func(gap RedundancyGap) bool { return gap.NotChecked == "" })
}

// The parts of an installation that need redundancy.
const (
	PartReplicore = "replicore"
	PartEtcd      = "etcd"
	PartMongoDB   = "mongodb"
	PartSQLite    = "sqlite"
	PartAgents    = "agents"
)

// RedundancyGap is a part that would not survive the loss of one machine, or that could not be checked.
type RedundancyGap struct {
	Part string `json:"part"` // replicore, etcd, mongodb, sqlite or agents
	// NotChecked says why the part could not be checked.
	NotChecked string `json:"not_checked,omitempty"`
	// Names has the machines that the part cannot spare, or the first ten agents that know running servers on only one machine.
	// Count counts them all.
	Names []string `json:"names,omitempty"`
	Count int      `json:"count,omitempty"`
	Down  []string `json:"down,omitempty"` // the members that do not serve now
}

// Voter is a member of the control plane's etcd or MongoDB, or a replica.
type Voter struct {
	Address string // a URL, or HOST:PORT
	Serves  bool
	Arbiter bool // it votes, but cannot acknowledge a write
}

// ServerAddress reduces a URL or HOST:PORT to the form in Node.KnownServers, which has no scheme, login or path.
func ServerAddress(address string) string {
	if _, rest, found := strings.Cut(address, "://"); found {
		address = rest
	}
	address, _, _ = strings.Cut(address[strings.LastIndexByte(address, '@')+1:], "/")
	return strings.ToLower(address)
}

// Down returns the members that do not serve, of the parts that cannot spare a machine now. The receiver may be nil.
func (r *Redundancy) Down() (down []string) {
	for _, gap := range r.ofServers() {
		down = append(down, gap.Down...)
	}
	return down
}

// Single reports whether the control plane stops with one of its machines, even if all its members serve. The receiver may be nil.
func (r *Redundancy) Single() bool {
	return slices.ContainsFunc(r.ofServers(), func(gap RedundancyGap) bool { return gap.NotChecked == "" && len(gap.Down) == 0 })
}

// Risk says what the reboot of a control machine may do although a run checks the control plane, or is "". The receiver may be nil.
func (r *Redundancy) Risk() string {
	if r.Single() {
		return "the control plane cannot do without this machine, so all runs and notifications pause during its reboot, and nothing reports it if the machine stays down"
	}
	unchecked := slices.IndexFunc(r.ofServers(), func(gap RedundancyGap) bool { return gap.NotChecked != "" })
	if r == nil || unchecked >= 0 {
		return "the machine runs a part of the control plane, and the run cannot check that the other parts would do without it"
	}
	return ""
}

func (r *Redundancy) ofServers() []RedundancyGap {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.Gaps), func(gap RedundancyGap) bool { return gap.Part == PartAgents })
}
