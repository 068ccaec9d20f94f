package notify

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// By default, hooks get a campaign's events but not its children's, so that hundreds of runs do not flood a chat. This file has the
// exceptions.

// followsChildren reports whether the hook treats children as ordinary runs. A hook that is limited to some clusters always does,
// because the campaign itself belongs to no single cluster.
func (h *hook) followsChildren() bool {
	return h.Children || h.Format == FormatAlertmanager || !slices.Contains(h.Clusters, record.AllClusters)
}

// isFor reports whether the hook applies to a run. Alertmanager hooks ignore campaigns, because only children have nodes to silence.
func (h *hook) isFor(run *record.Run) bool {
	return record.MatchesCluster(h.Clusters, run.Cluster) && (run.Campaign == nil || h.Format != FormatAlertmanager)
}

// isForSchedule reports whether the hook applies to a schedule's cluster. If cluster is a pattern, one matching cluster is enough.
func (h *hook) isForSchedule(cluster string) bool {
	return record.MatchesCluster(h.Clusters, cluster) ||
		slices.ContainsFunc(h.Clusters, func(own string) bool { return record.MatchesCluster([]string{cluster}, own) })
}

// addsToCampaign reports whether a child's event must be sent anyway. That is the case if it is urgent and the campaign has no
// equivalent event, or if it resolves a PagerDuty incident.
func (h *hook) addsToCampaign(e *record.Event) bool {
	resolves := h.Format == FormatPagerDuty
	switch e.Type {
	case record.EventMaintenanceStuck, record.EventMaintenanceLeftOn, record.EventWritesDown, record.EventWritesUp:
		return true
	case record.EventMaintenanceExited:
		return e.Data["was_stuck"] == true
	case record.EventRunFinished:
		return endsWithWritesDown(e) || resolves && e.Data["state"] != string(record.RunFailed)
	case record.EventRunWaiting:
		if !waitsForPerson(e) {
			return resolves
		}
		// The event child.waiting already reports a pause or a pending approval.
		return e.Data["for"] != string(record.WaitPause) && e.Data["for"] != string(record.WaitApproval)
	}
	return false
}
