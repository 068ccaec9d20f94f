package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// listNeeds returns what the next starts of the server and of its Sentinel need.
func (r *redis) listNeeds(ctx context.Context, p *prediction, as role) []needs.List {
	next := conf.Values{}
	maps.Copy(next, p.agreed)
	maps.Copy(next, p.next)
	l := commonNeeds(p.launch.process, p.files, next)
	if _, at := p.files.Last("dir"); at.File != "" && p.own.persistence() != "none" && l.Now.Dir == p.files.Dir && l.View.Missing(p.files.Dir) {
		l.Data = append(l.Data, needs.Data{Place: placeOf("dir", at), Dir: p.files.Dir}) // next has no values then
	} else if dir, known := next["dir"]; known {
		p.addDataNeeds(&l, next, as)
		if other := r.sharesDump(ctx, p, next); other != 0 {
			l.Faults = append(l.Faults, needs.Fault{Place: placeOf("dbfilename", next["dbfilename"].Place), Proven: true,
				Cause:  "another server on its machine writes the same dump file, so after a crash it may load the keys of that server",
				Advice: "give each server its own dir or dbfilename",
				Detail: fmt.Sprintf("The file is %s, and the other server is process %d.", filepath.Join(dir.Text, next["dbfilename"].Text), other)})
		}
	}
	if sentinel := r.sentinelNeeds(ctx, p.own.version()); sentinel != nil {
		return []needs.List{l, *sentinel}
	}
	return []needs.List{l}
}

func placeOf(setting string, at conf.Place) needs.Place {
	return needs.Place{Setting: setting, File: at.File, Line: at.Line}
}

// reservedFiles is how many open files the server keeps for itself. It lowers maxclients until they are free.
const reservedFiles = 32

// commonNeeds returns what a server and a Sentinel both need.
func commonNeeds(process *needs.Process, files *conf.Files, next conf.Values) needs.List {
	l := needs.List{Process: process, Files: files.Sought(), OpenFiles: reservedFiles + 1}
	at := func(name string) needs.Place { return placeOf(name, next[name].Place) }
	if daemon := next["daemonize"].Text; daemon == "no" || daemon == "yes" && next["supervised"].Text == "no" {
		l.Background = needs.Background{Place: at("daemonize"), Is: daemon == "yes"}
	}
	l.Need(at("logfile"), next.Path("logfile"), needs.Write)
	l.Need(at("unixsocket"), next.Path("unixsocket"), needs.Create)
	l.Need(at("aclfile"), next.Path("aclfile"), needs.Read)
	files.Each("loadmodule", func(args []string, place conf.Place) {
		if filepath.IsAbs(args[0]) {
			l.Paths = append(l.Paths, needs.Path{Place: placeOf("loadmodule", place), Path: args[0], Fatal: true, Mode: needs.Mode{AnyOf: 0o111}})
		}
	})
	if next.UsesTLS() {
		for _, name := range conf.TLSFiles {
			l.Need(at(name), next.Path(name), needs.Read)
		}
		l.NeedPEM(at("tls-ca-cert-file"), next.Path("tls-ca-cert-file"))
		l.NeedPEM(at("tls-dh-params-file"), next.Path("tls-dh-params-file"))
		for _, side := range []string{"tls-", "tls-client-"} {
			if key := side + "key-file"; next[side+"cert-file"].Text != "" {
				l.Need(at(key), next.Path(key), needs.Read)
				l.Keys = append(l.Keys, needs.KeyPair{Place: at(key), Key: next.Path(key), Certificate: next.Path(side + "cert-file"), Fatal: true, Plain: next[key+"-pass"].Text == ""})
			}
		}
	}
	bus, ofBus := next.BusPort()
	for _, on := range []struct {
		port    int
		setting string
	}{{int(number(next["port"].Text)), "port"}, {int(number(next["tls-port"].Text)), "tls-port"}, {bus, ofBus}} {
		for host := range strings.FieldsSeq(next["bind"].Text) {
			host, optional := strings.CutPrefix(host, "-")
			host = cmp.Or(map[string]string{"*": "0.0.0.0", "::*": "::"}[host], host)
			if on.port != 0 && on.port <= math.MaxUint16 {
				l.Addresses = append(l.Addresses, needs.Address{Place: at("bind"), PortPlace: at(on.setting), Host: host, Port: on.port, Fatal: true, Optional: optional})
			}
		}
	}
	return l
}

// addDataNeeds adds the files that the server keeps in dir. judgeData judges a change of their place, so only a loss counts here.
func (p *prediction) addDataNeeds(l *needs.List, next conf.Values, as role) {
	dir, at, d := next["dir"].Text, placeOf("dir", next["dir"].Place), dataOf(p.own)
	l.FullOpenFiles = needs.Limit{Setting: "maxclients", Needs: uint64(min(number(p.now["maxclients"].Text), number(next["maxclients"].Text))) + reservedFiles}
	appends, clustered := next["appendonly"].Text == "yes", next["cluster-enabled"].Text == "yes"
	if !appends && !clustered && next["save"].Text == "" {
		l.Need(at, dir, needs.Read)
		return
	}
	data := needs.Data{Place: at, Dir: dir, CopiesBack: as != asPrimary && !clustered}
	journal, _ := manifestOf(next)
	stays := p.keepsJournal(next)
	if stays && as == asPrimary {
		data.Marker, _ = filepath.Rel(dir, journal)
	}
	l.Data, l.Memory = append(l.Data, data), needs.Memory{Place: needs.Place{Setting: "its data"}, Bytes: d.Bytes}
	l.Paths = append(l.Paths, needs.Path{Place: at, Path: dir, Access: needs.Directory})
	if stays && !l.View.Missing(journal) {
		l.Paths = append(l.Paths, needs.Path{Place: at, Path: journal, Access: needs.Read, Fatal: true, What: "its append-only file"})
		addJournalFiles(l, at, next)
	} else if dump := next.Path("dbfilename"); !appends && !l.View.Missing(dump) && dump != "" {
		l.Paths = append(l.Paths, needs.Path{Place: at, Path: dump, Access: needs.Read, Fatal: !d.SavesAtStop, What: "its dump file"}) // a save replaces the file
	}
	if clustered {
		p.addClusterFile(l, next)
	}
}

// addJournalFiles adds the files that the manifest lists. A running server does not notice the loss of any of them.
func addJournalFiles(l *needs.List, at needs.Place, next conf.Values) {
	const rewrite = "run BGREWRITEAOF on it now, which writes these files anew"
	manifest, isList := manifestOf(next)
	if info, err := l.View.Stat(manifest); isList && err == nil && info.Size() == 0 {
		l.Faults = append(l.Faults, needs.Fault{Place: at, Fatal: true, Proven: true, OfData: true, Cause: "the manifest of its append-only files is empty", Advice: rewrite})
	}
	paths := journalFiles(l.View, next)
	for i, path := range paths {
		need := needs.Path{Place: at, Path: path, Fatal: true, OfData: true, What: "one of its append-only files", Advice: rewrite}
		if i == len(paths)-1 && !strings.Contains(filepath.Base(path), ".base.") {
			need.Access = needs.Update
		}
		l.Paths = append(l.Paths, need)
	}
}

// addClusterFile adds the file with a member's identity. Redis writes it only when the Cluster changes, and Valkey also when it stops.
func (p *prediction) addClusterFile(l *needs.List, next conf.Values) {
	const name = "cluster-config-file"
	at, path := placeOf(name, next[name].Place), next.Path(name)
	l.Need(at, path, needs.Write)
	stays := path != "" && p.own.Info.is("cluster_enabled") && !p.differs(name) && !p.differs("dir")
	if info, err := l.View.Stat(path); stays && (machine.IsAbsent(err) || err == nil && info.Size() == 0) {
		l.Faults = append(l.Faults, needs.Fault{Place: at, Fatal: !p.own.version().Valkey, Proven: true, Detail: "The file is " + path + ".",
			Cause: "its " + name + " is gone or empty, so it would start as a new member that knows no other", Advice: "run CLUSTER SAVECONFIG on it now"})
	}
}

// sharesDump returns another server's process that saves to the file from which this server would load its data, or 0.
func (r *redis) sharesDump(ctx context.Context, p *prediction, next conf.Values) int {
	own, err := p.launch.View.Stat(next["dir"].Text)
	if err != nil || next["appendonly"].Text != "no" {
		return 0
	}
	for _, pid := range machine.Instances(p.launch.process.PID) {
		if machine.WorkingDirectory(pid) != next["dir"].Text {
			continue
		}
		other, err := needs.Find(ctx, r.config.Host, nil, pid)
		if err != nil {
			continue
		}
		if theirs, err := other.View.Stat(next["dir"].Text); err == nil && os.SameFile(own, theirs) {
			if settings := r.settingsOfNeighbour(ctx, other); settings["save"] != "" && settings["dbfilename"] == next["dbfilename"].Text {
				return pid
			}
		}
	}
	return 0
}

// settingsOfNeighbour asks another server on this machine without a password, or else reads its files. The result is empty for a Sentinel.
func (r *redis) settingsOfNeighbour(ctx context.Context, other *needs.Process) map[string]string {
	if runsSentinel(other.PID) {
		return nil
	}
	ctx, cancel := briefContext(ctx)
	defer cancel()
	if address := machine.NearestAddress(other.PID); address.IsValid() {
		client := newClient(driver.Config{}, driver.Login{Address: address.String()}, nil)
		defer client.Close()
		if settings, err := client.ConfigGet(ctx, "*").Result(); err == nil {
			return settings
		}
	}
	values := findFiles(other).Settings()
	return map[string]string{"save": values["save"].Text, "dbfilename": values["dbfilename"].Text}
}

// sentinelNeeds returns nil unless the node's Sentinel runs on this machine.
func (r *redis) sentinelNeeds(ctx context.Context, version conf.Version) *needs.List {
	if r.sentinel == nil {
		return nil
	}
	pid, _ := r.config.Listener(r.sentinel.address) // after an error the PID is 0, which is no process
	process, err := needs.Find(ctx, r.config.Host, nil, pid)
	if err != nil || !runsSentinel(pid) {
		return nil
	}
	files, path := r.sentinelFiles(ctx, process, version)
	next := files.Settings()
	if port, known := next["port"]; known && !port.Set {
		next["port"] = conf.Value{Text: "26379"}
	}
	l := commonNeeds(process, files, next)
	l.Companion = "its Sentinel"
	l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "sentinel"}, Path: path, Access: needs.Update, What: "the configuration file"})
	if dir, at := files.Last("dir"); dir != "" {
		l.Need(placeOf("dir", at), files.Dir, needs.Read)
	}
	if problem := files.SentinelProblem(); problem != nil {
		l.Faults = append(l.Faults, needs.Fault{Place: placeOf("sentinel", problem.Place), Cause: problem.Place.String() + " " + problem.What, Advice: "correct that line"})
	}
	return &l
}

// SpareCompanion implements driver.CompanionSparer. A Sentinel without its file would come back with another ID, and the others would count
// it twice.
func (r *redis) SpareCompanion(ctx context.Context, patience time.Duration) error {
	l := r.sentinelNeeds(ctx, anyVersion)
	if l == nil {
		return errors.New("it does not run")
	}
	if _, path := r.sentinelFiles(ctx, l.Process, anyVersion); path == "" || !l.Lasts(filepath.Dir(path)) { // it cannot rewrite a file that is mounted alone
		return errors.New("the directory of its file is on no volume")
	}
	return driver.Await(ctx, patience, r.otherSentinelsSuffice)
}

func (r *redis) otherSentinelsSuffice(ctx context.Context) error {
	g, err := r.sentinel.group(ctx)
	if err != nil {
		return err
	}
	if up := slices.DeleteFunc(slices.Clone(g.Sentinels), isDown); len(up) < g.needed() {
		return fmt.Errorf("a failover needs %d Sentinels, and only %d others run", g.needed(), len(up))
	}
	return g.obstacle()
}

// sentinelFiles reads the files of this node's Sentinel, and returns the path of the main one.
func (r *redis) sentinelFiles(ctx context.Context, process *needs.Process, version conf.Version) (*conf.Files, string) {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	start := conf.Start{Version: version, View: process.View, Dir: process.Next.Dir}
	if process.Defined && len(process.Next.Args) > 0 && !strings.HasPrefix(process.Next.Args[0], "-") {
		start.File = process.Next.Path(process.Next.Args[0])
	} else if info, err := r.sentinel.client.Info(ctx, "server").Result(); err == nil {
		start.File = parseFields(info, "\n", ":").text("config_file")
	}
	return conf.Read(start), start.File
}

func runsSentinel(pid int) bool {
	args, _ := machine.CommandLine(pid)
	return isSentinel(machine.Name(pid), strings.Join(args, " "))
}
