package notify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// OutageHooks returns the hooks that have asked for the outages of a cluster. With record.AllClusters, it returns those of any cluster.
func (n *Notifier) OutageHooks(cluster string) (hooks []string) {
	for _, q := range n.queues {
		if h := q.hook; slices.Contains(h.On, record.EventClusterWritesDown) && (cluster == record.AllClusters || record.MatchesCluster(h.Clusters, cluster)) {
			hooks = append(hooks, h.Name)
		}
	}
	return hooks
}

// TellOutage makes one attempt to send the beginning or the end of an outage to a hook. Like TellSchedule, it returns true if no retry is
// needed.
func (n *Notifier) TellOutage(ctx context.Context, name, cluster string, e record.Event) bool {
	return n.sendStandalone(ctx, name, "cluster", cluster, e.TS, func(h *hook, to *receiver) (message, error) {
		return h.outageMessage(to, cluster, text.ForOutageEvent(e), n.term.Installation, n.config.URL)
	})
}

// cloudClusterBody is a CloudEvent about a cluster.
type cloudClusterBody struct {
	cloudEventBody
	Data cloudClusterData `json:"data"`
}

type cloudClusterData struct {
	Event   record.Event `json:"event"`
	Cluster string       `json:"cluster"`
}

// outageMessage builds the request for an outage's event in the hook's format.
func (h *hook) outageMessage(to *receiver, cluster string, e record.Event, installation, server string) (message, error) {
	title := record.CleanText("cluster "+cluster+": "+e.Explanation.Headline, maxTitle)
	details := record.CleanText(strings.Join(e.Explanation.Details(), "\n"), maxDetails)
	page, show := server+"/clusters/"+url.PathEscape(cluster), "replictl doctor -c "+cluster
	shard, _ := e.Data["shard"].(string)
	switch h.Format {
	case FormatSlack:
		return post(to, "application/json; charset=utf-8", slackAbout(title, details, "<"+page+"|Show the cluster> or `"+show+"`"))
	case FormatPagerDuty:
		body := pagerDutyBody{RoutingKey: to.routingKey, Action: "resolve", DedupKey: "replicante/cluster/" + cluster + "/writes/" + shard}
		const maxKey = 255
		if len(body.DedupKey) > maxKey {
			body.DedupKey = "replicante/cluster/" + digestOf(cluster, shard)
		}
		if e.Type == record.EventClusterWritesDown {
			body.Action, body.Client, body.ClientURL = "trigger", "Replicante Playbooks", page
			body.Payload = &pagerDutyPayload{Summary: title, Source: cluster, Severity: "critical", Timestamp: e.TS, Component: shard, Group: cluster,
				Class: string(e.Type), Details: map[string]any{"why": details, "show": show}}
		}
		return post(to, "application/json", body)
	}
	id := "cluster-" + digestOf(cluster, shard, e.Data["since"], e.Type)
	m, err := post(to, "application/cloudevents+json; charset=utf-8", cloudClusterBody{
		cloudEventBody: cloudEventBody{SpecVersion: "1.0", ID: id, Source: "urn:replicante:" + installation, Type: "io.replicante." + string(e.Type),
			Subject: "clusters/" + cluster, Time: e.TS, Sequence: fmt.Sprintf("%015d", e.TS.UnixMilli()), ContentType: "application/json"},
		Data: cloudClusterData{Event: e, Cluster: cluster},
	})
	if err == nil {
		sign(m.header, to.keys, id, time.Now(), m.body)
	}
	return m, err
}

func digestOf(parts ...any) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}
