package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Checkup asks a replica to examine the installation, which can take half a minute.
func (c *Client) Checkup(ctx context.Context) (record.Checkup, error) { return c.CheckupOf(ctx, "") }

// CheckupOf is like Checkup. If a cluster is named, it leaves out the other clusters.
func (c *Client) CheckupOf(ctx context.Context, cluster string) (checkup record.Checkup, err error) {
	path := "/checkup"
	if cluster != "" {
		path = join("clusters", cluster, "checkup")
	}
	err = c.call(ctx, request{method: http.MethodGet, path: path, timeout: 35 * time.Second, want: []string{"findings"}}, &checkup)
	return checkup, err
}

// Condition reads the findings of a cluster.
func (c *Client) Condition(ctx context.Context, cluster string) (record.Condition, error) {
	return get[record.Condition](ctx, c, join("clusters", cluster, "condition"), nil, "cluster")
}

// Readiness is the result of a server's readiness check, which needs no login.
type Readiness struct {
	Name, Version string // set only if the replica is ready
	NotReady      string // the reason why the replica is not ready, or ""
	// ClockOffset is how far the server's clock is ahead of the local clock. It is accurate to about a second.
	ClockOffset time.Duration
}

// Ready asks one of the client's servers whether it is ready. It tries once, and returns an error if no replica answers there.
func (c *Client) Ready(ctx context.Context, server string) (ready Readiness, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*firstAttemptTimeout)
	defer cancel()
	asked, r := time.Now(), request{method: http.MethodGet, path: "/readyz", outside: true, want: []string{"name"}}
	got, err := c.open(ctx, server, r, nil)
	if err != nil {
		return ready, explained(err)
	}
	defer func() { _ = got.Body.Close() }()
	if theirs, err := http.ParseTime(got.Header.Get("Date")); err == nil {
		ready.ClockOffset = record.ClockOffset(theirs, asked, time.Now())
	}
	body, err := transport.ReadAll(got.Body, 1<<20)
	if err != nil {
		return ready, explained(err)
	}
	if got.StatusCode != http.StatusOK {
		err := errorOf(got, body)
		if answer := new(Error); errors.As(err, &answer) && answer.Code == "not_ready" {
			ready.NotReady = answer.Message
			return ready, nil
		}
		return ready, err
	}
	var health struct{ Name, Version string }
	if err := decode(r, got, body, &health); err != nil {
		return ready, fmt.Errorf("the response is not from a control plane: %w", err)
	}
	ready.Name, ready.Version = health.Name, health.Version
	return ready, nil
}
