package etcd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// metrics are the values that only /metrics has.
type metrics struct {
	startTime string
	snapshots int // how many clients are downloading a snapshot
}

func (c *client) readMetrics(ctx context.Context) (metrics, error) {
	const maxBytes = 16 << 20
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true, // Dial does the TLS handshake if TLS is enabled
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.config.Dial(ctx, c.address) }}
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/metrics", nil) // cannot fail with a constant method and URL
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return metrics{}, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return metrics{}, fmt.Errorf("/metrics has no start time (%s)", answer.Status)
	}
	return parseMetrics(io.LimitReader(answer.Body, maxBytes))
}

func parseMetrics(text io.Reader) (m metrics, err error) {
	var open float64
	lines := bufio.NewScanner(text)
	for lines.Scan() {
		series, value, _ := bytes.Cut(lines.Bytes(), []byte(" "))
		if string(series) == "process_start_time_seconds" {
			m.startTime = string(value)
		}
		if !bytes.Contains(series, []byte(`grpc_method="Snapshot"`)) {
			continue
		}
		count, _ := strconv.ParseFloat(string(value), 64)
		if bytes.HasPrefix(series, []byte("grpc_server_started_total{")) {
			open += count
		} else if bytes.HasPrefix(series, []byte("grpc_server_handled_total{")) {
			open -= count
		}
	}
	m.snapshots = max(int(open), 0)
	return m, lines.Err()
}

func (c *client) readStartTime(ctx context.Context) (string, error) {
	m, err := c.readMetrics(ctx)
	if err == nil && m.startTime == "" {
		err = errors.New("/metrics has no start time")
	}
	return m.startTime, err
}

// snapshotWatch caches the number of snapshots under way, because a run asks for the status up to ten times a second.
type snapshotWatch struct {
	count           int
	asked, answered time.Time
}

// read returns 0 if the member has served no metrics for a while.
func (w *snapshotWatch) read(ctx context.Context, own *client) int {
	const every, timeout, forgetAfter = 500 * time.Millisecond, 500 * time.Millisecond, 30 * time.Second
	if time.Since(w.asked) < every {
		return w.count
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := own.readMetrics(ctx)
	w.asked = time.Now()
	if err == nil {
		w.count, w.answered = m.snapshots, w.asked
	} else if time.Since(w.answered) > forgetAfter {
		w.count = 0
	}
	return w.count
}
