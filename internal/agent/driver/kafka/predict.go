package kafka

import (
	"cmp"
	"context"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// Predict implements driver.Predictor. It lists what the server's file needs, and compares only the settings in agreements.
func (k *kafka) Predict(ctx context.Context, restart driver.Restart) (p driver.Prediction, _ error) {
	process, err := k.config.Process(ctx, restart.Facts.PID)
	if err != nil {
		return p, err
	}
	args := process.Next.Args
	at := slices.Index(args, Kind.Programs[0])
	if at < 0 || at+1 == len(args) {
		return p, driver.UnableError("the agent does not find the server's file on its command line")
	}
	file := process.Next.Path(args[at+1])
	l := needs.List{Process: process, Files: []string{file}, Wrappers: []needs.Wrapper{{Mark: "kafka-server-start"}}, Memory: driver.JavaHeap(process.Next)}
	l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "file"}, Path: file, Fatal: true, What: "its configuration file"})
	if text, _, err := process.View.ReadFile(file); err != nil {
		p.NotChecked = "the agent cannot read " + file
	} else {
		settings := readProperties(file, string(text))
		for i, arg := range args[at+1:] {
			if name, value, found := strings.Cut(arg, "="); found && args[at+i] == "--override" {
				settings[name] = property{value, needs.Place{Setting: name}}
			}
		}
		settings.addNeeds(&l)
		if process.Edited(file) {
			l.Faults = append(l.Faults, settings.conflicts()...)
			k.judgeEdit(ctx, &p, &l, settings, restart.Facts)
		}
		p.NoteEdits(process, l.Files)
	}
	p.Needs, p.Files = []needs.List{l}, l.Files
	p.NoteJar(process, jarDirs(&l), clientsName, restart.Facts.StoreVersion)
	return p, nil
}

type property struct {
	text string
	at   needs.Place
}

type properties map[string]property

var propertyLine = regexp.MustCompile(`^\s*([^\s=:#!][^\s=:]*)\s*[=:]?\s*(.*?)\s*$`)

// readProperties leaves out a value with an escape, a continuation or a reference to a provider of settings.
func readProperties(file, text string) properties {
	all, continues := properties{}, false
	for i, line := range strings.Split(text, "\n") {
		parts := propertyLine.FindStringSubmatch(line)
		if parts != nil && !continues {
			value := strings.ReplaceAll(parts[2], `\:`, ":")
			if strings.Contains(value, `\`) || strings.Contains(value, "${") {
				value = unknownText
			}
			all[parts[1]] = property{value, needs.Place{Setting: parts[1], File: file, Line: i + 1}}
		}
		continues = (parts != nil || continues) && strings.HasSuffix(strings.TrimSpace(line), `\`)
	}
	return all
}

const unknownText = "\x00"

func (p property) items() (items []string) {
	for item := range strings.SplitSeq(p.text, ",") {
		item = strings.TrimSpace(item)
		if item != "" && item != unknownText {
			items = append(items, item)
		}
	}
	return items
}

func (all properties) addNeeds(l *needs.List) {
	logs := cmp.Or(all["log.dirs"], all["log.dir"], property{"/tmp/kafka-logs", needs.Place{Setting: "log.dirs"}})
	places := []property{logs, all["metadata.log.dir"]}
	if !strings.Contains(all["process.roles"].text, "broker") && places[1].text != "" {
		places = places[1:]
	}
	for _, place := range places {
		for _, dir := range place.items() {
			dir = l.Next.Path(dir)
			if !slices.ContainsFunc(l.Data, func(d needs.Data) bool { return d.Dir == dir }) {
				l.Data = append(l.Data, needs.Data{Place: place.at, Dir: dir, Marker: "meta.properties"})
			}
		}
	}
	resolved := func(d needs.Data) string {
		path, _ := l.View.Resolve(d.Dir)
		return cmp.Or(path, d.Dir)
	}
	used := lockedDirs(l.PID)
	dropped := slices.DeleteFunc(slices.Clone(used), func(dir string) bool {
		return slices.ContainsFunc(l.Data, func(d needs.Data) bool { return resolved(d) == dir })
	})
	for i := range l.Data {
		d := &l.Data[i]
		d.Part = len(l.Data) > 1
		if d.Part {
			d.Prepare = "run kafka-storage.sh format with --ignore-formatted"
		}
		if len(dropped) > 0 && !slices.Contains(used, resolved(*d)) && d.File != "" && l.Edited(d.File) {
			d.InUse = dropped[0]
		}
		l.Want(d.Place, d.Dir, needs.Directory)
	}
	secure := false
	for _, listener := range all["listeners"].items() {
		name, address, _ := strings.Cut(listener, "://")
		host, digits, err := net.SplitHostPort(address)
		if port, _ := strconv.Atoi(digits); err == nil && port > 0 {
			l.Addresses = append(l.Addresses, needs.Address{Place: all["listeners"].at, Host: host, Port: port, Fatal: true})
		}
		mapped := "," + strings.ReplaceAll(all["listener.security.protocol.map"].text, " ", "")
		secure = secure || strings.HasSuffix(name, "SSL") || strings.Contains(mapped, ","+name+":SSL") || strings.Contains(mapped, ","+name+":SASL_SSL")
	}
	for _, name := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
		if store := all[name]; secure && store.text != unknownText {
			l.Want(store.at, l.Next.Path(store.text), needs.Read) // a listener's own setting or a dynamic one may replace it
		}
	}
}

// lockedDirs returns the data directories that a process uses.
func lockedDirs(pid int) (dirs []string) {
	files, _ := machine.OpenFiles(pid, 1000)
	for _, file := range files {
		if filepath.Base(file.Path) == ".lock" {
			dirs = append(dirs, filepath.Dir(file.Path))
		}
	}
	return dirs
}
