package record

import (
	"strings"
	"time"
)

// These events belong to no run. A hook that asks for the first also gets the second.
const (
	EventClusterFinding      EventType = "cluster.finding"
	EventClusterFindingEnded EventType = "cluster.finding_ended"
)

// FindingChange says what has happened to an announced finding.
type FindingChange string

// The changes.
const (
	FindingBegan  FindingChange = "began"
	FindingWorse  FindingChange = "worse"  // It has a worse rank, a further node, or explains a further outage.
	FindingBetter FindingChange = "better" // It has lost one of those.
	FindingEnded  FindingChange = "ended"
)

// Announcement is a finding that hooks hear of, from its beginning to its end. It is only stored.
type Announcement struct {
	// ID is unique in the cluster. A finding that returns after its end gets a new announcement.
	ID string `json:"id"`
	// Key names a pager's incident. It depends only on the cause, so a leader whose store has lost the announcement arrives at the same key.
	// If it is empty, ID names the incident.
	Key     string    `json:"key,omitempty"`
	BeganTS time.Time `json:"began_ts,omitzero"`
	// Finding is what the last revision says. It has its explanation, and all its nodes.
	Finding ClusterFinding `json:"finding"`
	// Outages has the shards whose outage the finding explains, unless that outage has an announcement of its own.
	Outages []string `json:"outages,omitempty"`
	// Events is set only if this is the outage of one shard, for the hooks that ask for EventClusterWritesDown. It has that event, and
	// then EventClusterWritesUp.
	Events []Event `json:"events,omitempty"`

	// Revision counts the changes, and TS is the time of the last one. While Revision is 0, the finding may still turn out to be explained by
	// another one, and TS is when it will be announced.
	Revision int           `json:"revision,omitempty"`
	Change   FindingChange `json:"change,omitempty"`
	TS       time.Time     `json:"ts"`
	// Before is the headline of the previous revision, if the change is FindingBetter.
	Before string `json:"before,omitempty"`
	// NodesLeft is true if the finding has ended because its nodes were disabled or forgotten.
	NodesLeft bool `json:"nodes_left,omitempty"`

	// BetterSince is when the facts became better than the last revision says. It is nil if they are not.
	BetterSince *time.Time `json:"better_since,omitempty"`
	// Returned is true if the finding has come back soon after it was over, or better.
	Returned bool `json:"returned,omitempty"`

	// Listeners has the hooks that have heard of the finding and not of its end, or that have yet to hear of it.
	Listeners []Listener `json:"listeners,omitempty"`
}

// Listener says what one hook has heard of an Announcement.
type Listener struct {
	Hook     string `json:"hook"`
	Revision int    `json:"revision,omitempty"`
	// Incident is the key of the pager's incident that stands for the finding. Several findings can share one.
	Incident string `json:"incident,omitempty"`
	// Reason says why the last attempt to tell the hook has failed.
	Reason string `json:"reason,omitempty"`
}

// Unheard returns a delivery for each hook that has yet to hear of the last revision.
func (a *Announcement) Unheard(cluster string) (unheard []Delivery) {
	about := string(EventClusterFinding) + " " + string(a.Finding.Code)
	if a.Events != nil {
		about = strings.TrimSpace(string(a.Events[len(a.Events)-1].Type) + " " + a.Finding.Shard)
	} else if a.Change == FindingEnded {
		about = string(EventClusterFindingEnded) + " " + string(a.Finding.Code)
	}
	for _, l := range a.Listeners {
		if l.Revision < a.Revision {
			unheard = append(unheard, Delivery{Hook: l.Hook, Cluster: cluster, About: about, Seq: int64(l.Revision), Until: int64(a.Revision), SinceTS: a.TS, Reason: l.Reason})
		}
	}
	return unheard
}

// IsOutage reports whether the finding is an outage of writes, or explains one.
func (a *Announcement) IsOutage() bool {
	return a.Finding.Code == FindingWritesDown || len(a.Outages) > 0
}
