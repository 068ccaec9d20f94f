package notify

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// FindingHook describes a hook that has asked for findings.
type FindingHook struct {
	Name    string
	Format  Format
	MinRank record.Rank // the least harmful rank that it gets
	Outages bool        // true if it hears of outages by cluster.writes_down instead
}

// FindingHooks returns the hooks that have asked for the findings of a cluster. With record.AllClusters, it returns those of any cluster.
func (n *Notifier) FindingHooks(cluster string) (hooks []FindingHook) {
	for _, q := range n.queues {
		if h := q.hook; slices.Contains(h.On, record.EventClusterFinding) && h.isForCluster(cluster) {
			byDefault := record.RankVisibility
			if h.Format == FormatPagerDuty {
				byDefault = record.RankWrites
			}
			hooks = append(hooks, FindingHook{h.Name, h.Format, cmp.Or(h.MinRank, byDefault), h.getsOutageEvents()})
		}
	}
	return hooks
}

// FindingMessage is one message about findings. A program gets each finding in a message of its own.
type FindingMessage struct {
	// News is empty if the message only resolves an incident.
	News []text.FindingNews
	// Incident identifies the incident of a pager.
	Incident string
}

// TellFindings makes one attempt to send a message to a hook. It gives up if the message has been failing for a day.
func (n *Notifier) TellFindings(ctx context.Context, name string, m *FindingMessage, failingSince time.Time) Attempt {
	return n.sendStandalone(ctx, name, standalone{kind: "finding", about: m.Incident, at: failingSince}, func(h *hook, to *receiver) (message, error) {
		switch {
		case h.Format == FormatCloudEvents:
			return cloudFinding(to, &m.News[0], n.term.Installation)
		case len(m.News) == 0:
			return post(to, "application/json", pagerDutyBody{RoutingKey: to.routingKey, Action: "resolve", DedupKey: findingKey(m.Incident)})
		}
		return h.findingsForPeople(to, m, n.config.URL)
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
	return cloudClusterEvent(to, installation, "finding-"+digestOf(news.Cluster, news.ID, e.TS, e.Type), cloudClusterData{Event: e, Cluster: news.Cluster, Finding: &finding})
}
