package record

import (
	"slices"
	"time"
)

// Campaigns reuse the records of playbooks and runs. A campaign is stored as a playbook revision, and executes as a Run. In that Run, each
// node record represents a cluster, and Cluster is a pattern. The campaign starts an ordinary run, called a child, in each cluster.

const (
	// KindCampaign is the value of "kind" in the stored spec of a campaign. Versions that predate campaigns reject that key.
	KindCampaign = "Campaign"
	// AllClusters is the value of Run.Cluster for a campaign that may select any cluster.
	AllClusters = "*"
)

// IsCampaign reports whether a stored spec describes a campaign.
func IsCampaign(spec Document) bool { return spec["kind"] == KindCampaign }

// Campaign holds the campaign-specific state of a run. Treat it as immutable: to change it, replace it with a copy.
type Campaign struct {
	// Revisions maps each playbook to the revision that child runs use. Only a retry changes it.
	Revisions map[string]int64 `json:"revisions"`
	// Selector limits the campaign to clusters with these labels.
	Selector Selector `json:"selector,omitempty"`
	// Implicit is true if there is no campaign document, because a schedule or a request starts a playbook in several clusters. The
	// child runs then inherit Run.Params and Run.Where.
	Implicit bool `json:"implicit,omitempty"`
	// StartBy is the deadline for starting child runs, or nil if there is none. A retry clears it.
	StartBy *time.Time `json:"start_by,omitempty"`
	// Waves maps each stage to the number of waves (entries of `at_once`) that the stage had used before the last retry.
	Waves map[string]int `json:"waves,omitempty"`
	// StartedBy is the caller who started the campaign, or nil if a schedule did. Each child run is authorized against this caller.
	// The API omits the field.
	StartedBy *Caller `json:"started_by,omitempty"`
	// ScheduledBy is Schedule.AppliedAs, if a schedule started the campaign.
	ScheduledBy *Caller `json:"scheduled_by,omitempty"`
	// Approvals lists the approvals given so far. The API omits the field.
	Approvals []Approval `json:"approvals,omitempty"`
	// Attention lists the first few clusters whose child runs are waiting for an operator. AttentionTotal counts all such clusters.
	Attention      []Attention `json:"attention,omitempty"`
	AttentionTotal int         `json:"attention_total,omitempty"`
	// HeldUpTS is set while all open child runs are waiting. It is when the last of them began to count as waiting.
	HeldUpTS *time.Time `json:"held_up_ts,omitempty"`
}

// Approval records who approved a stage of a campaign. If Stage is empty, the approval is for the whole campaign.
type Approval struct {
	Stage string `json:"stage,omitempty"`
	By    Caller `json:"by"`
}

// Attention identifies a child run that is waiting for an operator.
type Attention struct {
	Cluster string     `json:"cluster"`
	RunID   string     `json:"run_id"`
	Needs   WaitReason `json:"needs"` // pause or approval
}

// Parent identifies the campaign run and the stage that started a child run.
type Parent struct {
	RunID    string `json:"run_id"`
	Campaign string `json:"campaign"`
	Stage    string `json:"stage"`
}

// Child is a campaign's record of one of its runs. The fields above State are stored before the run is created. They never change
// once the run may exist.
type Child struct {
	RunID    string   `json:"run_id"`
	Stage    string   `json:"stage"`
	Playbook string   `json:"playbook"`
	Revision int64    `json:"revision"`
	Params   Document `json:"params,omitempty"`
	// From is the ID of an earlier child run. If it is set, this run takes only the nodes that the earlier run did not finish.
	From string `json:"from,omitempty"`
	// Down is the sorted list of nodes that were not HEALTHY before the run. It is nil if they are unknown.
	Down []string `json:"down,omitzero"`

	// State is empty until the run exists.
	State RunState `json:"state,omitempty"`
	// Begun is true once the run has left the queue of its cluster.
	Begun bool `json:"begun,omitempty"`
	// Needs is WaitPause or WaitApproval while the run waits for a person.
	Needs WaitReason `json:"needs,omitempty"`
	// Order is the next command to send to the run, and the field Then holds the following command. The field Orders counts the
	// commands, so that each takes effect only once.
	Order  ChildOrder `json:"order,omitempty"`
	Then   ChildOrder `json:"then,omitempty"`
	Orders int        `json:"orders,omitempty"`
	// PausedWith is true while the run is paused together with its campaign.
	PausedWith bool `json:"paused_with,omitempty"`
	// Replaced is true if the run is cancelled so that a run of another revision can replace it.
	Replaced bool `json:"replaced,omitempty"`
	// Canary is true if the ended run really exercised its playbook: it ran an action with an effect, or it ran every step. It is
	// nil until the campaign has read the run's records.
	Canary *bool `json:"canary,omitempty"`
	// LeftOut lists the reasons for which the run has left nodes out.
	LeftOut []OmissionReason `json:"left_out,omitempty"`
	// Unchanged names the settings whose announced change has not happened on some node.
	Unchanged []string `json:"unchanged,omitempty"`
	// Unfinalized is that of the run's Conclusion.
	Unfinalized *Unfinalized `json:"unfinalized,omitempty"`
}

// Watch tracks the health of a cluster after its child run has ended. Its node lists are sorted. Treat it as immutable: to change
// it, replace it with a copy.
type Watch struct {
	// Stage is the stage of the campaign after which the cluster is watched.
	Stage string `json:"stage"`
	// TimeoutMS and SettleMS are the longest timeout and settle time among the child run's health checks, in milliseconds.
	TimeoutMS int64 `json:"timeout_ms"`
	SettleMS  int64 `json:"settle_ms,omitempty"`
	// Stopped and Down list the nodes that the watch ignores. Stopped lists the nodes that the child run stopped on purpose. Down
	// lists the nodes that were already down before the child run, or when it finished with them. A node leaves that list once it is
	// HEALTHY.
	Stopped []string `json:"stopped,omitempty"`
	Down    []string `json:"down,omitempty"`
	// Lost lists all other nodes that are not HEALTHY, except nodes that went down in a batch that is still open.
	Lost []string `json:"lost,omitempty"`
	// SinceTS is when the cluster's recovery timeout started. WellTS is when the last node in Lost recovered.
	SinceTS *time.Time `json:"since_ts,omitempty"`
	WellTS  *time.Time `json:"well_ts,omitempty"`
}

// ChildOrder is a command that a campaign sends to a child run.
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

// Child returns the campaign's latest child run in this cluster, or nil.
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

// Rests reports whether r is a child run that has ended and stays open only for its campaign. Such a run needs no runner.
func (r *Run) Rests() bool { return r.Parent != nil && r.Kept && r.State.Final() && r.Unsettled == 0 }

// PlanCampaign describes what a campaign would do, given the current labels of the clusters.
type PlanCampaign struct {
	Stages []PlanCampaignStage `json:"stages"`
	// Unselected lists the clusters that no stage selects.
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
	AtOnce      []int         `json:"at_once"` // the last entry applies to all remaining clusters
	MaxFailures int           `json:"max_failures"`
	OnFailure   string        `json:"on_failure"`
	WaitAfter   string        `json:"wait_after,omitempty"`
	Clusters    []PlanCluster `json:"clusters"` // in the order in which they would start
}

// PlanCluster is a cluster in the plan of a campaign.
type PlanCluster struct {
	Cluster string   `json:"cluster"`
	Params  Document `json:"params,omitempty"`
	// Waiting says why a child run could not begin in this cluster now. The campaign would take other clusters first.
	Waiting *Wait `json:"waiting,omitempty"`
	// Last is true if the cluster goes last, because a child run could begin but could not open a batch. Waiting then says what
	// that run would wait for.
	Last bool `json:"last,omitempty"`
	// Selected counts the nodes that currently match the request's `where` expression. Nodes lists the first few.
	Selected int      `json:"selected,omitempty"`
	Nodes    []string `json:"nodes,omitempty"`
	// Error says why the params for this cluster cannot be evaluated, or why its child run would be refused.
	Error *Error `json:"error,omitempty"`
}

// Followed reports whether the campaign has an open child run in this cluster.
func (n *RunNode) Followed() bool {
	entry := n.LastEntry()
	return entry != nil && entry.State == NodeStageActing
}

// NeedsPerson reports whether the cluster's open child run is waiting for an operator.
func (n *RunNode) NeedsPerson() bool {
	return n.Followed() && n.Child().Order == "" && n.Child().Needs != ""
}

// Watched reports whether a campaign still watches a cluster that has passed a stage.
func (n *RunNode) Watched() bool {
	return n.Watch != nil && n.State != NodeFailed && n.State != NodeUnknown && !n.Followed() &&
		slices.ContainsFunc(n.Stages, func(entry NodeStage) bool { return entry.Name == n.Watch.Stage && entry.State == NodeStageDone })
}

// Worse reports whether a node of a watched cluster has become unhealthy. It stays true until the cluster has been healthy again for
// the settle time.
func (n *RunNode) Worse() bool {
	return n.Watched() && (len(n.Watch.Lost) > 0 || n.Watch.SinceTS != nil)
}

// CampaignCluster is the status of one cluster in a campaign. The API computes it, and it is never stored.
type CampaignCluster struct {
	Cluster string    `json:"cluster"`
	State   NodeState `json:"state"` // the state of the cluster's record in the campaign
	// Activity is a more precise form of State. Besides the values of State, it can be WAITING or FAILING. If the child run is not
	// running, it can be that run's state.
	Activity string `json:"activity"`
	// Obstacle is true if the cluster delays the campaign: it has failed, is blocked, or takes much longer than the other clusters
	// did. Waiting for its turn does not count.
	Obstacle bool   `json:"obstacle,omitempty"`
	Message  string `json:"message,omitempty"` // explains the status
	Stage    string `json:"stage,omitempty"`
	// StartTS and EndTS are the start and end of the cluster's last turn.
	StartTS *time.Time `json:"start_ts,omitempty"`
	EndTS   *time.Time `json:"end_ts,omitempty"`
	// Run is the cluster's latest child run, without the spec. It is nil if there is none, or if the caller may not read it.
	Run *Run `json:"run,omitempty"`
}

// Turn says what a cluster waits for before its next child run starts.
type Turn struct {
	Stage string
	Open  bool  // the stage has begun
	Wait  *Wait // why the child could not begin now; nil if it could, or the stage has not begun
}
