package release

import "slices"

// In some products, a replica begins each full sync by dropping its data, and then loads its primary's dump. A later series may write a
// dump that it cannot load. So the primary's role must not go to a series that leaves other replicas behind.

// dumps describes the dumps of a product. Its fields are set for a fork, which reads the dumps of its origin up to the series At, and
// writes those until its own series Until.
type dumps struct {
	ForkOf string `yaml:"fork_of"`
	At     string `yaml:"at"`
	Until  string `yaml:"until"`
}

// TooOldFor reports whether a replica that runs r may be unable to load the dump of a primary. It is false for other products, and if a
// version is unknown.
func (r Release) TooOldFor(primary Release) bool {
	reads, writes := r.product().Dumps, primary.product().Dumps
	if reads == nil || writes == nil || r.Series() == "" || primary.Series() == "" {
		return false
	}
	if writes.ForkOf != "" && primary.Behind(primary.At(writes.Until)) {
		primary = Release{writes.ForkOf, writes.At}
	}
	if reads.ForkOf == primary.Product {
		r = primary.At(reads.At)
	}
	return r.Product != primary.Product || r.Behind(primary)
}

// Replica is a replica of a primary that is about to hand over.
type Replica struct {
	Name string
	Release
	// Priority is lower for a better successor, and 0 for a replica that cannot get the role.
	Priority int64
}

// Chooser says who chooses the successor.
type Chooser int

// The choosers.
const (
	ByDriver   Chooser = iota // The driver takes a replica that all others can follow, if there is one.
	ByPriority                // A failover manager takes any of the replicas with the best priority.
	ByCommand                 // A user's command may take any replica.
)

// Stranding says that a replica could not follow a successor.
type Stranding struct{ Successor, Stranded Replica }

// The words for a Stranding. The cause takes the successor and its series, and then the stranded replica and its series.
const (
	StrandingCause  = "%s runs %s, and could become the primary, but %s runs %s, and may be unable to load its dump"
	StrandingAdvice = "upgrade the older replica first, or set replica-priority 0 on the newer one"
)

// Strands returns the replica that a hand-over to a successor would leave behind, or nil. A successor that the present primary could
// follow strands nobody, because it makes nothing worse.
func Strands(primary Release, successor Replica, replicas []Replica) *Stranding {
	at := slices.IndexFunc(replicas, func(r Replica) bool { return r.TooOldFor(successor.Release) })
	if at < 0 || !primary.TooOldFor(successor.Release) {
		return nil
	}
	return &Stranding{successor, replicas[at]}
}

// MayStrand returns how a hand-over could leave a replica behind, or nil.
func MayStrand(primary Release, replicas []Replica, by Chooser) (found *Stranding) {
	for _, successor := range Successors(replicas, by) {
		switch s := Strands(primary, successor, replicas); {
		case s == nil && by == ByDriver:
			return nil
		case found == nil:
			found = s
		}
	}
	return found
}

// Successors returns the replicas that could get the role.
func Successors(replicas []Replica, by Chooser) []Replica {
	return slices.DeleteFunc(slices.Clone(replicas), func(r Replica) bool {
		return r.Priority <= 0 || by == ByPriority && slices.ContainsFunc(replicas, func(o Replica) bool { return o.Priority > 0 && o.Priority < r.Priority })
	})
}
