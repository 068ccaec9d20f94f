package notify

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// FindingHook describes a hook that has asked for findings or outages.
type FindingHook struct {
	Name        string
	Format      Format
	MinRank     record.Rank // the least harmful rank that it gets
	Outages     bool        // true if it hears of outages by cluster.writes_down, and not as findings
	OnlyOutages bool        // true if it gets no findings
}

// FindingHooks returns the hooks that have asked for the findings or the outages of a cluster. With record.AllClusters, it returns those of
// any cluster.
func (n *Notifier) FindingHooks(cluster string) (hooks []FindingHook) {
	for _, q := range n.queues {
		h := q.hook
		if findings := slices.Contains(h.On, record.EventClusterFinding); (findings || h.getsOutageEvents()) && h.isForCluster(cluster) {
			byDefault := record.RankVisibility
			if h.Format == FormatPagerDuty {
				byDefault = record.RankWrites
			}
			hooks = append(hooks, FindingHook{h.Name, h.Format, cmp.Or(h.MinRank, byDefault), h.getsOutageEvents(), !findings})
		}
	}
	return hooks
}

// FindingMessage is one message about findings, or one event of an outage. A program gets each finding in a message of its own.
type FindingMessage struct {
	// News is empty if the message only resolves an incident.
	News []text.FindingNews
	// Incident identifies the incident of a pager.
	Incident string

	// Event and Cluster are set for an outage, in place of the fields above.
	Event   *record.Event
	Cluster string
}

// TellFindings makes one attempt to send a message to one of FindingHooks.
func (n *Notifier) TellFindings(ctx context.Context, name string, m *FindingMessage) Attempt {
	q := n.queue(name)
	return q.sendStandalone(ctx, "finding", cmp.Or(m.Cluster, m.Incident), func(to *receiver) (message, error) {
		switch h := q.hook; {
		case m.Event != nil:
			return h.outageMessage(to, m.Cluster, *m.Event, n.term.Installation, n.config.URL)
		case h.Format == FormatCloudEvents:
			return cloudFinding(to, &m.News[0], n.term.Installation)
		case len(m.News) == 0:
			return resolveIncident(to, findingKey(m.Incident))
		default:
			return h.findingsForPeople(to, m, n.config.URL)
		}
	})
}

func findingKey(incident string) string {
	return incidentKey("replicante/finding/", incident, incident)
}

var pagerDutySeverities = map[record.Rank]string{record.RankWrites: "critical", record.RankRedundancy: "error"}

func (h *hook) findingsForPeople(to *receiver, m *FindingMessage, server string) (message, error) {
	worst := slices.MinFunc(m.News, func(a, b text.FindingNews) int { return a.Finding.Rank.Compare(b.Finding.Rank) })
	about := aboutCluster(server, worst.Cluster, worst.Explain())
	source, component, class := worst.Cluster, text.List(worst.Finding.Nodes), string(worst.Finding.Code)
	if len(m.News) > 1 {
		e := text.SummarizeNews(m.News)
		about = notice{record.CleanText(e.Headline, maxTitle), record.CleanText(strings.Join(e.Details(), "\n"), maxDetails), server + "/", "replictl doctor", "Show all"}
		source, component, class = "Replicante Playbooks", "", string(record.EventClusterFinding)
	}
	if h.Format == FormatSlack {
		return about.forSlack(to)
	}
	return about.forPagerDuty(to, findingKey(m.Incident), pagerDutyPayload{Source: source, Group: source, Component: component, Class: class,
		Severity: cmp.Or(pagerDutySeverities[worst.Finding.Rank], "warning"), Timestamp: worst.TS})
}

func cloudFinding(to *receiver, news *text.FindingNews, installation string) (message, error) {
	e := record.Event{Type: record.EventClusterFinding, TS: news.TS, Explanation: news.Explain()}
	switch {
	case news.Ends:
		e.Type = record.EventClusterFindingEnded
	case news.Begins:
		e.TS = news.BeganTS
	}
	e.Data = record.Document{"id": news.ID, "change": string(news.Happened()), "message": e.Explanation.Line()}
	if news.NodesLeft && news.Ends {
		e.Data["nodes_left"] = true
	}
	finding := text.BriefFinding(news.Finding)
	finding.Data = news.Finding.Data
	return signedEvent(to, installation, "finding-"+digestOf(news.Cluster, news.ID, e.TS, e.Type), "clusters/"+news.Cluster,
		cloudData{Event: e, Cluster: news.Cluster, Finding: &finding})
}
