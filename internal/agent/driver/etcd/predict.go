package etcd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// startOptions are the options with which one process has started.
type startOptions struct {
	process machine.Process
	*options
}

// Predict implements driver.Predictor. It asks only the machine.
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
		l.Faults = next.faults(&options{})
	default:
		p.Compared, p.Changes, l.Faults = true, next.changes(now), next.faults(now)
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

// faults returns the new settings that etcd rejects or ignores.
func (o *options) faults(now *options) (faults []needs.Fault) {
	for _, name := range slices.Sorted(maps.Keys(o.values)) {
		set := o.values[name]
		place := cmp.Or(flatyaml.Where(set.at.File, set.at.Line), "its unit")
		fault := needs.Fault{Place: set.at, Proven: true, Advice: "correct or remove it"}
		switch old := now.values[name].text == set.text; {
		case old:
			continue
		case !isKnown(name):
			fault.Setting, fault.Cause, fault.Detail = "", place+" has an option that etcd does not know", fmt.Sprintf("The option is %.80q.", set.at.Setting)
		case !fits(name, set.text):
			fault.Cause = place + " has an invalid value for " + name
		case strings.HasPrefix(name, "listen-") && strings.HasSuffix(name, "-urls") && slices.ContainsFunc(strings.Split(set.text, ","), namesHost):
			fault.Cause, fault.Advice, fault.Fatal = place+" has a host name in "+name+", and etcd listens only on IP addresses", "write the IP address there", true
		default:
			continue
		}
		faults = append(faults, fault)
	}
	if o.conflict.Setting != "" && now.conflict.Setting == "" {
		faults = append(faults, needs.Fault{Place: o.conflict, Proven: true, Cause: "etcd rejects " + o.conflict.String() + ", because a flag sets the same", Advice: "remove one of them"})
	}
	return faults
}

// namesHost reports whether a URL of HTTP has a name other than localhost.
func namesHost(address string) bool {
	parsed, err := url.Parse(strings.TrimSpace(address))
	return err == nil && strings.HasPrefix(parsed.Scheme, "http") && parsed.Hostname() != "" && parsed.Hostname() != "localhost" && !strings.Contains(parsed.Hostname(), ":") &&
		net.ParseIP(parsed.Hostname()) == nil
}

// fits reports whether a value has the form of a setting's default.
func fits(name, text string) bool {
	_, notNumber := strconv.ParseInt(text, 0, 64)
	_, notFlag := strconv.ParseBool(text)
	switch initial := defaults[name]; {
	case strings.HasSuffix(name, "-urls"):
		return !slices.ContainsFunc(strings.Split(text, ","), func(address string) bool { return text != "" && !strings.Contains(address, "://") })
	case initial == "true" || initial == "false":
		return notFlag == nil || slices.Contains([]string{"yes", "no", "on", "off"}, text) // those are booleans in a file
	case initial != "" && strings.Trim(initial, "0123456789") == "" && name != "auto-compaction-retention", name == "snapshot-count":
		return notNumber == nil
	}
	return true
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
	files, _ := machine.OpenFiles(p.PID, 100)
	for _, file := range files {
		if dir, found := strings.CutSuffix(file.Path, "/"+database); found && !file.Deleted && !p.View.Missing(file.Path) && o.isNew("data-dir", p) {
			data.InUse = dir
		}
	}
	log := needs.Data{Place: data.Place, Dir: filepath.Join(data.Dir, "member/wal")}
	if path("wal-dir") != "" {
		log = needs.Data{Place: o.at("wal-dir"), Dir: path("wal-dir")}
	}
	l.Data = append(l.Data, data, log)
	l.Need(data.Place, data.Dir, needs.Directory)
	l.Paths = append(l.Paths, needs.Path{Place: log.Place, Path: log.Dir, Access: needs.Directory, Fatal: true, What: "the directory of its write-ahead log"},
		needs.Path{Place: data.Place, Path: filepath.Join(data.Dir, database), Access: needs.Update, Fatal: true, What: "its database file"})
	for _, side := range []struct{ urls, prefix string }{{"listen-client-urls", ""}, {"listen-peer-urls", "peer-"}} {
		secure := false
		for address := range strings.SplitSeq(o.text(side.urls), ",") {
			if parsed, err := url.Parse(strings.TrimSpace(address)); err == nil && strings.HasPrefix(parsed.Scheme, "http") {
				port, _ := strconv.Atoi(parsed.Port())
				l.Addresses = append(l.Addresses, needs.Address{Place: o.at(side.urls), Host: parsed.Hostname(), Port: port, Fatal: true})
				secure = secure || parsed.Scheme == "https"
			}
		}
		if key := side.prefix + "key-file"; secure {
			for _, name := range []string{side.prefix + "cert-file", key, side.prefix + "trusted-ca-file"} {
				l.Need(o.at(name), path(name), needs.Read)
			}
			l.Keys = append(l.Keys, needs.KeyPair{Place: o.at(key), Key: path(key), Certificate: path(side.prefix + "cert-file"), Fatal: true, Plain: true})
		}
	}
	for output := range strings.SplitSeq(o.text("log-outputs"), ",") {
		if filepath.IsAbs(output) {
			l.Need(o.at("log-outputs"), output, needs.Write)
		}
	}
	return l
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
