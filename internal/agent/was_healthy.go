package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// wasHealthyFile is created when the node is first HEALTHY. It contains the node's name, so that it does not apply to a clone of the
// machine that runs under another name.
const wasHealthyFile = "was-healthy"

// WasHealthy reports whether the node has ever been HEALTHY, including before a restart of the agent. A control plane with an empty store
// needs this to distinguish a node that is down from a node that was never in service. Call WasHealthy only after the agent is ready.
func (a *Agent) WasHealthy() bool { return a.wasHealthy.Load() }

func (a *Agent) qualifiedName() string { return a.cfg.ClusterID + "/" + a.cfg.NodeID + "\n" }

// loadWasHealthy loads wasHealthyFile. If the file exists but is unreadable, the node counts as having been healthy, because the file is
// only ever written for a healthy node.
func (a *Agent) loadWasHealthy() {
	if a.cfg.DataDir == "" {
		return
	}
	name, err := os.ReadFile(filepath.Join(a.cfg.DataDir, wasHealthyFile))
	a.wasHealthySaved = string(name) == a.qualifiedName()
	a.wasHealthy.Store(a.wasHealthySaved || err != nil && !errors.Is(err, fs.ErrNotExist))
}

// saveWasHealthy records that the node has been HEALTHY. Every healthy probe calls it, so a failed write is retried.
func (a *Agent) saveWasHealthy() {
	first := !a.wasHealthy.Swap(true)
	if a.cfg.DataDir == "" || a.wasHealthySaved {
		return
	}
	err := atomicfile.Write(filepath.Join(a.cfg.DataDir, wasHealthyFile), []byte(a.qualifiedName()), 0o600)
	a.wasHealthySaved = err == nil
	if err != nil && first {
		a.log.Warn("cannot record that the node has been healthy; trying again", "error", err)
	}
}
