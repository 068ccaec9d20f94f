package cluster

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/installation"
)

// Member is one program of an installation, with its failpoints. Its URL is "" if it is an agent without a port.
type Member struct {
	*installation.Member
	control
	socket string // path of the socket that controls the failpoints
}

// Use makes the member run its binary from the given directory. The change takes effect at the next start.
func (m *Member) Use(programs string) { m.Program = filepath.Join(programs, filepath.Base(m.Program)) }

// Arm makes the program kill or freeze itself when it reaches a failpoint for the nth time from now. action is "kill" or "stop".
func (m *Member) Arm(ctx context.Context, point string, nth int, action string) error {
	return m.failpoint(ctx, "point", url.Values{"name": {point}, "nth": {fmt.Sprint(nth)}, "do": {action}})
}

// Disarm undoes Arm.
func (m *Member) Disarm(ctx context.Context, point string) error {
	return m.Arm(ctx, point, math.MaxInt, "kill")
}

// Disconnect silently drops the traffic between the program and a peer, such as failpoint.Store.
func (m *Member) Disconnect(ctx context.Context, peer string) error {
	return m.failpoint(ctx, "disconnect", url.Values{"peer": {peer}})
}

// Reconnect undoes Disconnect.
func (m *Member) Reconnect(ctx context.Context, peer string) error {
	return m.failpoint(ctx, "reconnect", url.Values{"peer": {peer}})
}

// StepClock sets the offset of the program's wall clock from the machine's clock.
func (m *Member) StepClock(ctx context.Context, by time.Duration) error {
	return m.failpoint(ctx, "clock", url.Values{"by": {by.String()}})
}

func (m *Member) failpoint(ctx context.Context, request string, form url.Values) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
			err = m.Until(ctx, 50*time.Millisecond, func() error { // a program that was just launched does not listen yet
				conn, err = new(net.Dialer).DialContext(ctx, "unix", m.socket)
				return err
			})
			return conn, err
		},
	}}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://failpoints/"+request, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	post.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if _, err := installation.Body(client.Do(post)); err != nil {
		return fmt.Errorf("%s: %s %v: %w", m.Name, request, form, err)
	}
	return nil
}
