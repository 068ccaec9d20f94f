package datastore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// pendingWork is the work that must follow a hand-over or a stop. The agent saves it before the hand-over or stop begins.
type pendingWork struct {
	Finish     bool              `json:"finish,omitempty"`     // true until the driver's Finish has succeeded
	FinishFor  string            `json:"finish_for,omitempty"` // the ID of the run that last set Finish
	Notes      map[string]string `json:"notes,omitempty"`
	AfterStart bool              `json:"after_start,omitempty"`
	// Stop is the last stop that was ordered.
	Stop *stop `json:"stop,omitempty"`
	// Upgrade lists the package changes of the last upgrade that changed anything. A retry of that upgrade finds nothing to
	// install, but must still check that these changes took effect.
	Upgrade []installer.Change `json:"upgrade,omitempty"`
	// Image is the last upgrade of the server's image that has passed its checks.
	Image *imageUpgrade `json:"image,omitempty"`
	// Stopped has the containers that the agent has yet to start again.
	Stopped []stopped `json:"stopped,omitempty"`
	// Series is the last step to another release series that has passed its check.
	Series *checkedStep `json:"series,omitempty"`
	// Runtime is set while the update of a container runtime waits for a restart.
	Runtime *runtimeUpdate `json:"runtime,omitempty"`
	// Baseline is the server's state before the last stop that had a start check.
	Baseline *baseline `json:"baseline,omitempty"`
	// Checks says which checks of the next start have ever worked on this node.
	Checks workingChecks `json:"checks,omitzero"`
	// Unpredicted is set while the server has settings that the agent had not predicted.
	Unpredicted *unpredicted `json:"unpredicted,omitempty"`
	// HandOver is set from the start of a hand-over until a hand-over succeeds.
	HandOver *handOverRecord `json:"hand_over,omitempty"`
	// Memory is explained at driver.Facts.
	Memory  string  `json:"memory,omitempty"`
	History history `json:"learned,omitzero"`
	// Warnings lists the driver's warnings that may not have reached a run.
	Warnings []warning `json:"warnings,omitempty"`
}

// stop records that the agent has ordered a restart or a reboot, or has taken the node out of service for a hold.
type stop struct {
	Step    string    `json:"step,omitempty"`     // the step of the run that ordered the stop
	StartID string    `json:"start_id,omitempty"` // the datastore's start ID before the stop
	BootID  string    `json:"boot_id,omitempty"`  // the machine's boot ID before the stop; set only for a reboot
	Held    bool      `json:"held,omitempty"`     // true for a hold: the holder may stop the server until the rejoin action runs
	RunID   string    `json:"run_id,omitempty"`   // the run ID of the hold
	Until   time.Time `json:"until"`              // after this time, the agent assumes that the stop will never happen
	SeenBy  string    `json:"seen_by,omitempty"`  // the ID of the attempt that saw the outcome of the stop
}

// pending reports whether the ordered stop has yet to happen, given the datastore's current start ID. It returns false for a nil
// stop. The post-stop work must not begin while the stop is pending.
func (s *stop) pending(startID string) bool {
	switch {
	case s == nil || s.SeenBy != "" || time.Now().After(s.Until):
		return false
	case s.Held:
		return true
	case s.BootID != "":
		return s.BootID == machine.BootID()
	}
	return s.StartID == startID
}

// pendingFile stores the pending work on disk. It implements driver.Notes.
type pendingFile struct {
	path string

	mu     sync.Mutex   // no other lock is taken while mu is held
	cached *pendingWork // nil before the file has been read
}

// newPendingFile returns the file in dataDir. Without a directory, there is no pending work, and none can be added.
func newPendingFile(dataDir string) *pendingFile {
	if dataDir == "" {
		return &pendingFile{cached: &pendingWork{}}
	}
	return &pendingFile{path: filepath.Join(dataDir, "datastore.json")}
}

// read returns the pending work.
func (f *pendingFile) read() (pendingWork, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.load()
}

func (f *pendingFile) load() (pendingWork, error) {
	if f.cached != nil {
		return *f.cached, nil
	}
	var stored pendingWork
	text, err := os.ReadFile(f.path)
	if err == nil && json.Unmarshal(text, &stored) != nil {
		return pendingWork{}, reason.Errorf("%s is damaged", f.path).
			Advise("check that no hand-over has left writes or failover paused, then remove the file")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return pendingWork{}, fmt.Errorf("read pending work from %s: %w", f.path, err)
	}
	f.cached = &stored
	return stored, nil
}

// change modifies the pending work, and returns once the result is on disk. After an error, nothing has changed.
func (f *pendingFile) change(change func(*pendingWork)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == "" {
		return errors.New("there is no data directory for pending work")
	}
	next, err := f.load()
	if err != nil {
		return err
	}
	next.Notes = maps.Clone(next.Notes)
	change(&next)
	text, _ := json.Marshal(next) // these field types always encode
	if err := atomicfile.Write(f.path, text, 0o600); err != nil {
		return fmt.Errorf("save the agent's pending work: %w", err)
	}
	f.cached = &next
	return nil
}

// Get implements driver.Notes.
func (f *pendingFile) Get(key string) string {
	now, _ := f.read() // actions and status checks report a damaged file themselves
	return now.Notes[key]
}

// Set implements driver.Notes.
func (f *pendingFile) Set(key, value string) error {
	return f.change(func(p *pendingWork) {
		if p.Notes == nil {
			p.Notes = map[string]string{}
		}
		p.Notes[key] = value
	})
}

// peek is read() without filling the cache. Before the agent has locked its directory, the previous agent may still write the file.
func (f *pendingFile) peek() pendingWork {
	f.mu.Lock()
	defer f.mu.Unlock()
	now, _ := (&pendingFile{path: f.path, cached: f.cached}).load() // status checks report a damaged file themselves
	return now
}

func (f *pendingFile) memory() string { return f.peek().Memory }

// remember saves the memories of the driver and the agent if they have changed. If the driver's memory is empty, the earlier one stays.
func (f *pendingFile) remember(memory string, l history) error {
	now, err := f.read()
	if err != nil || (memory == "" || memory == now.Memory) && reflect.DeepEqual(l, now.History) {
		return nil // status checks report a damaged file themselves
	}
	return f.change(func(p *pendingWork) { p.Memory, p.History = cmp.Or(memory, p.Memory), l })
}
