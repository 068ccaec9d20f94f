package driver

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// NoteEdits names the files that have changed since a process started as not checked, for a driver that compares no settings.
func (p *Prediction) NoteEdits(process *needs.Process, files []string) {
	if process.DefinitionChanged() && process.Container() == nil { // a container's definition names its own doubts
		p.AddNotChecked(process.Definition.By.String() + " or its environment has changed since the server started")
	}
	for _, pattern := range files {
		if process.Edited(pattern) && !process.View.Missing(filepath.Dir(pattern)) && (strings.Contains(pattern, "*") || !process.View.Missing(pattern)) ||
			slices.ContainsFunc(process.View.Glob(pattern), process.Edited) {
			p.AddNotChecked(pattern + " has changed since the server started, and the driver does not compare its settings")
		}
	}
}

var heapFlag = regexp.MustCompile(`^-Xms(\d+)([kKmMgG])$`)

// JavaHeap returns the memory that a JVM reserves at its start.
func JavaHeap(l needs.Launch) (m needs.Memory) {
	for _, arg := range l.Args {
		if parts := heapFlag.FindStringSubmatch(arg); parts != nil {
			size, _ := strconv.ParseInt(parts[1], 10, 32)
			m = needs.Memory{Place: needs.Place{Setting: "its heap"}, Bytes: size << (10 * (1 + strings.Index("kmg", strings.ToLower(parts[2]))))}
		}
	}
	return m
}

// Process describes a process of this node, for Prediction.Needs. Its error is an UnableError.
func (c Config) Process(ctx context.Context, pid int) (*needs.Process, error) {
	p, err := needs.Find(ctx, c.Host, c.Supervisor, pid)
	if err != nil {
		return nil, UnableError(err.Error())
	}
	return p, nil
}
