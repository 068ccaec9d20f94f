// Package entries reads and writes the files by which the nodes of one machine name each other. The control plane treats two nodes as
// neighbours only if each names the other, so only root may write these files.
package entries

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// Dir is a folder with one file for each node.
type Dir string

// System is the folder of this machine.
const System Dir = "/etc/replicante/machine.d"

// Entry is what a node's neighbours know about it. All but File and Host repeat the agent's file.
type Entry struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	File    string `json:"file"` // the absolute path of the agent's file
	Host    string `json:"host"` // the machine's name when the entry was written

	Driver    string   `json:"driver,omitempty"`
	Address   string   `json:"address,omitempty"`
	Unit      string   `json:"unit,omitempty"`
	Container string   `json:"container,omitempty"`
	Engine    string   `json:"engine,omitempty"`
	Packages  []string `json:"packages,omitempty"`
	Sentinel  string   `json:"sentinel,omitempty"` // its address
	// ManualStart is true if a person starts the server after a boot.
	ManualStart bool `json:"manual_start,omitempty"`
}

// Of returns the entry of the agent whose file has the given path and content.
func Of(file string, c *config.Agent) Entry {
	e := Entry{Cluster: c.Node.Cluster, Node: c.Node.ID}
	e.File, _ = filepath.Abs(file) // fails only without a working directory, and then the file could not have been read
	e.Host, _ = os.Hostname()      // an empty name equals that of no other machine
	if d := c.Datastore; d != nil {
		e.Driver, e.Address, e.Unit, e.Packages = d.Driver, d.Address, d.Unit, d.Packages
		e.ManualStart = d.Accepts(config.AcceptManualStart)
		if d.Sentinel != nil {
			e.Sentinel = d.Sentinel.Address
		}
		if d.Container != nil {
			e.Container, e.Engine = d.Container.Name, d.Container.Engine
		}
	}
	return e
}

// Key names the entry's node.
func (e Entry) Key() record.NodeKey { return record.NodeKey{Cluster: e.Cluster, Node: e.Node} }

// Path returns the file of a node's entry.
func (d Dir) Path(node record.NodeKey) string {
	return filepath.Join(string(d), url.QueryEscape(node.Cluster)+"@"+url.QueryEscape(node.Node)+".json")
}

// Read returns the entries, sorted by cluster and node. After an error, it still returns those that it could read. There are none if the
// folder is missing, or closed to this user.
func (d Dir) Read() (all []Entry, err error) {
	files, err := os.ReadDir(string(d))
	if d == "" || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	for _, file := range files {
		if filepath.Ext(file.Name()) != ".json" {
			continue
		}
		path := filepath.Join(string(d), file.Name())
		e, failed := read(path)
		if failed == nil && d.Path(e.Key()) != path {
			failed = errors.New("its name does not match its cluster and node")
		}
		if failed == nil {
			all = append(all, e)
		} else if !errors.Is(failed, fs.ErrNotExist) { // it may just have been removed
			err = cmp.Or(err, fmt.Errorf("read %s: %w", path, failed))
		}
	}
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), record.CompareIDs(a.Node, b.Node))
	})
	return all, err
}

func read(path string) (e Entry, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &e)
	}
	return e, err
}

// Beside returns the entries of a node's neighbours. A node without an entry has none, even if the folder has others.
func (d Dir) Beside(node record.NodeKey) ([]Entry, error) {
	if _, err := os.Lstat(d.Path(node)); d == "" || err != nil {
		return nil, nil
	}
	all, err := d.Read()
	return slices.DeleteFunc(all, func(e Entry) bool { return e.Key() == node }), err
}

// Write adds or replaces an entry.
func (d Dir) Write(e Entry) error {
	text, _ := json.MarshalIndent(e, "", "  ") // these field types always encode
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(d.Path(e.Key()), append(text, '\n'), 0o644)
}

// Refresh replaces the entry of the same node and file after an edit of that file. It adds no entry, and keeps Host.
func (d Dir) Refresh(e Entry) error {
	old, err := read(d.Path(e.Key()))
	e.Host = old.Host
	if err != nil || old.File != e.File || reflect.DeepEqual(old, e) {
		return nil
	}
	return d.Write(e)
}

// Remove removes the entry of a node, if it has one.
func (d Dir) Remove(node record.NodeKey) error {
	if err := os.Remove(d.Path(node)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
