package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// servedFile exists once the node has been HEALTHY. It names the node, so a clone of the machine that gets another name has not served.
const servedFile = "was-healthy"

// WasHealthy reports whether this agent, or an earlier one on its DataDir, has seen the node HEALTHY. A control plane with a new store has no
// other way to tell a node that is down from one that never served. It may be called once the agent is ready.
func (a *Agent) WasHealthy() bool { return a.wasHealthy.Load() }

func (a *Agent) servedAs() string { return a.cfg.ClusterID + "/" + a.cfg.NodeID + "\n" }

// readServed takes in what an earlier agent has seen. A file that cannot be read counts, because it was written for a node that has served.
func (a *Agent) readServed() {
	if a.cfg.DataDir == "" {
		return
	}
	name, err := os.ReadFile(filepath.Join(a.cfg.DataDir, servedFile))
	a.servedSaved = string(name) == a.servedAs()
	a.wasHealthy.Store(a.servedSaved || err != nil && !errors.Is(err, fs.ErrNotExist))
}

// noteServed is called by each probe that finds the node HEALTHY, so a write that fails is repeated.
func (a *Agent) noteServed() {
	first := !a.wasHealthy.Swap(true)
	if a.cfg.DataDir == "" || a.servedSaved {
		return
	}
	err := atomicfile.Write(filepath.Join(a.cfg.DataDir, servedFile), []byte(a.servedAs()), 0o600)
	a.servedSaved = err == nil
	if err != nil && first {
		a.log.Warn("the agent cannot save that its node has been healthy, and tries again", "error", err)
	}
}
