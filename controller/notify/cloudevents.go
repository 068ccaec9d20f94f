package notify

import (
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// cloudEventBody is an event in the structured mode of CloudEvents 1.0 (https://github.com/cloudevents/spec), with the "sequence"
// extension.
type cloudEventBody struct {
	SpecVersion string         `json:"specversion"`
	ID          string         `json:"id"`
	Source      string         `json:"source"`
	Type        string         `json:"type"`
	Subject     string         `json:"subject"`
	Time        time.Time      `json:"time"`
	Sequence    string         `json:"sequence"`
	ContentType string         `json:"datacontenttype"`
	Data        cloudEventData `json:"data"`
}

type cloudEventData struct {
	Event record.Event    `json:"event"`
	Run   cloudEventAbout `json:"run"`
}

// cloudEventAbout describes the run at the time of sending, which may be later than the event.
type cloudEventAbout struct {
	ID          string                   `json:"id"`
	Cluster     string                   `json:"cluster"`
	Playbook    record.PlaybookCopy      `json:"playbook"`
	State       record.RunState          `json:"state"`
	Reason      string                   `json:"reason,omitempty"`
	RequestedBy string                   `json:"requested_by,omitempty"`
	Counts      map[record.NodeState]int `json:"counts"`
	CreatedTS   time.Time                `json:"created_ts"`
	Campaign    bool                     `json:"campaign,omitempty"` // if true, Counts counts clusters instead of nodes
	Parent      *record.Parent           `json:"parent,omitempty"`
	Conclusion  *record.Conclusion       `json:"conclusion,omitempty"`
}

func cloudEvent(installation string, run *record.Run, e *record.Event) cloudEventBody {
	about := cloudEventAbout{ID: run.ID, Cluster: run.Cluster, Playbook: run.Playbook, State: run.State, Reason: run.Reason,
		RequestedBy: run.RequestedBy, Counts: run.Counts, CreatedTS: run.CreatedTS, Campaign: run.Campaign != nil, Parent: run.Parent}
	about.Playbook.Spec, about.Conclusion = nil, conclusionOf(run, e)
	return cloudEventBody{
		SpecVersion: "1.0", ID: eventID(e), Source: "urn:replicante:" + installation, Type: "io.replicante." + string(e.Type),
		Subject: "clusters/" + run.Cluster + "/runs/" + run.ID, Time: e.TS, Sequence: fmt.Sprintf("%012d", e.Seq),
		ContentType: "application/json", Data: cloudEventData{Event: *e, Run: about},
	}
}
