package container

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Limits of what Log reads.
const (
	maxLogLines = 1000
	maxLogRead  = 2 << 20
)

// Log implements supervisor.Supervisor. Under a unit it reads the journal, because the unit removes the container with its log.
func (s *Supervisor) Log(ctx context.Context, since time.Time) (supervisor.Log, error) {
	if s.Unit != nil {
		return s.Unit.Log(ctx, since)
	}
	log := supervisor.Log{Name: "the log of " + s.String()}
	c, err := s.existing(ctx)
	if err != nil {
		return log, err
	}
	options := client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Timestamps: true, Tail: strconv.Itoa(maxLogLines)}
	stream, err := s.Engine.api.ContainerLogs(ctx, c.ID, options)
	if err != nil {
		return log, s.Engine.failed(err)
	}
	defer stream.Close()
	var text bytes.Buffer
	if limited := io.LimitReader(stream, maxLogRead); c.Config.Tty {
		_, err = io.Copy(&text, limited)
	} else {
		_, err = stdcopy.StdCopy(&text, &text, limited)
	}
	var times []time.Time
	for line := range strings.Lines(text.String()) {
		stamp, message, _ := strings.Cut(strings.TrimRight(line, "\r\n"), " ")
		// Podman may give only whole seconds.
		if at, err := time.Parse(time.RFC3339Nano, stamp); err == nil && (!at.Before(since) || at.Equal(since.Truncate(time.Second))) {
			log.Lines, times = append(log.Lines, message), append(times, at)
		}
	}
	log.From = func(index int) (string, int) { // Podman prints only what is later than the time
		return fmt.Sprintf("%s logs --since %s %s 2>&1", s.Engine.name, times[index].Add(-1).UTC().Format(time.RFC3339Nano), escape.Shell(c.Name)),
			slices.IndexFunc(times, times[index].Equal)
	}
	return log, err
}

// SyncLog implements supervisor.Supervisor.
func (s *Supervisor) SyncLog(ctx context.Context) {
	if s.Unit != nil {
		s.Unit.SyncLog(ctx)
	}
}

// LogCommand implements supervisor.Supervisor.
func (s *Supervisor) LogCommand() string {
	if s.Unit != nil {
		return s.Unit.LogCommand()
	}
	return s.Engine.name + " logs --tail 50 " + escape.Shell(s.File.Name)
}
