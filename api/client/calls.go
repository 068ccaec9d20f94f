package client

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/record"
)

// File is a YAML file with one or more documents. Name is used to report problems.
type File struct {
	Name string
	Data []byte
}

// Applied is the result for one document.
type Applied struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Revision int64  `json:"revision,omitempty"`
	Version  string `json:"version,omitempty"`
	Created  bool   `json:"created"` // false if the document equals its latest revision
	// TextChanged is true if only the comments or the layout of a playbook changed. The new text then replaces the text of the
	// latest revision.
	TextChanged bool `json:"text_changed,omitempty"`
	// Warnings lists probable mistakes in a playbook that was accepted.
	Warnings []Problem `json:"warnings,omitempty"`
}

// WarnedPlaybook is a playbook revision, with the warnings to show before a user starts a run of it.
type WarnedPlaybook struct {
	record.Playbook
	Warnings []record.Error `json:"warnings,omitempty"`
}

// WarnedSchedule is a schedule with its warnings, for example that it starts a revision with outdated defaults.
type WarnedSchedule struct {
	record.Schedule
	Warnings []record.Error `json:"warnings,omitempty"`
}

// Cluster is a cluster that has known nodes, a document, or both.
type Cluster struct {
	ClusterID string `json:"cluster_id"`
	Nodes     int    `json:"nodes"`
	Present   int    `json:"present"` // the nodes whose agent has a live key in etcd
	// Unhealthy counts the nodes that are neither HEALTHY nor disabled, and FirstUnhealthy names one of them.
	Unhealthy      int    `json:"unhealthy,omitempty"`
	FirstUnhealthy string `json:"first_unhealthy,omitempty"`
	Disabled       int    `json:"disabled,omitempty"`
	// Condition has only the summaries of its findings. It is nil if the cluster has no nodes.
	Condition *record.Condition `json:"condition,omitempty"`
	// Labels, Description and Revision come from the cluster's document. Revision is 0 if there is no document.
	Labels      map[string]string `json:"labels,omitempty"`
	Description string            `json:"description,omitempty"`
	Revision    int64             `json:"revision,omitempty"`
	// Servers is set only by ClustersWithServers, and is nil if the cluster has no enabled node.
	Servers *record.Servers `json:"servers,omitempty"`
}

// Leader describes the leader, or another replica in the list of replicas. Term is 0 until the leader has announced its term.
type Leader struct {
	Name      string `json:"name"`
	Advertise string `json:"advertise"`
	Instance  string `json:"instance,omitempty"`
	Term      int64  `json:"term"`
	Version   string `json:"version,omitempty"`
	// Schema is the newest schema version of the primary store that the replica supports.
	Schema int `json:"schema,omitempty"`
}

// RunFilter selects runs. An empty field matches everything, and a Limit of 0 means no limit.
type RunFilter struct {
	Cluster, Playbook string
	States            []string
	Limit             int
	// The child runs of campaigns are listed only if Children, Campaign or Cluster is set. Campaign is the ID of a campaign's run.
	Children bool
	Campaign string
	// Since and Until select runs by creation time. Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// RequestedBy and Reason match substrings, ignoring case. Each word of Search must occur in the playbook, the cluster, the
	// reason or the requester, or be a prefix of the run's ID.
	RequestedBy, Reason, Search string
}

// The JSON keys that a valid response must have.
var (
	wantList = []string{"items"}
	wantRun  = []string{"id", "cluster", "state"}
)

// Apply stores the documents of all files atomically.
func (c *Client) Apply(ctx context.Context, files []File) ([]Applied, error) {
	return send[Applied](ctx, c, "/apply", uuid.NewString(), files)
}

// Validate checks the documents of all files without storing them.
func (c *Client) Validate(ctx context.Context, files []File) ([]Applied, error) {
	return send[Applied](ctx, c, "/validate", "", files)
}

// send uploads files, and returns the result for each of their documents.
func send[T any](ctx context.Context, c *Client, path, key string, files []File) ([]T, error) {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for _, file := range files {
		part, err := form.CreateFormFile("file", file.Name)
		if err == nil {
			_, err = part.Write(file.Data)
		}
		if err != nil {
			return nil, fmt.Errorf("pack %s: %w", file.Name, err)
		}
	}
	if err := form.Close(); err != nil {
		return nil, fmt.Errorf("pack the files: %w", err)
	}
	var answer struct{ Items []T }
	err := c.call(ctx, request{method: http.MethodPost, path: path, key: key, body: body.Bytes(), contentType: form.FormDataContentType(),
		want: wantList}, &answer)
	return answer.Items, err
}

// Playbooks lists the latest revision of every playbook.
func (c *Client) Playbooks(ctx context.Context) ([]record.Playbook, error) {
	return all[record.Playbook](ctx, c, "/playbooks", nil, 0)
}

// BuiltinPlaybooks lists the latest revision of every built-in playbook.
func (c *Client) BuiltinPlaybooks(ctx context.Context) ([]record.Playbook, error) {
	return all[record.Playbook](ctx, c, "/playbooks", url.Values{"builtin": {"true"}}, 0)
}

// Playbook reads a revision of a playbook. Revision 0 means the latest.
func (c *Client) Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error) {
	answer, err := c.WarnedPlaybook(ctx, name, revision)
	return answer.Playbook, err
}

// WarnedPlaybook reads a revision of a playbook together with its warnings. Revision 0 means the latest.
func (c *Client) WarnedPlaybook(ctx context.Context, name string, revision int64) (WarnedPlaybook, error) {
	query := url.Values{}
	if revision != 0 {
		query.Set("revision", strconv.FormatInt(revision, 10))
	}
	return get[WarnedPlaybook](ctx, c, join("playbooks", name), query, "name", "revision", "spec")
}

// Revisions lists the revisions of a playbook, newest first.
func (c *Client) Revisions(ctx context.Context, name string) ([]record.Playbook, error) {
	return all[record.Playbook](ctx, c, join("playbooks", name, "revisions"), nil, 0)
}

// Start starts a run. A campaign needs no cluster.
func (c *Client) Start(ctx context.Context, start record.RunRequest) (record.Run, error) {
	return c.write(ctx, "/runs", start, "")
}

// StartPlaced starts a run, and waits up to a second before returning. The result then shows either that the run has begun, or what
// it is waiting for.
func (c *Client) StartPlaced(ctx context.Context, start record.RunRequest) (record.Run, error) {
	return c.write(ctx, "/runs", start, "wait=1")
}

// planTimeout is the timeout of a plan request. It is long because the leader may have to query many agents.
const planTimeout = 40 * time.Second

func (c *Client) plan(ctx context.Context, path string, body any) (record.Plan, error) {
	return ask[record.Plan](ctx, c, request{want: []string{"cluster", "playbook", "stages"}, timeout: planTimeout}, path, body)
}

// Plan returns what a run would do, without starting it.
func (c *Client) Plan(ctx context.Context, start record.RunRequest) (record.Plan, error) {
	return c.plan(ctx, "/plan", start)
}

// PlanRestart returns what a restart would do to a node's server.
func (c *Client) PlanRestart(ctx context.Context, cluster, node string) (record.StartReport, error) {
	return ask[record.StartReport](ctx, c, request{anyKeys: true, timeout: planTimeout}, join("clusters", cluster, "nodes", node, "plan"), struct{}{})
}

// Command sends a command to a run.
func (c *Client) Command(ctx context.Context, runID string, command record.Command) (record.Run, error) {
	path := join("runs", runID, string(command.Verb))
	if command.Verb == record.VerbResolve {
		path = join("runs", runID, "nodes", command.Node, "resolve")
	}
	// The verb and the node are already in the path, so leave them out of the body.
	command.Verb, command.Node = "", ""
	return c.write(ctx, path, struct {
		record.Command
		Verb string `json:"verb,omitempty"`
	}{Command: command}, "")
}

func (c *Client) write(ctx context.Context, path string, body any, prefer string) (record.Run, error) {
	return post[record.Run](ctx, c, request{want: wantRun, prefer: prefer}, path, body)
}

// Run reads a run.
func (c *Client) Run(ctx context.Context, runID string) (record.Run, error) {
	return get[record.Run](ctx, c, join("runs", runID), nil, wantRun...)
}

// Runs lists runs, newest first.
func (c *Client) Runs(ctx context.Context, filter RunFilter) ([]record.Run, error) {
	query := queryOf(map[string]string{"cluster": filter.Cluster, "playbook": filter.Playbook, "state": strings.Join(filter.States, ","), "campaign": filter.Campaign,
		"requested_by": filter.RequestedBy, "reason": filter.Reason, "search": filter.Search, "since": timeText(filter.Since), "until": timeText(filter.Until)})
	if filter.Children {
		query.Set("children", "true")
	}
	return all[record.Run](ctx, c, "/runs", query, filter.Limit)
}

// RunNodes lists a run's node records, sorted by name. If states is not empty, it lists only nodes in these states. A limit of 0
// means no limit.
func (c *Client) RunNodes(ctx context.Context, runID string, states []string, limit int) ([]record.RunNode, error) {
	query := queryOf(map[string]string{"state": strings.Join(states, ",")})
	return all[record.RunNode](ctx, c, join("runs", runID, "nodes"), query, limit)
}

// CampaignClusters lists the status of each cluster of a campaign, starting with the clusters that block it. If states is not empty,
// it lists only clusters in these states.
func (c *Client) CampaignClusters(ctx context.Context, runID string, states []string) ([]record.CampaignCluster, error) {
	return all[record.CampaignCluster](ctx, c, join("runs", runID, "clusters"), queryOf(map[string]string{"state": strings.Join(states, ",")}), 0)
}

// Report is the report of a run.
type Report struct {
	Markdown string `json:"markdown"`
}

// Report reads the report of a run.
func (c *Client) Report(ctx context.Context, runID string) (Report, error) {
	return get[Report](ctx, c, join("runs", runID, "report"), nil, "markdown")
}

// RunNode reads the record of one node of a run.
func (c *Client) RunNode(ctx context.Context, runID, node string) (record.RunNode, error) {
	return get[record.RunNode](ctx, c, join("runs", runID, "nodes", node), nil, "node", "state")
}

// Events lists a run's events with seq > after.
func (c *Client) Events(ctx context.Context, runID string, after int64) ([]record.Event, error) {
	query := url.Values{"after": {strconv.FormatInt(after, 10)}}
	return all[record.Event](ctx, c, join("runs", runID, "events"), query, 0)
}

// Created reads the event of a run's creation.
func (c *Client) Created(ctx context.Context, runID string) (record.Event, error) {
	first, err := all[record.Event](ctx, c, join("runs", runID, "events"), url.Values{"after": {"0"}}, 1)
	if err != nil || len(first) == 0 {
		return record.Event{}, err
	}
	return first[0], nil
}

// Clusters lists the clusters that have known nodes or a document.
func (c *Client) Clusters(ctx context.Context) ([]Cluster, error) { return c.SelectClusters(ctx, "") }

// SelectClusters lists the clusters whose labels match a selector such as "engine=redis,env!=staging". An empty selector matches
// all.
func (c *Client) SelectClusters(ctx context.Context, selector string) ([]Cluster, error) {
	return all[Cluster](ctx, c, "/clusters", queryOf(map[string]string{"selector": selector}), 0)
}

// ClustersWithServers is like SelectClusters, and also asks for the datastores and primaries.
func (c *Client) ClustersWithServers(ctx context.Context, selector string) ([]Cluster, error) {
	return all[Cluster](ctx, c, "/clusters", queryOf(map[string]string{"selector": selector, "servers": "true"}), 0)
}

// ClusterDocument reads the document of a cluster.
func (c *Client) ClusterDocument(ctx context.Context, cluster string) (record.Cluster, error) {
	return get[record.Cluster](ctx, c, join("clusters", cluster), nil, wantDocument...)
}

// DeleteCluster deletes the document of a cluster. Its nodes stay.
func (c *Client) DeleteCluster(ctx context.Context, cluster string) error {
	return c.remove(ctx, join("clusters", cluster))
}

// Nodes lists the known nodes of a cluster by name.
func (c *Client) Nodes(ctx context.Context, cluster string) ([]record.Node, error) {
	return all[record.Node](ctx, c, join("clusters", cluster, "nodes"), nil, 0)
}

// Node reads a known node.
func (c *Client) Node(ctx context.Context, cluster, node string) (record.Node, error) {
	return get[record.Node](ctx, c, join("clusters", cluster, "nodes", node), nil, "node_id")
}

// Disable disables a node. Its certificate is then refused, and runs skip the node.
func (c *Client) Disable(ctx context.Context, cluster, node, reason string) error {
	return c.post(ctx, join("clusters", cluster, "nodes", node, "disable"), map[string]string{"reason": reason})
}

// Enable re-enables a node that was disabled or forgotten.
func (c *Client) Enable(ctx context.Context, cluster, node string) error {
	return c.post(ctx, join("clusters", cluster, "nodes", node, "enable"), nil)
}

// Replace enables a node with a new PEM certificate. From then on, only this certificate and newer ones are accepted for the node.
func (c *Client) Replace(ctx context.Context, cluster, node string, certificate []byte) error {
	return c.post(ctx, join("clusters", cluster, "nodes", node, "replace"), map[string]string{"certificate": string(certificate)})
}

func (c *Client) post(ctx context.Context, path string, body any) error {
	_, err := post[any](ctx, c, request{}, path, body)
	return err
}

// Forget removes a node from the known nodes, and disables it.
func (c *Client) Forget(ctx context.Context, cluster, node string) error {
	return c.remove(ctx, join("clusters", cluster, "nodes", node))
}

func (c *Client) remove(ctx context.Context, path string) error {
	return c.call(ctx, request{method: http.MethodDelete, path: path, key: uuid.NewString()}, nil)
}

// Schedules lists the schedules.
func (c *Client) Schedules(ctx context.Context) ([]record.Schedule, error) {
	return all[record.Schedule](ctx, c, "/schedules", nil, 0)
}

// WarnedSchedules lists the schedules with their warnings.
func (c *Client) WarnedSchedules(ctx context.Context) ([]WarnedSchedule, error) {
	return all[WarnedSchedule](ctx, c, "/schedules", nil, 0)
}

// wantDocument lists the JSON keys that a schedule, a freeze or a cluster document must have.
var wantDocument = []string{"name", "revision", "spec"}

// Schedule reads a schedule.
func (c *Client) Schedule(ctx context.Context, name string) (record.Schedule, error) {
	return get[record.Schedule](ctx, c, join("schedules", name), nil, wantDocument...)
}

// StartLater creates a schedule that starts a run once, at the given time. The schedule's name contains that time, formatted in
// at.Location().
func (c *Client) StartLater(ctx context.Context, start record.RunRequest, at time.Time) (WarnedSchedule, error) {
	return post[WarnedSchedule](ctx, c, request{want: wantDocument, timeout: planTimeout}, "/schedules", struct {
		record.RunRequest
		At time.Time `json:"at"`
	}{start, at})
}

// WarnedSchedule reads a schedule with its warnings.
func (c *Client) WarnedSchedule(ctx context.Context, name string) (WarnedSchedule, error) {
	return get[WarnedSchedule](ctx, c, join("schedules", name), nil, wantDocument...)
}

// Suspend suspends or resumes a schedule.
func (c *Client) Suspend(ctx context.Context, name string, suspended bool) (record.Schedule, error) {
	verb := "resume"
	if suspended {
		verb = "suspend"
	}
	return post[record.Schedule](ctx, c, request{want: wantDocument}, join("schedules", name, verb), nil)
}

// DeleteSchedule deletes a schedule.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	return c.remove(ctx, join("schedules", name))
}

// Freezes lists the freezes.
func (c *Client) Freezes(ctx context.Context) ([]record.Freeze, error) {
	return all[record.Freeze](ctx, c, "/freezes", nil, 0)
}

// Freeze reads a freeze.
func (c *Client) Freeze(ctx context.Context, name string) (record.Freeze, error) {
	return get[record.Freeze](ctx, c, join("freezes", name), nil, wantDocument...)
}

// DeleteFreeze deletes a freeze.
func (c *Client) DeleteFreeze(ctx context.Context, name string) error {
	return c.remove(ctx, join("freezes", name))
}

// Leader returns the current leader.
func (c *Client) Leader(ctx context.Context) (Leader, error) {
	return get[Leader](ctx, c, "/leader", nil, "name")
}

// Replicas lists the running replicas, with the leader first.
func (c *Client) Replicas(ctx context.Context) ([]Leader, error) {
	answer, err := get[struct{ Items []Leader }](ctx, c, "/replicas", nil, wantList...)
	return answer.Items, err
}

// maxPage is the most items that the API puts on a page. It ends a page of large items earlier.
const maxPage = 1000

// maxItems is the maximum length of a list. Reading a longer list fails.
const maxItems = 100_000

// all reads every page of a list. The argument limit caps the number of items, and 0 means no limit.
func all[T any](ctx context.Context, c *Client, path string, query url.Values, limit int) ([]T, error) {
	items := []T{}
	full := url.Values{}
	maps.Copy(full, query)
	for {
		size := maxPage
		if limit > 0 {
			size = min(size, limit-len(items))
		}
		if path != "/clusters" && path != "/bindings" { // these two lists are not paginated
			full.Set("limit", strconv.Itoa(size))
		}
		var page struct {
			Items      []T    `json:"items"`
			NextCursor string `json:"next_cursor"`
		}
		if err := c.call(ctx, request{method: http.MethodGet, path: path, query: full, want: wantList}, &page); err != nil {
			return nil, err
		}
		items = append(items, page.Items...)
		switch {
		case page.NextCursor == "" || limit > 0 && len(items) >= limit:
			return items, nil
		case len(items) >= maxItems:
			return nil, fmt.Errorf("%s lists more than %d items: select fewer", path, maxItems)
		case page.NextCursor == full.Get("cursor"):
			return nil, fmt.Errorf("%s lists the same page again after cursor %q", path, page.NextCursor)
		}
		full.Set("cursor", page.NextCursor)
	}
}

// join builds a URL path from names, escaping each name.
func join(names ...string) string {
	var path strings.Builder
	for _, name := range names {
		path.WriteString("/" + url.PathEscape(name))
	}
	return path.String()
}

// PlanDraft plans a run of a playbook or campaign from a file that has not been applied. It uses only the Playbook, Cluster, Params,
// Where and Nodes fields of the request. The plan has revision 0.
func (c *Client) PlanDraft(ctx context.Context, file File, start record.RunRequest) (record.Plan, error) {
	if !utf8.Valid(file.Data) { // JSON encoding would silently replace the invalid bytes
		return record.Plan{}, fmt.Errorf("%s is not valid UTF-8; save the text as UTF-8", file.Name)
	}
	return c.plan(ctx, "/drafts/plan", struct {
		Text     string          `json:"text"`
		File     string          `json:"file,omitempty"`
		Playbook string          `json:"playbook"`
		Cluster  string          `json:"cluster,omitempty"`
		Params   record.Document `json:"params,omitempty"`
		Where    string          `json:"where,omitempty"`
		Nodes    []string        `json:"nodes,omitempty"`
	}{string(file.Data), file.Name, start.Playbook, start.Cluster, start.Params, start.Where, start.Nodes})
}

// PlanRun returns the remaining work of a run, and what has changed since the run was requested. If fresh is true, the leader
// queries all agents first.
func (c *Client) PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	return c.plan(ctx, join("runs", runID, "plan"), map[string]bool{"fresh": fresh})
}

// Notifications lists the run events that have not been delivered to a hook yet. An empty hook means all hooks.
func (c *Client) Notifications(ctx context.Context, hook string) ([]record.Delivery, error) {
	query := queryOf(map[string]string{"hook": hook})
	return all[record.Delivery](ctx, c, join("notifications"), query, 0)
}

// RetryNotification resends the undelivered events of a run to a hook.
func (c *Client) RetryNotification(ctx context.Context, runID, hook string) error {
	return c.post(ctx, join("runs", runID, "notifications", hook, "retry"), nil)
}

// RetryHook sends a hook now what waits for another attempt. Use RetryNotification for the events of a run that have been given up.
func (c *Client) RetryHook(ctx context.Context, hook string) error {
	return c.post(ctx, join("hooks", hook, "retry"), nil)
}

// TestHook lets the leader send a marked message to a hook. A message that the receiver does not take is no error.
func (c *Client) TestHook(ctx context.Context, hook string) (record.HookTest, error) {
	return post[record.HookTest](ctx, c, request{want: []string{"hook", "delivered"}, timeout: planTimeout}, join("hooks", hook, "test"), nil)
}

// StatsOptions select the runs that the statistics of a playbook cover. The zero value means the last 50 runs on all clusters.
type StatsOptions struct {
	Cluster string
	Limit   int
	// Brief omits the lists of failing steps and nodes.
	Brief bool
}

// PlaybookStats reads how long the last runs of a playbook took, and what failed.
func (c *Client) PlaybookStats(ctx context.Context, name string, options StatsOptions) (record.PlaybookStats, error) {
	query := queryOf(map[string]string{"cluster": options.Cluster})
	if options.Limit != 0 {
		query.Set("limit", strconv.Itoa(options.Limit))
	}
	if options.Brief {
		query.Set("brief", "true")
	}
	return get[record.PlaybookStats](ctx, c, join("playbooks", name, "stats"), query, "playbook", "runs")
}

// NodeRuns lists what runs did to a node, the newest run first. Limit 0 is no limit.
func (c *Client) NodeRuns(ctx context.Context, cluster, node string, limit int) ([]record.NodeRun, error) {
	return all[record.NodeRun](ctx, c, join("clusters", cluster, "nodes", node, "runs"), nil, limit)
}

// RunSuggestions reads who requested the newest runs, and why. An empty cluster or playbook means all.
func (c *Client) RunSuggestions(ctx context.Context, cluster, playbook string) (record.RunSuggestions, error) {
	query := queryOf(map[string]string{"cluster": cluster, "playbook": playbook})
	return get[record.RunSuggestions](ctx, c, "/run-suggestions", query, "requested_by", "reasons")
}

// IfClusterDeleted returns a human-readable description of what DeleteCluster would do.
func (c *Client) IfClusterDeleted(ctx context.Context, cluster string) (string, error) {
	answer, err := ask[struct {
		Consequence string `json:"consequence"`
	}](ctx, c, request{want: []string{"consequence"}}, join("clusters", cluster, "consequence"), nil)
	return answer.Consequence, err
}
