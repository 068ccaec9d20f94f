package datastore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// A server needs a restart if an edit of its files is not in effect yet. A prediction lists such edits together with the settings that
// were made only at run time, which are no need. The agent tells them apart by whether the files have changed when a difference first shows.

// editWatch keeps the edits that the latest prediction has shown.
type editWatch struct {
	mu     sync.Mutex // no other lock is taken, and no I/O is done, while mu is held
	last   edits
	judged editInputs // what the last status check has seen
}

// edits is what a prediction shows of one server process. Treat it as immutable.
type edits struct {
	seen    *needs.Process // as the prediction has seen it; may be nil
	began   time.Time
	process start
	files   []string // see driver.Prediction
	text    string   // the hash of the files alone
	// content identifies the files and the unit at that time, and loaded those that the server has read. Each is empty if it is unknown.
	content, loaded string
	uncompared      *string                       // driver.Prediction.Uncompared for the loaded files; nil if it is unknown
	isEdit          map[record.SettingChange]bool // has each change, without its place
	unknown         string
}

// savedEdits is what the next agent needs of edits. Without it, a file that has changed since the server's start, as by a failover, would
// make each later command look like an edit.
type savedEdits struct {
	StartID    string                 `json:"start_id"`
	PID        int                    `json:"pid"`
	Content    string                 `json:"content,omitempty"`
	Loaded     string                 `json:"loaded,omitempty"`
	Uncompared *string                `json:"uncompared,omitempty"`
	Pending    []record.SettingChange `json:"pending,omitempty"`
}

func (e edits) saved() savedEdits {
	s := savedEdits{StartID: e.process.startID, PID: e.process.pid, Content: e.content, Loaded: e.loaded, Uncompared: e.uncompared}
	for c, isEdit := range e.isEdit {
		if isEdit {
			s.Pending = append(s.Pending, c)
		}
	}
	slices.SortFunc(s.Pending, func(a, b record.SettingChange) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.After, b.After))
	})
	return s
}

func (s savedEdits) restored() edits {
	e := edits{process: start{s.StartID, s.PID}, content: s.Content, loaded: s.Loaded, uncompared: s.Uncompared, isEdit: map[record.SettingChange]bool{}}
	for _, c := range s.Pending {
		e.isEdit[c] = true
	}
	return e
}

// editInputs change when a status check has to look for edits.
type editInputs struct {
	process  start
	stamp    uint64
	revision string
}

func (w *editWatch) latest() edits {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

func (w *editWatch) keep(e edits) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !e.began.Before(w.last.began) {
		w.last = e
	}
}

// see reports whether the inputs have changed since the last call.
func (w *editWatch) see(now editInputs) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed, w.judged = now != w.judged, now
	return changed
}

// clockTick covers the rounding of the times of files and processes.
const clockTick = 20 * time.Millisecond

// note takes the edits from a prediction that began at the given time. A failed prediction shows nothing.
func (w *editWatch) note(began time.Time, status *serverStatus, p *prediction) {
	if p.failed() {
		return
	}
	earlier, now := w.latest(), edits{seen: p.process, began: began, process: status.last, isEdit: map[record.SettingChange]bool{}}
	if earlier.process != status.last {
		earlier = edits{}
	}
	changedAt, content, started := readFiles(status.PID, p.process, p.Files)
	now.text = content
	edited := content != "" && changedAt.After(started)
	if len(p.Needs) > 0 && p.Needs[0].Process != nil && content != "" {
		edited, content = edited || p.Needs[0].DefinitionChanged(), hash(content, p.Needs[0].Next)
	}
	edited = edited || earlier.loaded != "" && content != earlier.loaded // a file may have been removed
	if content != "" {
		now.files, now.loaded, now.uncompared = p.Files, earlier.loaded, earlier.uncompared
	}
	if changedAt.Before(began.Add(-clockTick)) { // otherwise the driver may have read other content
		now.content = content
	}
	if !edited || p.Reloaded.After(changedAt) {
		now.loaded, now.uncompared = now.content, new(p.Uncompared)
	}
	for _, c := range p.Changes {
		if slices.Contains(status.files.Changed, c.Name) { // a watched file is a need of its own
			continue
		}
		c.Before, c.File, c.Line = "", "", 0
		wasEdit, known := earlier.isEdit[c]
		sameFiles := content != "" && content == earlier.content
		switch {
		case content == "":
			now.isEdit[c] = p.OnlyEdits
		case content == now.loaded && !p.OnlyEdits:
			now.isEdit[c] = false
		case known && (sameFiles || !c.Hidden || c.AfterUnknown):
			now.isEdit[c] = wasEdit
		default:
			now.isEdit[c] = edited && (p.OnlyEdits || !sameFiles)
		}
	}
	doubt := !p.Compared || p.Unsure || now.uncompared != nil && *now.uncompared != p.Uncompared ||
		slices.ContainsFunc(p.Harms, func(h record.Harm) bool { return h.Kind == record.HarmFileError })
	if doubt && edited && content != now.loaded && !p.Reloaded.After(changedAt) {
		now.unknown = "the server's files have changed since it read them, and the driver cannot compare all their settings"
	}
	w.keep(now)
}

// readFiles returns when the files of a process last changed, a hash of their content, and when the process started. The hash is empty if
// the agent does not see the process or any file.
func readFiles(pid int, process *needs.Process, patterns []string) (changedAt time.Time, content string, started time.Time) {
	view, err := machine.ViewOf(pid)
	startedAt := machine.StartedExactly(pid)
	if err != nil || startedAt == nil {
		return changedAt, "", started
	}
	if process != nil && process.PID == pid {
		view = process.NextView()
	}
	note := func(path string) time.Time {
		at := view.Changed(path)
		if at.After(changedAt) {
			changedAt = at
		}
		return at
	}
	for _, pattern := range patterns {
		paths := []string{pattern}
		if strings.ContainsAny(filepath.Base(pattern), "*?[") {
			note(filepath.Dir(pattern)) // a file may have been removed
			paths = view.Glob(pattern)
		}
		for _, path := range paths {
			if text, _, err := view.ReadFile(path); err == nil {
				note(path)
				content = hash(content, path, string(text))
			} else if info, err := view.Stat(path); err == nil && !info.IsDir() {
				content = hash(content, path, note(path))
			}
		}
	}
	return changedAt, content, startedAt.Add(clockTick)
}

func hash(parts ...any) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, parts...))) }

// pending names the settings whose edits are not in effect.
func (e edits) pending() (names []string) {
	for c, isEdit := range e.isEdit {
		if isEdit {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// editTimeout is how long a status check waits for the prediction after an edit.
const editTimeout = time.Second

// checkEdits returns the edits of a server that answers. It does not leave a new edit to the background, because a run may begin at once.
func (d *Datastore) checkEdits(ctx context.Context, status *serverStatus) edits {
	if !status.answers() || status.PID == 0 {
		return edits{}
	}
	watch := &d.predictions.edits
	_, _, depends := d.predictions.dueTimes()
	before := watch.latest()
	depends.files = before.files
	if d.idleSince(d.actions.Load()) && !d.inTransition(status) && watch.see(editInputs{status.last, depends.stamp(), status.Revision}) {
		ctx, cancel := context.WithTimeout(ctx, editTimeout)
		defer cancel()
		began := time.Now()
		p := d.predict(ctx, status, d.handsOver(status), nil)
		if p.failed() {
			watch.keep(before.withoutPrediction(began, status))
			d.predictions.predictSoon()
		}
		watch.note(began, status, p)
	}
	if now := watch.latest(); now.process == status.last {
		return now
	}
	return edits{}
}

// withoutPrediction returns what is known if a prediction that began at the given time has failed. Files that are as before hide no edit.
func (e edits) withoutPrediction(began time.Time, status *serverStatus) edits {
	changedAt, text, started := readFiles(status.PID, e.seen, e.files)
	if e.process != status.last {
		e = edits{process: status.last, files: e.files}
	}
	e.began = began
	if text == "" || text != e.text && changedAt.After(started) {
		e.unknown = "the agent has yet to compare the server with its files"
	}
	return e
}

// report adds the edits to a node's facts.
func (e edits) report(u *record.Upkeep) {
	if names := e.pending(); len(names) > 0 && u.NeedsRestart == "" { // a driver's own reason names the same settings
		u.NeedsRestart = "these settings have been edited, and are not in effect: " + machine.Some(names)
	}
	if u.RestartUnknown == "" {
		u.RestartUnknown = e.unknown
	}
	u.WatchesFiles = u.WatchesFiles || len(e.files) > 0
}
