package client

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// ClusterHistory lists what has happened in a cluster, newest first. A zero time or limit sets no bound.
func (c *Client) ClusterHistory(ctx context.Context, cluster string, since, until time.Time, limit int) ([]record.HistoryEntry, error) {
	query := queryOf(map[string]string{"since": timeText(since), "until": timeText(until)})
	return all[record.HistoryEntry](ctx, c, join("clusters", cluster, "history"), query, limit)
}

// ClusterHistoryLines is like ClusterHistory, but has one line for each run, failover or outage. What still lasts comes first, and may
// exceed the limit.
func (c *Client) ClusterHistoryLines(ctx context.Context, cluster string, since, until time.Time, limit int) ([]record.HistoryLine, error) {
	query := queryOf(map[string]string{"since": timeText(since), "until": timeText(until)})
	return all[record.HistoryLine](ctx, c, join("clusters", cluster, "history", "lines"), query, limit)
}

// History is like ClusterHistory, for all clusters that the caller may see.
func (c *Client) History(ctx context.Context, since, until time.Time, limit int) ([]record.HistoryEntry, error) {
	return all[record.HistoryEntry](ctx, c, "/history", queryOf(map[string]string{"since": timeText(since), "until": timeText(until)}), limit)
}

// HistoryLines is like ClusterHistoryLines, for all clusters that the caller may see. The limit applies only to the past lines.
func (c *Client) HistoryLines(ctx context.Context, since, until time.Time, limit int) (lasting, past []record.HistoryLine, err error) {
	query := queryOf(map[string]string{"since": timeText(since), "until": timeText(until)})
	if lasting, err = all[record.HistoryLine](ctx, c, "/history/lines", query, 1); err != nil {
		return nil, nil, err
	}
	query.Set("past", "true")
	past, err = all[record.HistoryLine](ctx, c, "/history/lines", query, limit)
	return slices.DeleteFunc(lasting, func(l record.HistoryLine) bool { return !l.Lasts }), past, err
}

// Differences compares the versions and attributes of a cluster's nodes. If settings is true, it also compares their settings.
func (c *Client) Differences(ctx context.Context, cluster string, settings bool) (record.Differences, error) {
	r := request{want: []string{"rows"}, timeout: planTimeout, query: url.Values{"settings": {strconv.FormatBool(settings)}}}
	return ask[record.Differences](ctx, c, r, join("clusters", cluster, "differences"), nil)
}
