package notify

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A campaign speaks for its children, so that hundreds of runs do not drown a chat. This file says what hooks hear of them all the same.

// followsChildren reports whether the hook treats children as ordinary runs. One for some clusters has to: a campaign is for no single cluster.
func (h *hook) followsChildren() bool {
	return h.Children || h.Format == FormatAlertmanager || !slices.Contains(h.Clusters, record.AllClusters)
}

// isFor reports whether the hook is for a run. Only the batches of children are silenced.
func (h *hook) isFor(run *record.Run) bool {
	return record.MatchesCluster(h.Clusters, run.Cluster) && (run.Campaign == nil || h.Format != FormatAlertmanager)
}

// isForSchedule reports whether the hook is for the cluster of a schedule, or for some of those that its pattern covers.
func (h *hook) isForSchedule(cluster string) bool {
	return record.MatchesCluster(h.Clusters, cluster) ||
		slices.ContainsFunc(h.Clusters, func(own string) bool { return record.MatchesCluster([]string{cluster}, own) })
}

// addsToCampaign reports whether an event of a child says something urgent that its campaign does not, or resolves its incident.
func (h *hook) addsToCampaign(e *record.Event) bool {
	resolves := h.Format == FormatPagerDuty
	switch e.Type {
	case record.EventMaintenanceStuck, record.EventMaintenanceLeftOn:
		return true
	case record.EventMaintenanceExited:
		return e.Data["was_stuck"] == true
	case record.EventRunFinished:
		return resolves && e.Data["state"] != string(record.RunFailed)
	case record.EventRunWaiting:
		if !waitsForPerson(e) {
			return resolves
		}
		return e.Data["for"] != string(record.WaitPause) && e.Data["for"] != string(record.WaitApproval) // child.waiting tells of these
	}
	return false
}
