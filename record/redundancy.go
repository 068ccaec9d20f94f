package record

import (
	"slices"
	"strings"
)

// Redundancy says whether the control plane, as it is now, would survive the loss of any one machine. It would if there are no gaps.
type Redundancy struct {
	Gaps []RedundancyGap `json:"gaps"`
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
