package record

import (
	"slices"
	"time"
)

// A campaign is stored as a revision of a playbook, and its run as a run. The node records of that run stand for clusters, and its Cluster
// is a pattern of them. Each cluster gets an ordinary run: a child.

const (
	// KindCampaign is the value of the key kind in the stored spec of a campaign. A version that lacks campaigns refuses that key.
	KindCampaign = "Campaign"
	// AllClusters is the Cluster of a campaign's run that may take any cluster.
	AllClusters = "*"
)

// IsCampaign reports whether a stored spec is that of a campaign.
func IsCampaign(spec Document) bool { return spec["kind"] == KindCampaign }

// Campaign is what only the run of a campaign has. It is replaced, never changed.
type Campaign struct {
	// Revisions has the revision that children get, by playbook. Only a retry changes it.
	Revisions map[string]int64 `json:"revisions"`
	// Selector limits the campaign to clusters with these labels.
	Selector Selector `json:"selector,omitempty"`
	// Implicit is true if a schedule or a request starts a playbook in several clusters. Children then get the run's own params and where.
	Implicit bool `json:"implicit,omitempty"`
	// StartBy is the latest time at which a child may start, unless it is retried; nil: any.
	StartBy *time.Time `json:"start_by,omitempty"`
	// Waves has, by stage, how many entries of at_once were used before the last retry.
	Waves map[string]int `json:"waves,omitempty"`
	// StartedBy is the caller whose rights each child needs; nil if a schedule has started the campaign. The API omits it.
	StartedBy *Caller `json:"started_by,omitempty"`
	// Approvals are those that people have given. The API omits them.
	Approvals []Approval `json:"approvals,omitempty"`
	// Attention names the first clusters whose children wait for a person, and AttentionTotal counts them all.
	Attention      []Attention `json:"attention,omitempty"`
	AttentionTotal int         `json:"attention_total,omitempty"`
}

// Approval says who has approved a stage of a campaign or, without a Stage, all of it.
type Approval struct {
	Stage string `json:"stage,omitempty"`
	By    Caller `json:"by"`
}

// Attention is a child that waits for a person.
type Attention struct {
	Cluster string     `json:"cluster"`
	RunID   string     `json:"run_id"`
	Needs   WaitReason `json:"needs"` // pause or approval
}

// Parent is the run of a campaign that has started a child, and the stage that did.
type Parent struct {
	RunID    string `json:"run_id"`
	Campaign string `json:"campaign"`
	Stage    string `json:"stage"`
}

// Child is what a campaign knows of one of its runs. All above State is stored before the run is created, and never changes once it may exist.
type Child struct {
	RunID    string   `json:"run_id"`
	Stage    string   `json:"stage"`
	Playbook string   `json:"playbook"`
	Revision int64    `json:"revision"`
	Params   Document `json:"params,omitempty"`
	// From is an earlier child: this one is only for the nodes that it has not finished.
	From string `json:"from,omitempty"`
	// Down are the nodes that were not HEALTHY before the run, sorted; nil if that is not known.
	Down []string `json:"down,omitzero"`

	// State is empty until the run exists.
	State RunState `json:"state,omitempty"`
	// Begun is true once the run has left the queue of its cluster.
	Begun bool `json:"begun,omitempty"`
	// Needs is pause or approval while the run waits for a person.
	Needs WaitReason `json:"needs,omitempty"`
	// Order is what the run still has to be told, and Then what follows it. Orders counts them, so that each takes effect once.
	Order  ChildOrder `json:"order,omitempty"`
	Then   ChildOrder `json:"then,omitempty"`
	Orders int        `json:"orders,omitempty"`
	// PausedWith is true while the run is paused because its campaign is.
	PausedWith bool `json:"paused_with,omitempty"`
	// Replaced is true if the run is cancelled to make room for one of another revision.
	Replaced bool `json:"replaced,omitempty"`
	// Canary says whether the ended run has put its playbook to the test: it ran an action with an effect, or else every step.
	// It is nil until the campaign has read the run's records.
	Canary *bool `json:"canary,omitempty"`
}

// Watch is what a campaign expects of a cluster whose child has ended. It is replaced, never changed. Its lists of nodes are sorted.
type Watch struct {
	// Stage is the stage of the campaign after which the cluster is watched.
	Stage string `json:"stage"`
	// TimeoutMS and SettleMS are the longest of the child's health checks, in milliseconds.
	TimeoutMS int64 `json:"timeout_ms"`
	SettleMS  int64 `json:"settle_ms,omitempty"`
	// Stopped are the nodes that the child has stopped on purpose. Down are those that it found down, or passed although they were, and that have
	// not been HEALTHY since. Neither count.
	Stopped []string `json:"stopped,omitempty"`
	Down    []string `json:"down,omitempty"`
	// Lost are the other nodes that are not HEALTHY, unless they went down in a batch that is still open.
	Lost []string `json:"lost,omitempty"`
	// SinceTS is when the cluster's time to recover began, and WellTS since when it has had no lost node.
	SinceTS *time.Time `json:"since_ts,omitempty"`
	WellTS  *time.Time `json:"well_ts,omitempty"`
}

// ChildOrder is what a campaign tells a child.
type ChildOrder string

// The orders.
const (
	OrderStart  ChildOrder = "start"
	OrderRetry  ChildOrder = "retry"
	OrderPause  ChildOrder = "pause"
	OrderResume ChildOrder = "resume"
	OrderCancel ChildOrder = "cancel"
	OrderKill   ChildOrder = "kill"
)

// Child returns the latest child of a cluster in a campaign, or nil.
func (n *RunNode) Child() *Child {
	if len(n.Children) == 0 {
		return nil
	}
	return &n.Children[len(n.Children)-1]
}

// NeedsOperator returns WaitPause or WaitApproval if the run cannot go on without a person. Otherwise it returns "".
func (r *Run) NeedsOperator() WaitReason {
	switch {
	case r.State == RunPaused:
		return WaitPause
	case r.State == RunPendingApprove, r.State == RunRunning && r.Waiting != nil && r.Waiting.For == WaitApproval:
		return WaitApproval
	}
	return ""
}

// Rests reports whether a child has ended, and only its campaign keeps it from being finished. It needs no runner then.
func (r *Run) Rests() bool { return r.Parent != nil && r.Kept && r.State.Final() && r.Unsettled == 0 }

// PlanCampaign is what a campaign would do, by the labels of now.
type PlanCampaign struct {
	Stages []PlanCampaignStage `json:"stages"`
	// Unselected are the clusters that no stage is for.
	Unselected []string `json:"unselected,omitempty"`
	// WithoutNodes are selected clusters that have no nodes, or only disabled ones. They are skipped.
	WithoutNodes []string `json:"without_nodes,omitempty"`
}

// PlanCampaignStage is what a stage of a campaign would do.
type PlanCampaignStage struct {
	Name        string        `json:"name"`
	Playbook    string        `json:"playbook"`
	Revision    int64         `json:"revision"`
	Approval    *PlanApproval `json:"approval,omitempty"`
	AtOnce      []int         `json:"at_once"` // the last entry holds for all further clusters
	MaxFailures int           `json:"max_failures"`
	OnFailure   string        `json:"on_failure"`
	WaitAfter   string        `json:"wait_after,omitempty"`
	Clusters    []PlanCluster `json:"clusters"` // in their order
}

// PlanCluster is a cluster in the plan of a campaign.
type PlanCluster struct {
	Cluster string   `json:"cluster"`
	Params  Document `json:"params,omitempty"`
	// Waiting is why a child could not begin there now; others would be taken first.
	Waiting *Wait `json:"waiting,omitempty"`
	// Last is true if a child could begin, but not open a batch. Waiting is then what that child would wait for, and the cluster goes last.
	Last bool `json:"last,omitempty"`
	// Selected counts the nodes that the where of the request selects now, and Nodes names the first of them.
	Selected int      `json:"selected,omitempty"`
	Nodes    []string `json:"nodes,omitempty"`
	// Error is why its params cannot be made, or why its child would be refused.
	Error *Error `json:"error,omitempty"`
}

// Followed reports whether a cluster has an open child in its campaign.
func (n *RunNode) Followed() bool {
	entry := n.LastEntry()
	return entry != nil && entry.State == NodeStageActing
}

// NeedsPerson reports whether a cluster's open child does not go on without a person.
func (n *RunNode) NeedsPerson() bool {
	return n.Followed() && n.Child().Order == "" && n.Child().Needs != ""
}

// Watched reports whether a campaign still watches a cluster that has passed a stage.
func (n *RunNode) Watched() bool {
	return n.Watch != nil && n.State != NodeFailed && n.State != NodeUnknown && !n.Followed() &&
		slices.ContainsFunc(n.Stages, func(entry NodeStage) bool { return entry.Name == n.Watch.Stage && entry.State == NodeStageDone })
}

// Worse reports whether a watched cluster has got worse.
func (n *RunNode) Worse() bool {
	return n.Watched() && (len(n.Watch.Lost) > 0 || n.Watch.SinceTS != nil)
}

// CampaignCluster is how one cluster stands in its campaign. The API makes it; it is never stored.
type CampaignCluster struct {
	Cluster string    `json:"cluster"`
	State   NodeState `json:"state"` // of its record
	// Activity says more than State: also WAITING or FAILING, or the state of a child that does not run.
	Activity string `json:"activity"`
	// Obstacle is true if the cluster has failed, waits for more than its turn, or takes much longer than the others did.
	Obstacle bool   `json:"obstacle,omitempty"`
	Message  string `json:"message,omitempty"` // why
	Stage    string `json:"stage,omitempty"`
	// StartTS and EndTS are of its last turn.
	StartTS *time.Time `json:"start_ts,omitempty"`
	EndTS   *time.Time `json:"end_ts,omitempty"`
	// Run is its latest child, without the spec. It is nil if there is none, or the caller may not read it.
	Run *Run `json:"run,omitempty"`
}

// Turn is what stands between a cluster and its next child.
type Turn struct {
	Stage string
	Open  bool  // the stage has begun
	Wait  *Wait // why the child could not begin now; nil if it could, or the stage has not begun
}
