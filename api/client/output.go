package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

const (
	// outputSilence is how long an output stream may be silent before it counts as interrupted. The server sends a heartbeat every 5
	// seconds.
	outputSilence = 15 * time.Second
	// maxOutputMessage is the maximum size of one message in bytes.
	maxOutputMessage = 4 << 20
)

// OutputRequest selects the output to read.
type OutputRequest struct {
	Nodes []string // at most 16
	// Follow keeps the stream open for new output, including later steps and attempts, until the run has finished with the nodes.
	Follow bool
}

// Output calls deliver() with the output of a run's actions on the selected nodes. Each node's output arrives in order and without
// duplicates. Output returns nil at the end of the output, or an error if deliver() fails or ctx ends. It resumes an interrupted
// stream at any server.
func (c *Client) Output(ctx context.Context, runID string, asked OutputRequest, deliver func(record.Output) error) error {
	cursors := map[string]string{} // by node
	backoff := newBackoff()
	for {
		err := c.repeat(ctx, 4*c.Patience, 4*c.Patience, func(server string) error {
			query := url.Values{"node": asked.Nodes, "follow": {strconv.FormatBool(asked.Follow)}, "cursor": slices.Collect(maps.Values(cursors))}
			return c.streamOutput(ctx, server, request{method: http.MethodGet, path: join("runs", runID, "output"), query: query}, func(m record.Output) error {
				cursors[m.Node] = m.Cursor
				backoff.Reset()
				return deliver(m)
			})
		})
		var failed deliverError
		switch {
		case errors.As(err, &failed):
			return failed.error
		case ctx.Err() != nil:
			return ctx.Err()
		case !errors.Is(err, errInterrupted):
			return err
		}
		c.interrupted(err)
		if !backoff.Wait(ctx) {
			return ctx.Err()
		}
	}
}

// streamOutput reads the output stream from one server. It returns nil at the end, or errInterrupted if the stream breaks off
// earlier.
func (c *Client) streamOutput(ctx context.Context, server string, r request, deliver func(record.Output) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(attemptTimeout, func() { cancel(errSilent) })
	defer silent.Stop()
	answer, err := c.open(ctx, server, r, http.Header{"Accept": {"text/event-stream"}})
	if err != nil {
		return c.failedStream(err)
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusOK {
		body, _ := transport.ReadAll(answer.Body, maxOutputMessage)
		if err = errorOf(answer, body); errors.As(err, new(retryableError)) {
			c.interrupted(err)
		}
		return err
	}
	if media, _, _ := mime.ParseMediaType(answer.Header.Get("Content-Type")); media != "text/event-stream" {
		return fmt.Errorf("the answer of %s is of type %q, not the stream of a control plane", server, answer.Header.Get("Content-Type"))
	}
	c.interrupted(nil)
	lines := bufio.NewScanner(answer.Body)
	lines.Buffer(nil, maxOutputMessage)
	var kind, data string
	for silent.Reset(outputSilence); lines.Scan(); silent.Reset(outputSilence) {
		// Stop the timer, because deliver() may block for a long time, for example while it writes to a pager.
		silent.Stop()
		switch name, value, _ := strings.Cut(lines.Text(), ": "); {
		case name == "event":
			kind = value
		case name == "data":
			data = value
		case lines.Text() != "":
		case kind == "end":
			return nil
		case kind == "" && data != "":
			var m record.Output
			if err := json.Unmarshal([]byte(data), &m); err != nil {
				return fmt.Errorf("decode a message of the output: %w", err)
			}
			if err := deliver(m); err != nil {
				return deliverError{err}
			}
			fallthrough
		default:
			kind, data = "", ""
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("read the output: %w", transport.ErrTooLarge)
	}
	return fmt.Errorf("%w: %w", errInterrupted, cmp.Or(context.Cause(ctx), lines.Err(), io.ErrUnexpectedEOF))
}
