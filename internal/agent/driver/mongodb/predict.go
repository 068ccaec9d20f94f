package mongodb

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// Predict implements driver.Predictor.
func (m *mongodb) Predict(ctx context.Context, restart driver.Restart) (p driver.Prediction, _ error) {
	f := restart.Facts
	process, err := m.config.Process(ctx, f.PID)
	if err != nil {
		return p, err
	}
	next := readOptions(process)
	edited, otherArgs := next.file != "" && process.Edited(next.file), !slices.Equal(process.Now.Args, process.Next.Args)
	now, err := m.readRunning(ctx, f, edited || otherArgs)
	if isSlow(err) && (edited || otherArgs) {
		return p, driver.SlowError("the server did not tell in time which options it runs with")
	}
	l := next.listNeeds(process, now.options, len(f.Members) > 1)
	p.Compared = next.doubt == "" && (err == nil || !edited)
	if otherArgs && next.doubt == "" {
		p.Changes = append(p.Changes, record.SettingChange{Name: "the command line", Hidden: true})
	}
	switch {
	case next.doubt != "":
		p.AddNotChecked(next.doubt)
	case err != nil:
		p.AddNotChecked("the server does not tell the driver which options it runs with")
	default:
		after := now.started()
		if edited || otherArgs {
			after = next.after(after)
			p.Changes = append(p.Changes, next.changes(now.options)...)
			b := build{release: at(f.StoreVersion), community: now.community, replaced: process.NextExecutable().Changed}
			l.Faults = slices.Concat(l.Faults, next.rejected(now, b), unknownFlags(process, b))
		}
		now.applyCommands(next, after, &p)
		m.judgeAgreements(ctx, transit{Process: process, facts: f, options: next, now: now, next: after}, &p, &l)
	}
	if f := next.fault; f != nil && f.Fatal && edited {
		p.Harms = append(p.Harms, record.Harm{Kind: record.HarmFileError, Cause: "The start would fail, because " + f.Cause + ".", Advice: record.AsSentence(f.Advice)})
	} else if f != nil && edited {
		l.Faults = append(l.Faults, *f)
	}
	l.Faults = append(l.Faults, kernelAtBoot(process, at(f.StoreVersion))...)
	p.Needs, p.Files = []needs.List{l}, l.Files
	if restart.HandsOver {
		own, s, err := m.readOwn(ctx)
		if isSlow(err) {
			return p, driver.SlowError("the server did not list its members in time")
		} else if err == nil && s != nil && own.leads() {
			p.JudgeSuccessors(m.askDuties(ctx, s))
		}
	}
	return p, nil
}

// after returns the settings of the next start. If the driver does not know all of them, the missing ones stay as they are.
func (o *startOptions) after(started settings) settings {
	next := settings{}
	if o.partial {
		maps.Copy(next, started)
	}
	maps.Copy(next, o.settings())
	return next
}

// respelled are the beginnings of options that the server reports under another name, or with another value than they were given.
var respelled = []string{"config", "net.ssl.", "operationProfiling.filter", "systemLog.component.", "net.unixDomainSocket.filePermissions"}

// changes compares the file with the running server.
func (o *startOptions) changes(running map[string]runningOption) (changes []record.SettingChange) {
	hasOldTLS := slices.ContainsFunc(slices.Collect(maps.Keys(o.values)), func(name string) bool { return strings.HasPrefix(name, "net.ssl.") })
	names := slices.AppendSeq(slices.Collect(maps.Keys(running)), maps.Keys(o.values))
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		now, runs := running[name]
		next, set := o.values[name]
		switch {
		case name == "replication.oplogSizeMB": // it applies only to a new oplog
			continue
		case o.byFlag(name), o.partial && (!set || strings.Contains(name, "__")), !runs && !isKnown(name), now.text == "<password>" && set:
			continue
		case slices.ContainsFunc(respelled, func(prefix string) bool { return strings.HasPrefix(name, prefix) }), hasOldTLS && strings.HasPrefix(name, "net.tls."):
			continue
		case (name == "net.bindIp" || name == "net.bindIpAll") && o.bindsAll() && now.text == map[string]string{"net.bindIp": "*"}[name] && running["net.bindIp"].text == "*":
			continue
		case runs && set && sameValue(now.text, next.Text), !runs && strings.EqualFold(next.Text, "false") && !defaultsToTrue(name):
			continue
		}
		public := now.public || !runs && (enumerations.MatchString(name) || isPlain(name, next.Text))
		change := record.SettingChange{Name: name, File: next.File, Line: next.Line, Hidden: !public}
		if public {
			change.Before, change.After = cmp.Or(now.text, record.SettingDefault), cmp.Or(next.Text, record.SettingDefault)
		}
		changes = append(changes, change)
	}
	return changes
}

func (o *startOptions) bindsAll() bool { return o.values["net.bindIpAll"].Text == "true" }

func defaultsToTrue(name string) bool {
	return strings.HasPrefix(name, "setParameter.") || strings.HasSuffix(name, "nabled") || strings.HasSuffix(name, "prefixCompression")
}

// isPlain reports whether a new option is a number or a boolean. Its name decides first, because a password can look like either.
func isPlain(name, text string) bool {
	_, notNumber := strconv.ParseFloat(text, 64)
	lower := strings.ToLower(name)
	return (notNumber == nil || text == "true" || text == "false") && !strings.Contains(lower, "password") && !strings.HasPrefix(name, "setParameter.") &&
		!strings.HasPrefix(name, "security.")
}

func sameValue(a, b string) bool {
	x, notX := strconv.ParseFloat(a, 64)
	y, notY := strconv.ParseFloat(b, 64)
	plain := strings.NewReplacer(" ", "", "True", "true", "False", "false")
	asNumber := map[string]string{"true": "1", "false": "0"} // a parameter takes both
	return notX == nil && notY == nil && x == y || plain.Replace(a) == plain.Replace(b) || a != "" && b != "" && (asNumber[a] == b || asNumber[b] == a)
}

const usualDir = "/data/db"

// listNeeds returns what the next start needs. The argument running is nil if the server does not tell its options.
func (o *startOptions) listNeeds(p *needs.Process, running map[string]runningOption, replicated bool) needs.List {
	l := needs.List{Process: p}
	if o.file != "" {
		l.Files = []string{o.file}
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "config"}, Path: o.file, Fatal: true, What: "its configuration file"})
	}
	if o.doubt != "" {
		return l
	}
	if fork := o.values["processManagement.fork"].Text; p.Next.Env["MONGODB_CONFIG_OVERRIDE_NOFORK"] == "" && slices.Contains([]string{"", "true", "false"}, fork) {
		l.Background = needs.Background{Place: o.at("processManagement.fork"), Is: fork == "true"}
	}
	next := o.settings()
	path := func(name string) string { return p.Next.Path(next[name]) }
	if dir := cmp.Or(path("storage.dbPath"), usualDir); o.values["storage.engine"].Text != "inMemory" && (dir != usualDir || !o.partial) {
		data := needs.Data{Place: o.at("storage.dbPath"), Dir: dir, Marker: "WiredTiger", CopiesBack: replicated}
		if running != nil {
			data.InUse = p.Now.Path(cmp.Or(running["storage.dbPath"].text, usualDir))
		}
		l.Data = append(l.Data, data, needs.Data{Place: needs.Place{Setting: "journal"}, Dir: filepath.Join(dir, "journal"), Part: true, Linked: true})
		l.Need(data.Place, dir, needs.Directory)
		listDataFiles(dir, &l)
	}
	logs := needs.Create // the server renames the old file
	if o.values["systemLog.logAppend"].Text == "true" {
		logs = needs.Write
	}
	l.Need(o.at("systemLog.path"), path("systemLog.path"), logs)
	l.Need(o.at("processManagement.pidFilePath"), path("processManagement.pidFilePath"), needs.Write)
	l.Need(o.at("processManagement.timeZoneInfo"), path("processManagement.timeZoneInfo"), needs.Read)
	l.Paths = append(l.Paths, needs.Path{Place: o.at("security.keyFile"), Path: path("security.keyFile"), Fatal: true, Mode: needs.Mode{Forbidden: 0o077}})
	if next.hasTLS() {
		for _, name := range []string{"net.tls.certificateKeyFile", "net.tls.CAFile", "net.tls.clusterFile", "net.tls.clusterCAFile", "net.tls.CRLFile"} {
			l.Need(o.at(name), path(name), needs.Read)
		}
		for _, pair := range [][2]string{{"net.tls.certificateKeyFile", "net.tls.certificateKeyFilePassword"}, {"net.tls.clusterFile", "net.tls.clusterPassword"}} {
			hasPassword := next[pair[1]] != "" || o.partial
			l.Keys = append(l.Keys, needs.KeyPair{Place: o.at(pair[0]), Key: path(pair[0]), Certificate: path(pair[0]), Fatal: true, Current: true, Plain: !hasPassword})
		}
	}
	l.Faults = append(l.Faults, o.unusableFiles(p, next)...)
	port, _ := strconv.Atoi(next.port())
	if next["net.port"] == "" && o.partial {
		port = 0
	}
	if prefix := "net.unixDomainSocket.pathPrefix"; o.values["net.unixDomainSocket.enabled"].Text != "false" && port != 0 {
		socket := filepath.Join(cmp.Or(path(prefix), "/tmp"), fmt.Sprintf("mongodb-%d.sock", port))
		l.Paths = append(l.Paths, needs.Path{Place: o.at(prefix), Path: socket, Access: needs.Create, Fatal: true, What: "its Unix socket"})
	}
	for _, host := range next.hosts() {
		if strings.Contains(host, "/") {
			l.Need(o.at("net.bindIp"), p.Next.Path(host), needs.Create)
		} else if port != 0 && (!strings.Contains(host, ":") || o.values["net.ipv6"].Text == "true") {
			l.Addresses = append(l.Addresses, needs.Address{Place: o.at("net.bindIp"), PortPlace: o.at("net.port"), Host: host, Port: port, Fatal: true})
		}
	}
	return l
}

// ownLogin implements driver.Kind.OwnLogin.
func ownLogin(p *needs.Process) driver.OwnLogin {
	file := p.Next.Path(readOptions(p).settings()["net.tls.certificateKeyFile"])
	return driver.OwnLogin{Certificate: file, Key: file}
}
