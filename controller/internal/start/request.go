// Package start turns a Request into a run. It loads the playbook, selects the nodes or clusters, and refuses a run that could not
// succeed. Every run is started here, whoever asks for it.
package start

import (
	"cmp"
	"maps"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Request is a request to start a run. Operators, schedules, holds, campaigns and retries all start runs with it.
type Request struct {
	record.RunRequest
	// Origin identifies the caller, and contains the idempotency key.
	Origin record.Request
	// RunID is the ID of the new run. If it is empty, an ID is generated.
	RunID string

	// Selector and StartBy are set by a schedule. Selector chooses clusters by their labels, and StartBy is the deadline for
	// starting the run in each of those clusters.
	Selector record.Selector
	StartBy  *time.Time
	// Hold is set if the run is a hold.
	Hold *record.Hold
	// Parent is set if a campaign starts the run. ApprovedBy is the person whose approval of the campaign covers the run, if any.
	Parent        *record.Parent
	ApprovedBy    *record.Caller
	CampaignSince time.Time
	// RightsOf is the person behind a schedule or a campaign, or nil if that is unknown. See Request.starter.
	RightsOf *record.Caller

	warnings []record.Error // warnings about the nodes that a retry has left out
	dryRun   bool
	fresh    bool // true if the status of all nodes is checked first, as for a dry run
}

// acceptedEarlier reports whether the request comes from a stored schedule or campaign. Such requests must keep working even if
// validation has become stricter since they were stored.
func (r *Request) acceptedEarlier() bool {
	return r.Origin.Caller.Kind == record.CallerSchedule || r.Origin.Caller.Kind == record.CallerCampaign
}

// starter returns whose rights count in the other clusters of a shared machine.
func (r *Request) starter() record.Caller {
	if r.acceptedEarlier() {
		return *cmp.Or(r.RightsOf, &r.Origin.Caller)
	}
	return r.Origin.Caller
}

// bindParams validates params and adds their defaults. It is stricter with new requests than with requests accepted earlier.
func (r *Request) bindParams(spec *playbook.Spec, given record.Document) (record.Document, record.Problems) {
	if r.acceptedEarlier() {
		return spec.BindParams(given)
	}
	return spec.BindGiven(given)
}

// spreads reports whether the request starts a playbook in several clusters. A schedule does so with a selector or a cluster
// pattern. Other callers need a cluster pattern and a `where` expression.
func (r *Request) spreads() bool {
	if r.Origin.Caller.Kind == record.CallerSchedule {
		return len(r.Selector) > 0 || record.IsPattern(r.Cluster)
	}
	return record.IsPattern(r.Cluster) && r.Where != "" && r.Origin.Draft == nil
}

// RejectionData returns the data of a rejected start in a form that can be stored. The list of problems is joined into one string.
func RejectionData(rejected *record.RejectedError) record.Document {
	data := record.Document{}
	maps.Copy(data, rejected.Data)
	if len(rejected.Problems) > 0 {
		data["problems"] = record.CleanText(record.Problems(rejected.Problems).Error(), record.MaxReason)
	}
	return data
}
