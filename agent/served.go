package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// servedFile is created when the node is first HEALTHY. It contains the node's name, so that it does not apply to a clone of the
// machine that runs under another name.
const servedFile = "was-healthy"

// WasHealthy reports whether the node has ever been HEALTHY, including before a restart of the agent. A control plane with an empty store
// needs this to distinguish a node that is down from a node that was never in service. Call WasHealthy only after the agent is ready.
func (a *Agent) WasHealthy() bool { return a.wasHealthy.Load() }

func (a *Agent) servedAs() string { return a.cfg.ClusterID + "/" + a.cfg.NodeID + "\n" }

// readServed loads servedFile. If the file exists but is unreadable, the node counts as having been healthy, because the file is
// only ever written for a healthy node.
func (a *Agent) readServed() {
	if a.cfg.DataDir == "" {
		return
	}
	name, err := os.ReadFile(filepath.Join(a.cfg.DataDir, servedFile))
	a.servedSaved = string(name) == a.servedAs()
	a.wasHealthy.Store(a.servedSaved || err != nil && !errors.Is(err, fs.ErrNotExist))
}

// noteServed records that the node has been HEALTHY. Every healthy probe calls it, so a failed write is retried.
func (a *Agent) noteServed() {
	first := !a.wasHealthy.Swap(true)
	if a.cfg.DataDir == "" || a.servedSaved {
		return
	}
	err := atomicfile.Write(filepath.Join(a.cfg.DataDir, servedFile), []byte(a.servedAs()), 0o600)
	a.servedSaved = err == nil
	if err != nil && first {
		a.log.Warn("cannot record that the node has been healthy; trying again", "error", err)
	}
}
