package etcd

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// startOptions are the options with which one process has started.
type startOptions struct {
	process machine.Process
	*options
}

// Predict implements driver.Predictor. A member does not tell its settings, so they come from the machine.
func (e *etcd) Predict(ctx context.Context, restart driver.Restart) (p driver.Prediction, _ error) {
	process, err := e.config.Process(ctx, restart.Facts.PID)
	if err != nil {
		return p, err
	}
	if process.View.Foreign || machine.Name(process.PID) != "etcd" {
		return p, driver.UnableError("the agent cannot inspect the server's process")
	}
	now, next := e.runningOptions(process), readOptions(process, process.Next)
	l := next.listNeeds(process)
	switch {
	case next.fault != nil:
		if next.fault.Cause != "" && process.Edited(next.file) {
			l.Faults = append(l.Faults, *next.fault)
		}
		p.NotChecked = "the agent cannot interpret " + next.file
	case now == nil:
		p.NotChecked = next.file + " has changed since the server started, and etcd does not tell its settings"
	default:
		p.Compared, p.Changes = true, next.changes(now)
	}
	if next.fault == nil {
		l.Faults = append(l.Faults, next.faults(cmp.Or(now, &options{}), programOf(process, restart.Facts.StoreVersion))...)
		l.Faults = append(l.Faults, next.lostSnapshots(process, restart.Facts.StoreVersion)...)
		p.Harms = e.judgeAgreements(ctx, process, restart.Facts, now, next)
	}
	next.judgeNewCluster(len(restart.Facts.Members), &p, &l)
	p.Needs, p.Files = []needs.List{l}, l.Files
	return p, nil
}

// judgeNewCluster finds a leftover of a disaster recovery. It does no harm to a single member, until others are added.
func (o *options) judgeNewCluster(members int, p *driver.Prediction, l *needs.List) {
	const name, advice = "force-new-cluster", "remove that setting"
	cause := "it would start with " + o.at(name).String() + ", and so would found a cluster of its own"
	switch {
	case o.fault != nil || !isOn(o.text(name)):
	case members > 1:
		p.Harms = append(p.Harms, record.Harm{Kind: record.HarmOwnCluster, Setting: name, Cause: record.AsSentence(cause), Advice: record.AsSentence(advice)})
	default:
		l.Faults = append(l.Faults, needs.Fault{Place: o.at(name), Proven: true, Cause: cause, Advice: advice})
	}
}

// isOn reads a boolean as a flag, a variable or a file spells it.
func isOn(text string) bool {
	on, _ := strconv.ParseBool(text)
	return on || slices.Contains([]string{"y", "yes", "on"}, strings.ToLower(text))
}

// runningOptions returns nil if they come from a file that has changed before the driver read it.
func (e *etcd) runningOptions(process *needs.Process) *options {
	if known := e.started.Load(); known != nil && known.process.PID == process.PID && known.process.Runs() {
		return known.options
	}
	now := readOptions(process, process.Now)
	if now.fault != nil || now.file != "" && process.Edited(now.file) {
		return nil
	}
	e.started.Store(&startOptions{machine.Find(process.PID), now})
	return now
}

var (
	// onlyAtFirst matches the settings that a member with data ignores.
	onlyAtFirst = regexp.MustCompile(`^(initial-(cluster|advertise)|discovery)`)
	// plainDefault matches the defaults of numbers, durations and booleans. The values of such settings may leave the node.
	plainDefault = regexp.MustCompile(`^(\d+[hms]*|true|false)$`)
	enumerations = []string{"snapshot-count", "pre-vote", "auto-compaction-mode", "log-level", "logger", "metrics", "listen-client-urls", "listen-peer-urls",
		"advertise-client-urls", "listen-metrics-urls"}
)

func (o *options) changes(now *options) (changes []record.SettingChange) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(o.values)), maps.Keys(now.values))))) {
		before, after := now.text(name), o.text(name)
		if before == after || onlyAtFirst.MatchString(name) || !isKnown(name) || strings.HasSuffix(name, "-dir") && filepath.Clean(before) == filepath.Clean(after) {
			continue
		}
		change := record.SettingChange{Name: name, File: o.at(name).File, Line: o.at(name).Line, Hidden: true}
		if plainDefault.MatchString(defaults[name]) || slices.Contains(enumerations, name) {
			shown := strings.NewReplacer("?", record.SettingDefault)
			change.Hidden, change.Before, change.After = false, record.WithoutLogins(shown.Replace(before)), record.WithoutLogins(shown.Replace(after))
		}
		changes = append(changes, change)
	}
	return changes
}

func (o *options) listNeeds(p *needs.Process) needs.List {
	l := needs.List{Process: p}
	if o.file != "" {
		l.Files = []string{o.file}
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "config-file"}, Path: o.file, Fatal: true, What: "its configuration file"})
	}
	if o.fault != nil {
		return l
	}
	path := func(name string) string { return p.Next.Path(o.values[name].text) }
	const database = "member/snap/db"
	data := needs.Data{Place: o.at("data-dir"), Dir: p.Next.Path(o.dataDir()), Marker: database}
	log := needs.Data{Place: data.Place, Dir: filepath.Join(data.Dir, "member/wal")}
	if path("wal-dir") != "" {
		log = needs.Data{Place: o.at("wal-dir"), Dir: path("wal-dir")}
	}
	var segments []string // a member keeps each file of its log open until a snapshot has replaced it
	files, _ := machine.OpenFiles(p.PID, 100)
	for _, file := range files {
		present := !file.Deleted && !p.View.Missing(file.Path)
		if dir, found := strings.CutSuffix(file.Path, "/"+database); found && present && o.isNew("data-dir", p) {
			data.InUse = dir
		}
		if strings.HasSuffix(file.Path, ".wal") {
			segments = append(segments, filepath.Base(file.Path))
			log.Marker = max(log.Marker, filepath.Base(file.Path))
			if present && o.isNew("wal-dir", p) && o.values["wal-dir"].text != "" {
				log.InUse = filepath.Dir(file.Path)
			}
		}
	}
	l.Data = append(l.Data, data, log)
	l.Need(data.Place, data.Dir, needs.Directory)
	l.Paths = append(l.Paths, needs.Path{Place: log.Place, Path: log.Dir, Access: needs.Directory, Fatal: true, What: "the directory of its write-ahead log"},
		needs.Path{Place: data.Place, Path: filepath.Join(data.Dir, database), Access: needs.Update, Fatal: true, What: "its database file"})
	l.Paths = append(l.Paths, needs.Path{Place: data.Place, Path: filepath.Join(data.Dir, "member/snap"), Access: needs.Directory, Fatal: true, What: "the directory of its snapshots"})
	for _, name := range segments {
		l.Paths = append(l.Paths, needs.Path{Place: log.Place, Path: filepath.Join(log.Dir, name), Access: needs.Update, Fatal: true, OfData: true, What: "a file of its write-ahead log",
			Advice: "save a snapshot while the member still runs, and then replace the member"})
	}
	for _, name := range listeners {
		for _, u := range o.urls(name) {
			port, _ := strconv.Atoi(u.Port())
			l.Addresses = append(l.Addresses, needs.Address{Place: o.at(name), Host: u.Hostname(), Port: port, Fatal: true})
		}
	}
	// A member loads the files for its peers even if it listens without TLS.
	for _, side := range []struct {
		prefix string
		used   bool
	}{{"", o.hasTLS("listen-client-urls")}, {"peer-", o.hasTLS("listen-peer-urls") || o.has("peer-cert-file") && o.has("peer-key-file")}} {
		if key := side.prefix + "key-file"; side.used {
			for _, name := range []string{side.prefix + "cert-file", key, side.prefix + "trusted-ca-file"} {
				l.Need(o.at(name), path(name), needs.Read)
			}
			l.Keys = append(l.Keys, needs.KeyPair{Place: o.at(key), Key: path(key), Certificate: path(side.prefix + "cert-file"), Fatal: true, Plain: true})
		}
	}
	for part := range strings.SplitSeq(o.text("auth-token"), ",") {
		if name, file, _ := strings.Cut(part, "="); name == "pub-key" || name == "priv-key" {
			l.Need(o.at("auth-token"), p.Next.Path(file), needs.Read)
		}
	}
	for output := range strings.SplitSeq(o.text("log-outputs"), ",") {
		if filepath.IsAbs(output) {
			l.Need(o.at("log-outputs"), output, needs.Write)
		}
	}
	return l
}

var listeners = []string{"listen-client-urls", "listen-peer-urls", "listen-metrics-urls"}

// lostSnapshots finds a member that has dropped the beginning of its log, and has no snapshot that replaces it.
func (o *options) lostSnapshots(p *needs.Process, version string) []needs.Fault {
	member := filepath.Join(p.Next.Path(o.dataDir()), "member")
	segments := p.View.Glob(filepath.Join(cmp.Or(p.Next.Path(o.text("wal-dir")), filepath.Join(member, "wal")), "*.wal"))
	names, err := p.View.Names(filepath.Join(member, "snap"), 1000)
	if err != nil || len(segments) == 0 || strings.HasSuffix(slices.Min(segments), "-0000000000000000.wal") || release.Compare(version, "3.6") >= 0 ||
		slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".snap") }) {
		return nil
	}
	return []needs.Fault{{Place: needs.Place{Setting: "member/snap"}, Fatal: true, Proven: true, OfData: true, Cause: "its snapshot files are gone, and its log does not reach back to the beginning",
		Advice: "keep it running until it has written its next snapshot, or replace the member"}}
}

// isNew reports whether a setting may have another value than when the process started.
func (o *options) isNew(name string, p *needs.Process) bool {
	return o.file != "" && p.Edited(o.file) || readOptions(p, p.Now).values[name].text != o.values[name].text || o.values[name].text == ""
}

// ownLogin implements driver.Kind.OwnLogin.
func ownLogin(p *needs.Process) driver.OwnLogin {
	o := readOptions(p, p.Now)
	return driver.OwnLogin{Certificate: p.Now.Path(o.values["cert-file"].text), Key: p.Now.Path(o.values["key-file"].text)}
}
