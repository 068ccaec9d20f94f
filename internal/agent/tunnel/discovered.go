package tunnel

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

const (
	// maxAbsent limits the remembered replicas that the latest announcement lacks. They may only be restarting, but each replica that
	// was removed can cost a dialTimeout.
	maxAbsent = 4
	// maxDiscoveredBytes limits what is read of the file.
	maxDiscoveredBytes = 128 << 10
)

// Discovered remembers the replicas that were announced to an agent, across its restarts. A nil value remembers nothing.
type Discovered struct {
	path  string
	write func(path string, content []byte, mode os.FileMode) error

	mu      sync.Mutex // not held during a write, because the disk may hang
	content discoveredFile
	unsaved bool
	saving  bool
}

type discoveredFile struct {
	// Configured is the agent's own list at that time. A different list may lead to another installation, so it invalidates the file.
	Configured []string `json:"configured"`
	Replicas   []string `json:"replicas"` // the most recently announced first
}

// LoadDiscovered reads the list in an agent's data directory. The list is only a hint, so an unreadable file counts as empty.
func LoadDiscovered(dataDir string, configured []string) *Discovered {
	d := &Discovered{path: filepath.Join(dataDir, "replicas.json"), write: atomicfile.Write, content: discoveredFile{Configured: usable(configured)}}
	file, err := os.Open(d.path)
	if err != nil {
		return d
	}
	defer file.Close()
	var saved discoveredFile
	if json.NewDecoder(io.LimitReader(file, maxDiscoveredBytes)).Decode(&saved) == nil && slices.Equal(saved.Configured, d.content.Configured) {
		d.content.Replicas = saved.Replicas[:min(len(saved.Replicas), maxReplicas+maxAbsent)]
	}
	return d
}

// After returns the given URLs, followed by the remembered URLs that are not among them.
func (d *Discovered) After(first []string) []string {
	if d == nil {
		return first
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Concat(first, except(usable(d.content.Replicas), usable(first)))
}

// remember adds the replicas of an announcement. It writes the file only if a replica is new, or if the last write has failed.
// If another call is writing, remember leaves the write to that call.
func (d *Discovered) remember(announced []string) error {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(except(announced, d.content.Replicas)) == 0 && !d.unsaved {
		return nil
	}
	absent := except(d.content.Replicas, announced)
	d.content.Replicas = slices.Concat(announced, absent[:min(len(absent), maxAbsent)])
	d.unsaved = true
	for d.unsaved && !d.saving {
		encoded, _ := json.Marshal(d.content) // encoding strings cannot fail
		d.unsaved, d.saving = false, true
		d.mu.Unlock()
		err := d.write(d.path, encoded, 0o600)
		d.mu.Lock()
		d.saving = false
		if err != nil {
			d.unsaved = true
			return err
		}
	}
	return nil
}

func except(urls, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return slices.Contains(unwanted, url) })
}
