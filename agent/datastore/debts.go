package datastore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/apt"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// owed is what has to follow a hand-over or a stop. It is written before these begin.
type owed struct {
	Finish     bool              `json:"finish,omitempty"` // of the driver
	Notes      map[string]string `json:"notes,omitempty"`
	AfterStart bool              `json:"after_start,omitempty"`
	// Stop is the last stop that was ordered.
	Stop *stop `json:"stop,omitempty"`
	// Upgrade has the changes of the last upgrade that had any. A later attempt finds nothing to install, and still has to check that they took effect.
	Upgrade []apt.Change `json:"upgrade,omitempty"`
}

// stop is an order to restart the datastore or to reboot the machine, or a hold.
type stop struct {
	Step    string    `json:"step,omitempty"`     // of the run
	StartID string    `json:"start_id,omitempty"` // of the datastore before it
	BootID  string    `json:"boot_id,omitempty"`  // of the machine before it, if it is a reboot
	Held    bool      `json:"held,omitempty"`     // somebody else stops it, until the action rejoin
	RunID   string    `json:"run_id,omitempty"`   // of that hold
	Until   time.Time `json:"until"`              // after this, it is taken never to happen
	SeenBy  string    `json:"seen_by,omitempty"`  // the attempt that has seen how it went
}

// pending reports whether a stop, which may be nil, has yet to happen to a datastore with this start id. What follows it must wait.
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

// debts keeps what is owed in a file. It implements driver.Notes.
type debts struct {
	path string

	mu   sync.Mutex // no other lock is taken under it
	owed *owed      // nil before the file has been read
}

func newDebts(dataDir string) *debts { return &debts{path: filepath.Join(dataDir, "datastore.json")} }

// read returns what is owed.
func (d *debts) read() (owed, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.load()
}

func (d *debts) load() (owed, error) {
	if d.owed != nil {
		return *d.owed, nil
	}
	var stored owed
	text, err := os.ReadFile(d.path)
	if err == nil && json.Unmarshal(text, &stored) != nil {
		return owed{}, fmt.Errorf("%s is damaged; check that no hand-over has left writes or failover paused, then remove the file", d.path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return owed{}, fmt.Errorf("read what is left to do from %s: %w", d.path, err)
	}
	d.owed = &stored
	return stored, nil
}

// change returns when a change is on the disk. After an error nothing has changed.
func (d *debts) change(change func(*owed)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next, err := d.load()
	if err != nil {
		return err
	}
	next.Notes = maps.Clone(next.Notes)
	change(&next)
	text, _ := json.Marshal(next) // it has only texts and times
	if err := atomicfile.Write(d.path, text, 0o600); err != nil {
		return fmt.Errorf("write what is left to do: %w", err)
	}
	d.owed = &next
	return nil
}

// Get implements driver.Notes.
func (d *debts) Get(key string) string {
	now, _ := d.read() // a driver is called only after a read that has succeeded
	return now.Notes[key]
}

// Set implements driver.Notes.
func (d *debts) Set(key, value string) error {
	return d.change(func(o *owed) {
		if o.Notes == nil {
			o.Notes = map[string]string{}
		}
		o.Notes[key] = value
	})
}
