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

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// Predict implements driver.Predictor. MongoDB does not say which parameters a restart resets, so unchanged files are no proof.
func (m *mongodb) Predict(ctx context.Context, restart driver.Restart) (p driver.Prediction, _ error) {
	process, err := m.config.Process(ctx, restart.Facts.PID)
	if err != nil {
		return p, err
	}
	p.NotChecked = "the driver does not see parameters that were set at run time"
	next := readOptions(process)
	edited := next.file != "" && process.Edited(next.file)
	var running map[string]runningOption
	var parameters bson.M
	if edited || !slices.Equal(process.Now.Args, process.Next.Args) { // a new login takes long on a busy server
		running, parameters, err = m.readRunning(ctx)
	}
	if isSlow(err) {
		return p, driver.SlowError("the server did not tell in time which options it runs with")
	}
	l := next.listNeeds(process, running, len(restart.Facts.Members) > 1)
	p.Compared = next.doubt == "" && (err == nil || !edited)
	switch {
	case next.doubt != "":
		p.AddNotChecked(next.doubt)
	case !slices.Equal(process.Now.Args, process.Next.Args):
		p.Changes = append(p.Changes, record.SettingChange{Name: "the command line", Hidden: true})
		fallthrough
	case edited:
		if err != nil {
			p.AddNotChecked("its options have changed, and the server does not tell the driver which it runs with")
			break
		}
		p.Changes = append(p.Changes, next.changes(running)...)
		l.Faults = append(l.Faults, next.unknown(running, parameters)...)
	}
	if f := next.fault; f != nil && f.Fatal && edited {
		p.Harms = append(p.Harms, record.Harm{Kind: record.HarmFileError, Cause: "The start would fail, because " + f.Cause + ".", Advice: "Indent that line with spaces."})
	} else if f != nil && edited {
		l.Faults = append(l.Faults, *f)
	}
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

// runningOption is an option with which the server was started.
type runningOption struct {
	text   string
	public bool
}

// readRunning returns the options of the running server. The parameters are nil unless the driver's user has that optional right.
func (m *mongodb) readRunning(ctx context.Context) (running map[string]runningOption, parameters bson.M, err error) {
	own, err := m.hello(ctx, m.config.Address)
	if err != nil {
		return nil, nil, err
	}
	// A refused command closes its connection, so this must not share a client with the status checks.
	from := &client{config: m.config, address: m.config.Address, login: !own.Arbiter}
	defer from.close()
	var answer struct {
		Parsed bson.D `bson:"parsed"`
	}
	if err := from.run(ctx, &answer, "getCmdLineOpts", 1); err != nil {
		return nil, nil, err
	}
	running = map[string]runningOption{}
	eachField("", answer.Parsed, func(name string, value any, public bool) {
		if list, isList := value.(bson.A); isList {
			value = strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
		}
		running[name] = runningOption{fmt.Sprint(value), public}
	})
	if err := from.run(ctx, &parameters, "getParameter", "*"); isSlow(err) { // after another error, any name of a parameter passes
		return nil, nil, err
	}
	return running, parameters, nil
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
	return notX == nil && notY == nil && x == y || plain.Replace(a) == plain.Replace(b)
}

// unknown returns the options in the file that no known version has.
func (o *startOptions) unknown(running map[string]runningOption, parameters bson.M) (faults []needs.Fault) {
	for _, name := range slices.Sorted(maps.Keys(o.values)) {
		_, runs := running[name]
		parameter, isParameter := strings.CutPrefix(name, "setParameter.")
		parameter, _, _ = strings.Cut(parameter, ".")
		if o.values[name].Line == 0 || runs || strings.Contains(name, "__") || isKnown(name) && (!isParameter || parameters == nil || parameters[parameter] != nil) {
			continue
		}
		known, line := lookUp(func(name string, _ []string) bool { return !strings.HasSuffix(name, ".") }), o.values[name].Line
		for parameter := range parameters {
			known = append(known, "setParameter."+parameter)
		}
		slices.Sort(known)
		faults = append(faults, needs.UnknownOption(needs.Place{File: o.file, Line: line}, name, known, flatyaml.Where(o.file, line)+" has an option that the server does not know"))
	}
	return faults
}

// listNeeds returns what the next start needs. The argument running is nil if nothing has changed, or if the server does not tell its options.
func (o *startOptions) listNeeds(p *needs.Process, running map[string]runningOption, replicated bool) needs.List {
	l := needs.List{Process: p}
	if o.file != "" {
		l.Files = []string{o.file}
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "config"}, Path: o.file, Fatal: true, What: "its configuration file"})
	}
	if o.doubt != "" {
		return l
	}
	path := func(name string) string { return p.Next.Path(o.values[name].Text) }
	const usualDir = "/data/db"
	if dir := cmp.Or(path("storage.dbPath"), usualDir); o.values["storage.engine"].Text != "inMemory" && (dir != usualDir || !o.partial) {
		data := needs.Data{Place: o.at("storage.dbPath"), Dir: dir, Marker: "WiredTiger", CopiesBack: replicated}
		if running != nil {
			data.InUse = p.Now.Path(cmp.Or(running["storage.dbPath"].text, usualDir))
		}
		l.Data = append(l.Data, data, needs.Data{Place: needs.Place{Setting: "journal"}, Dir: filepath.Join(dir, "journal"), Part: true, Linked: true})
		l.Need(data.Place, dir, needs.Directory)
		for _, name := range []string{"WiredTiger.lock", "WiredTiger.wt"} { // the server starts without mongod.lock
			l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: name}, Path: filepath.Join(dir, name), Access: needs.Write, Fatal: true, What: name + " in its data directory"})
		}
	}
	logs := needs.Create // the server renames the old file
	if o.values["systemLog.logAppend"].Text == "true" {
		logs = needs.Write
	}
	l.Need(o.at("systemLog.path"), path("systemLog.path"), logs)
	l.Need(o.at("processManagement.pidFilePath"), path("processManagement.pidFilePath"), needs.Write)
	l.Need(o.at("processManagement.timeZoneInfo"), path("processManagement.timeZoneInfo"), needs.Read)
	l.Paths = append(l.Paths, needs.Path{Place: o.at("security.keyFile"), Path: path("security.keyFile"), Fatal: true, Mode: needs.Mode{Forbidden: 0o077}})
	if mode := o.values["net.tls.mode"].Text; mode != "" && mode != "disabled" {
		for _, name := range []string{"net.tls.certificateKeyFile", "net.tls.CAFile", "net.tls.clusterFile", "net.tls.clusterCAFile", "net.tls.CRLFile"} {
			l.Need(o.at(name), path(name), needs.Read)
		}
		for _, pair := range [][2]string{{"net.tls.certificateKeyFile", "net.tls.certificateKeyFilePassword"}, {"net.tls.clusterFile", "net.tls.clusterPassword"}} {
			_, hasPassword := o.values[pair[1]]
			l.Keys = append(l.Keys, needs.KeyPair{Place: o.at(pair[0]), Key: path(pair[0]), Certificate: path(pair[0]), Fatal: true, Current: true, Plain: !hasPassword})
		}
	}
	port, _ := strconv.Atoi(o.values["net.port"].Text)
	if port == 0 && o.values["sharding.clusterRole"].Text == "" && !o.partial {
		port = 27017
	}
	if prefix := "net.unixDomainSocket.pathPrefix"; o.values["net.unixDomainSocket.enabled"].Text != "false" && port != 0 {
		socket := filepath.Join(cmp.Or(path(prefix), "/tmp"), fmt.Sprintf("mongodb-%d.sock", port))
		l.Paths = append(l.Paths, needs.Path{Place: o.at(prefix), Path: socket, Access: needs.Create, Fatal: true, What: "its Unix socket"})
	}
	hosts := cmp.Or(o.values["net.bindIp"].Text, "127.0.0.1")
	if o.bindsAll() || hosts == "*" {
		hosts = "0.0.0.0"
	}
	for host := range strings.SplitSeq(hosts, ",") {
		host = strings.TrimSpace(host)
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
	file := p.Next.Path(readOptions(p).values["net.tls.certificateKeyFile"].Text)
	return driver.OwnLogin{Certificate: file, Key: file}
}
