package driver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// Prediction is what a restart would do to a server.
type Prediction struct {
	record.StartReport
	// Compared is true if the driver has compared the server's files with the running server.
	Compared bool
	// Unsure is true if the driver cannot tell whether a value in an edited file differs from the running one.
	Unsure bool
	// Uncompared identifies the options in the files that the server does not report, so that the agent notices their edits.
	Uncompared string
	// OnlyEdits is true if the server has no settings at run time, so that each change comes from an edit.
	OnlyEdits bool
	// Reloaded is when the server last read its files, if it can do so while it runs, and tells.
	Reloaded time.Time
	// Covered has the values that the server will certainly start with, spelled as in a Snapshot. A run pauses if the server comes back
	// with another value. So Covered leaves out what is in doubt, what follows from the role, and what the server computes. A value has
	// a File and a Line only if a line of a file sets it.
	Covered Settings
	// Files has the paths and glob patterns that the next start depends on, including missing files. The agent predicts again when
	// one of them changes. They stay on the node.
	Files []string
	// Needs has what the next start needs from the machine: a List for the server, and one for each other process of its node. Without
	// a List, the agent checks only what the server's unit needs.
	Needs []needs.List
	// Program is set by a driver whose server is not the executable of its process. See NoteJar.
	Program *NextProgram
	// Details adds sentences to harms, by their CauseID. They may quote a file, and so stay on the node.
	Details map[string]string
	// Undecided lists the harms that could not be judged, because a server did not answer. The agent keeps reporting such a harm if it
	// knew of it, and soon tries again.
	Undecided []record.HarmKind
	// ReplicationLoginSentTo lists the members at which the driver has tried a password from the server's files.
	ReplicationLoginSentTo []string
}

// AddNotChecked adds a reason why the prediction is incomplete.
func (p *Prediction) AddNotChecked(what string) { p.NotChecked = agent.JoinReasons(p.NotChecked, what) }

// UnableError is an error of Predict that follows from the set-up, such as a missing right. The agent does not retry soon.
type UnableError string

func (e UnableError) Error() string { return string(e) }

// Restart describes the restart that Predict is asked about.
type Restart struct {
	Facts Facts // the result of a status check just before
	// HandsOver is true if the server is a primary that hands its role over first, and so returns as a replica.
	HandsOver bool
	// Seen has the values that other servers had after their restarts, although their predictions said otherwise. Predict judges the
	// server as if it started with these values too. Of a private value, only the fact that it has changed is known.
	//
	// The values come from the control plane. So Predict ignores any value for a setting that is private on this server, or that names
	// another server. Otherwise a caller could test a password, or make the agent send its login to any address.
	Seen Settings
}

// ErrLoading is the error of a Snapshot while the server loads or recovers its own data. The agent waits, and tries again.
var ErrLoading = errors.New("the server is still loading its data")

// Snapshot is the state of a running server. The agent saves it in a file that only the agent can read.
type Snapshot struct {
	// Settings leaves out the values that change by themselves, such as counters.
	Settings Settings `json:"settings,omitempty"`
	// Options are settings that the server lists only if they are set, so a missing option has its default value. Options is empty
	// if the list could not be read.
	Options Settings `json:"options,omitempty"`
	// Facts holds anything else that Review needs, such as the number of keys.
	Facts map[string]string `json:"facts,omitempty"`
	// NotChecked says why some settings are missing.
	NotChecked string `json:"not_checked,omitempty"`
}

// ChangesSince returns the options and the settings that differ from an earlier snapshot.
func (s *Snapshot) ChangesSince(before *Snapshot) []record.SettingChange {
	withDefaults := func(own, other Settings) Settings {
		all := maps.Clone(own)
		for name := range other {
			if _, set := own[name]; !set && len(own) > 0 {
				all[name] = Public(record.SettingDefault)
			}
		}
		return all
	}
	return append(Diff(withDefaults(before.Options, s.Options), withDefaults(s.Options, before.Options)), Diff(before.Settings, s.Settings)...)
}

// Settings maps the names of settings to their values. Values that mean the same must be spelled the same.
type Settings map[string]Value

// Export returns the settings in the form that may leave the node. It omits the settings with the given names. Not even the hash of
// a private value leaves the node, because the receiver could test guessed passwords against it.
func (s Settings) Export(except []string) map[string]string {
	exported := map[string]string{}
	for name, value := range s {
		switch {
		case slices.Contains(except, name):
		case value.Hash != "":
			exported[name] = record.SettingHidden
		default:
			exported[name] = value.Text
		}
	}
	return exported
}

// Value is the value of a setting. Create it with Public or Private.
type Value struct {
	Text string `json:"text,omitempty"`
	Hash string `json:"hash,omitempty"` // replaces Text if the value is private; the hash never leaves the node either
	File string `json:"file,omitempty"`
	Line int    `json:"line,omitempty"`
}

// Public returns a value that may leave the node: a number, a boolean, an enumeration or an address. Decide by the type of the
// setting and never by the value, because a password can look like a number.
func Public(text string) Value { return Value{Text: text} }

// Private returns a value that can only be compared.
func Private(text string) Value { return Value{Hash: fmt.Sprintf("%x", sha256.Sum256([]byte(text)))} }

// Equal reports whether two values are the same, wherever they are set.
func (v Value) Equal(other Value) bool { return v.Text == other.Text && v.Hash == other.Hash }

// At returns the value together with the place that sets it.
func (v Value) At(file string, line int) Value {
	v.File, v.Line = file, line
	return v
}

// Diff returns the settings that differ, sorted by name. It ignores a setting that only one side has, such as a setting that a new
// version has added.
func Diff(before, after Settings) (changes []record.SettingChange) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		was, known := before[name]
		is := after[name]
		if !known || was.Equal(is) {
			continue
		}
		change := record.SettingChange{Name: name, File: is.File, Line: is.Line, Hidden: was.Hash != "" || is.Hash != ""}
		if !change.Hidden {
			change.Before, change.After = was.Text, is.Text
		}
		changes = append(changes, change)
	}
	return changes
}
