package notify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has what the messages about schedules, outages and findings share. They belong to no run, and their senders retry them.

// Attempt is the result of one attempt to send such a message.
type Attempt struct {
	Done bool // true if the hook has taken the message
	// The other fields describe a failure. Unsure is true if the receiver may have taken the message nevertheless. Refused is true if it
	// objects to the message, or to the hook's URL or secret.
	Unsure, Refused bool
	Reason          string
	Wait            time.Duration // how long the receiver has asked to be left alone
}

// sendStandalone makes one attempt, unless the receiver has asked to wait. The kind and the name of the message's subject are for the log.
func (q *queue) sendStandalone(ctx context.Context, kind, about string, build func(*receiver) (message, error)) Attempt {
	if wait := q.heldFor(); wait > 0 {
		return Attempt{Wait: wait, Reason: "the receiver has asked to wait, with Retry-After"}
	}
	failed := q.hook.try(ctx, build)
	if ctx.Err() != nil {
		return Attempt{Unsure: true}
	}
	q.n.config.Result(q.hook.Name, failed == nil)
	if failed == nil {
		return Attempt{Done: true}
	}
	if failed.wait > 0 {
		q.holdFor(failed.wait)
	}
	q.hook.log.Warn("cannot deliver a "+kind+" notification to the hook; will try again", kind, about, "reason", failed.text)
	return Attempt{Unsure: failed.unsure, Refused: failed.isRefusal(), Reason: record.CleanText(failed.text, maxReason), Wait: failed.wait}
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

func resolveIncident(to *receiver, key string) (message, error) {
	return post(to, "application/json", pagerDutyBody{RoutingKey: to.routingKey, Action: "resolve", DedupKey: key})
}

// cloudBody is a CloudEvent about a cluster or a hook.
type cloudBody struct {
	cloudEventBody
	Data cloudData `json:"data"`
}

type cloudData struct {
	Event   record.Event           `json:"event"`
	Cluster string                 `json:"cluster,omitempty"`
	Finding *record.ClusterFinding `json:"finding,omitempty"`
}

func signedEvent(to *receiver, installation, id, subject string, data cloudData) (message, error) {
	e := &data.Event
	m, err := post(to, "application/cloudevents+json; charset=utf-8", cloudBody{
		cloudEventBody: cloudEventBody{SpecVersion: "1.0", ID: id, Source: "urn:replicante:" + installation, Type: "io.replicante." + string(e.Type),
			Subject: subject, Time: e.TS, Sequence: fmt.Sprintf("%015d", e.TS.UnixMilli()), ContentType: "application/json"},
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
