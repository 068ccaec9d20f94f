package notify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has what the messages about schedules, outages and findings share. They belong to no run, and their senders retry them.

// Attempt is the result of one attempt to send such a message.
type Attempt struct {
	// Done is true if no retry is needed: the hook has accepted the message, has rejected it for good, or has been failing for a day.
	Done bool
	// Unsure is true if the attempt has failed, but the receiver may have taken the message.
	Unsure bool
}

// standalone describes a message. Its kind, such as "schedule", and the name in "about" are for the log.
type standalone struct {
	kind, about string
	at          time.Time
	holdsUp     bool // true if later messages wait for this one
}

func (n *Notifier) sendStandalone(ctx context.Context, name string, m standalone, build func(*hook, *receiver) (message, error)) Attempt {
	q, old := n.queue(name), n.clock.Now().Sub(m.at) >= GiveUpAfter
	if q == nil {
		return Attempt{Done: old}
	}
	failed := q.hook.try(ctx, func(to *receiver) (message, error) { return build(q.hook, to) })
	if ctx.Err() != nil {
		return Attempt{Unsure: true}
	}
	n.config.Result(name, failed == nil)
	if failed == nil {
		return Attempt{Done: true}
	}
	done := old || failed.status == http.StatusGone || q.hook.rejectsForGood(failed) || m.holdsUp && failed.isAboutMessage()
	if done {
		q.hook.log.Error("gave up delivering a "+m.kind+" notification to the hook", m.kind, m.about, "at", m.at, "reason", failed.text)
	} else {
		q.hook.log.Warn("cannot deliver a "+m.kind+" notification to the hook; retrying for up to a day", m.kind, m.about, "reason", failed.text)
	}
	return Attempt{Done: done, Unsure: failed.unsure}
}

// notice is a message for people. The link has a label, and "show" is a command that prints the same as its page.
type notice struct{ title, details, page, show, label string }

func aboutCluster(server, cluster string, e *record.Explanation) notice {
	return notice{record.CleanText("cluster "+cluster+": "+e.Headline, maxTitle), record.CleanText(strings.Join(e.Details(), "\n"), maxDetails),
		server + "/clusters/" + url.PathEscape(cluster), "replictl doctor -c " + cluster, "Show the cluster"}
}

func (n notice) forSlack(to *receiver) (message, error) {
	return post(to, "application/json; charset=utf-8", slackAbout(n.title, n.details, "<"+n.page+"|"+n.label+"> or `"+n.show+"`"))
}

// forPagerDuty triggers an incident. It adds the notice to the payload.
func (n notice) forPagerDuty(to *receiver, key string, payload pagerDutyPayload) (message, error) {
	payload.Summary, payload.Details = n.title, map[string]any{"why": n.details, "show": n.show}
	return post(to, "application/json", pagerDutyBody{RoutingKey: to.routingKey, Action: "trigger", DedupKey: key, Client: "Replicante Playbooks",
		ClientURL: n.page, Payload: &payload})
}

// incidentKey joins a prefix and a name. If that is too long for PagerDuty, a digest of the parts replaces the name.
func incidentKey(prefix, name string, parts ...any) string {
	const maxKey = 255
	if len(prefix+name) > maxKey {
		return prefix + digestOf(parts...)
	}
	return prefix + name
}

// cloudClusterBody is a CloudEvent about a cluster.
type cloudClusterBody struct {
	cloudEventBody
	Data cloudClusterData `json:"data"`
}

type cloudClusterData struct {
	Event   record.Event           `json:"event"`
	Cluster string                 `json:"cluster"`
	Finding *record.ClusterFinding `json:"finding,omitempty"`
}

func cloudClusterEvent(to *receiver, installation, id string, data cloudClusterData) (message, error) {
	e := &data.Event
	m, err := post(to, "application/cloudevents+json; charset=utf-8", cloudClusterBody{
		cloudEventBody: cloudEventBody{SpecVersion: "1.0", ID: id, Source: "urn:replicante:" + installation, Type: "io.replicante." + string(e.Type),
			Subject: "clusters/" + data.Cluster, Time: e.TS, Sequence: fmt.Sprintf("%015d", e.TS.UnixMilli()), ContentType: "application/json"},
		Data: data,
	})
	if err == nil {
		sign(m.header, to.keys, id, time.Now(), m.body)
	}
	return m, err
}

func digestOf(parts ...any) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}
