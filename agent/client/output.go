package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/transport"
)

const (
	// outputSilence is how long an agent may send nothing before its stream counts as broken.
	outputSilence = 3 * wire.OutputBeat
	// maxOutputLine limits a line of the response. JSON escaping turns one byte of text into at most six.
	maxOutputLine = 6*wire.MaxOutputText + 1024
	// maxOffset is the largest integer that every JSON parser represents exactly.
	maxOffset = 1 << 53
)

var errSilent = fmt.Errorf("the agent has sent nothing for %s", outputSilence)

// Output calls deliver() for each line of an action's output, in order. It returns nil after the last line, and an error if
// deliver() fails or ctx ends. There is no overall timeout, and deliver() may block.
//
// The agent may respond with wire.ErrNotFound, wire.ErrNoOutput or wire.ErrOutputGone. After any other error, call Output again with
// the offset that was reached.
func (c *Client) Output(ctx context.Context, agent wire.Agent, id string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(outputSilence, func() { cancel(errSilent) })
	defer silence.Stop()
	path := []string{"action", id, "output"}
	failed := func(err error) error {
		return fmt.Errorf("%w (%s)", cmp.Or(context.Cause(ctx), err), where(agent.URL, path))
	}
	body, err := c.openOutput(ctx, agent, path, request)
	if err != nil {
		return failed(err)
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxOutputLine)
	for offset := request.Offset; lines.Scan(); silence.Reset(outputSilence) {
		silence.Stop()
		line, err := parseOutputLine(lines.Bytes(), offset)
		if err != nil {
			return failed(cmp.Or(lines.Err(), err)) // a broken connection can leave an incomplete line
		}
		if err := deliver(line); err != nil || line.Last {
			return err
		}
		offset = line.Offset + int64(len(line.Text))
	}
	return failed(fmt.Errorf("read the output: %w", cmp.Or(lines.Err(), io.ErrUnexpectedEOF)))
}

// openOutput requests an action's output, and returns the response body.
func (c *Client) openOutput(ctx context.Context, agent wire.Agent, path []string, request wire.OutputRequest) (io.ReadCloser, error) {
	if err := wire.CheckURL(agent.URL); err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrBadURL, err)
	}
	if c.refuse != nil {
		if err := c.refuse(agent.Cluster, agent.Node); err != nil {
			return nil, err
		}
	}
	query := url.Values{"offset": {strconv.FormatInt(request.Offset, 10)}, "follow": {strconv.FormatBool(request.Follow)}}
	if request.Tail > 0 {
		query.Set("tail", strconv.FormatInt(request.Tail, 10))
	}
	call, err := http.NewRequestWithContext(transport.ExpectNode(ctx, agent.Cluster, agent.Node), http.MethodGet, locate(agent.URL, path, query.Encode()), nil)
	if err != nil {
		return nil, err
	}
	response, err := c.send(agent, call)
	if err != nil {
		return nil, err
	}
	media, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if response.StatusCode == http.StatusOK && media == wire.MediaTypeOutput {
		return response.Body, nil
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusGone:
		return nil, wire.ErrOutputGone
	case http.StatusOK, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return nil, wire.ErrNoOutput
	}
	err = rejection(call, response, path)
	if response.StatusCode == http.StatusNotFound && !errors.Is(err, wire.ErrNotFound) {
		return nil, wire.ErrNoOutput
	}
	return nil, err
}

// parseOutputLine decodes a line, and rejects it if its text begins before the given offset.
func parseOutputLine(raw []byte, offset int64) (line wire.OutputLine, err error) {
	switch err := json.Unmarshal(raw, &line); {
	case err != nil:
		return line, fmt.Errorf("the line %q of the output is not valid: %w", quote(string(raw)), err)
	case line.Offset < offset || line.Offset > maxOffset:
		return line, fmt.Errorf("the output continues at offset %d instead of %d", line.Offset, offset)
	case len(line.Text) > wire.MaxOutputText:
		return line, fmt.Errorf("a line of the output has more than %d bytes of text", wire.MaxOutputText)
	case line.Text != "" && line.Stream != wire.Stdout && line.Stream != wire.Stderr:
		return line, fmt.Errorf("the output has the unknown stream %q", quote(line.Stream))
	}
	return line, nil
}
