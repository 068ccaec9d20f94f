package mysql

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// A server finds its binary logs and its relay logs through an index file. Without an option, their names come from the host's name, or on
// MariaDB from pid_file. Under another name, the server begins a new index.

// logKind is the binary log or the relay log.
type logKind struct{ setting, suffix string }

var binaryLog, relayLog = logKind{"log_bin", "-bin"}, logKind{"relay_log", "-relay-bin"}

// stems returns a name with and without what the server may take for its extension.
func stems(path string) []string {
	dir, name := filepath.Split(path)
	first, _, _ := strings.Cut(name, ".")
	return []string{dir + first, strings.TrimSuffix(path, filepath.Ext(path)), path}
}

// nextIndex returns the index that a start on a host with this name would read, or "" if that does not exist. The result "byHost" is true
// if the host gives the log its name.
func (n *nextStart) nextIndex(log logKind, host string) (index string, byHost bool) {
	values, maria := n.options.values, n.own.isMaria()
	given, set := values[log.setting]
	var names []string
	add := func(name, suffix string) {
		for _, stem := range stems(name) {
			names = append(names, stem+suffix)
		}
	}
	switch {
	case values[log.setting+"_index"].value != "":
		add(values[log.setting+"_index"].value, "")
	case given.value != "":
		add(given.value, "")
	case log == binaryLog && !set:
		add("binlog", "")
	case maria && values["log_basename"].value != "":
	case maria && values["pid_file"].value != "":
		add(filepath.Base(values["pid_file"].value), log.suffix)
	default:
		add(host, log.suffix)
		byHost = true
	}
	if base := values["log_basename"].value; maria && base != "" { // it overrides earlier options
		add(base, log.suffix)
	}
	for _, name := range names {
		path := needs.Launch{Dir: n.variables["datadir"].value}.Path(name)
		candidates := []string{path + ".index"}
		if log == relayLog && n.own.channel() != "" {
			candidates = n.process.View.Glob(path + "-*.index")
		}
		if name == values[log.setting+"_index"].value {
			candidates = append(candidates, path)
		}
		if at := slices.IndexFunc(candidates, func(path string) bool { return !n.process.View.Missing(path) }); at >= 0 {
			return candidates[at], byHost
		}
	}
	return "", byHost
}

// namesLogs reports whether the names of the logs can be judged.
func (n *nextStart) namesLogs() bool {
	_, moves := n.changeOf("datadir")
	return n.options.err == nil && len(n.options.values) > 0 && len(n.options.closed) == 0 && !moves && !n.process.Hidden() &&
		!slices.ContainsFunc([]string{"log_bin", "log_bin_index", "relay_log", "relay_log_index", "log_basename", "pid_file"}, func(name string) bool {
			return n.options.values[name].isQuoted() || n.persisted[name] != ""
		})
}

// lostIndex says why the next start would not find the index of a log, or returns "". It also adds a warning if only
// /etc/hostname shows a new name. The argument "file" is the name of a present log.
func (n *nextStart) lostIndex(l *needs.List, log logKind, noun, file string) (cause, advice string) {
	started := n.variables["hostname"].value
	pin := "set " + log.setting + " to the name that these logs have now, without the number"
	index, byHost := n.nextIndex(log, n.hostname())
	switch asBefore, _ := n.nextIndex(log, started); {
	case index != "":
		l.Paths = append(l.Paths, needs.Path{Place: n.at(log.setting), Path: index, Access: needs.Write, Fatal: log == binaryLog, What: "the index of its " + noun})
		text, _, _ := n.process.View.ReadFile(hostnameFile)
		atBoot := strings.TrimSpace(string(text))
		if found, _ := n.nextIndex(log, atBoot); byHost && found == "" && hostName.MatchString(atBoot) && n.process.Edited(hostnameFile) && n.process.Container() == nil {
			l.Faults = append(l.Faults, needs.Fault{Place: n.at(log.setting), AtBoot: liveHostname(n.process.PID) != "", Proven: true, Advice: pin,
				Cause: "its " + noun + " are named after the host, which has another name in " + hostnameFile + " now"})
		}
	case asBefore != "":
		return "its " + noun + " are named after the host, which has been renamed", pin
	case slices.ContainsFunc(n.openFiles, func(f machine.OpenFile) bool {
		return f.Deleted && strings.HasSuffix(f.Path, ".index") && strings.HasPrefix(file, strings.TrimSuffix(filepath.Base(f.Path), ".index")+".")
	}):
		return "the index of its " + noun + " has been deleted", ""
	case n.options.anyEdited:
		return "an edit has changed the name or the directory of its " + noun, pin + ", or move them and their index while the server is stopped"
	}
	return "", ""
}

const hostnameFile = "/etc/hostname"

// liveHostname returns the present name of a process's host, or "". The agent's unit keeps it from seeing a change of that name.
func liveHostname(pid int) string {
	own, _ := os.Readlink("/proc/self/ns/uts")
	if other, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/uts", pid)); err != nil || other != own {
		return ""
	}
	name, _ := os.Hostname()
	return name
}

func (n *nextStart) hostname() string {
	return cmp.Or(liveHostname(n.process.PID), n.variables["hostname"].value)
}

var hostName = oneOf(`[\w.-]+`)

// listed returns the paths in an index.
func (n *nextStart) listed(index string) (paths []string, read bool) {
	text, _, err := n.process.View.ReadFile(index) // the need of the index reports an error
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" {
			paths = append(paths, needs.Launch{Dir: n.variables["datadir"].value}.Path(line))
		}
	}
	return paths, err == nil
}

// judgeBinaryLogs adds what a start needs of the binary logs. It reads the last log that the index lists.
func (n *nextStart) judgeBinaryLogs(p *driver.Prediction, l *needs.List, f driver.Facts) {
	const noun = "binary logs"
	if n.variables["log_bin"].value != "ON" || !n.startsOn("log_bin") || n.variables["binlog_storage_engine"].value != "" || !n.namesLogs() {
		return
	}
	cause, advice := n.lostIndex(l, binaryLog, noun, filepath.Base(n.variables["log_bin_basename"].value)+".")
	if advice == "" {
		advice = "write the paths of the logs into a new index, one on each line"
	}
	switch {
	case cause == "":
	case n.feeds() && f.Status == wire.StatusHealthy && n.variables["gtid_mode"].value != "ON":
		p.Harms = append(p.Harms, record.Harm{Kind: record.HarmAgainstMembers, Setting: "log_bin", Advice: record.AsSentence(advice),
			Cause: record.AsSentence(cause + ", so it would begin new logs, and " + strandsAll)})
	default:
		l.Faults = append(l.Faults, needs.Fault{Place: n.at("log_bin"), Proven: true, Cause: cause + ", so it would forget those logs", Advice: advice})
	}
	index, _ := n.nextIndex(binaryLog, n.hostname())
	if logs, _ := n.listed(index); len(logs) > 0 {
		n.needContent(l, needs.Path{Place: n.at("log_bin"), Path: logs[len(logs)-1], Fatal: true, What: "the last binary log that its index lists",
			Advice: "run FLUSH BINARY LOGS, and then PURGE BINARY LOGS TO the new log"})
	}
}

// judgeRelayLogs adds a harm if a replica could not resume its replication.
func (n *nextStart) judgeRelayLogs(ctx context.Context, p *driver.Prediction, l *needs.List, f driver.Facts) {
	const setUpAgain = "stop its replication, note its position, run RESET REPLICA ALL, and set its source again"
	file := n.own.link()["relay_log_file"]
	if file == "" || !n.namesLogs() {
		return
	}
	cause, advice := n.lostIndex(l, relayLog, "relay logs", file)
	index, _ := n.nextIndex(relayLog, n.hostname())
	logs, read := n.listed(index)
	switch at := slices.IndexFunc(logs, func(path string) bool { return filepath.Base(path) == file }); {
	case at >= 0 && n.process.View.Missing(logs[at]):
		cause, advice = "the relay log that it is applying has been deleted", "run FLUSH RELAY LOGS, and wait until it has applied the deleted log"
	case at < 0 && read && filepath.Base(index) == strings.TrimSuffix(file, filepath.Ext(file))+".index":
		cause = "the index of its relay logs lacks the log that it is applying"
	}
	if _, moved := n.options.values["master_info_file"]; n.own.isMaria() && n.own.channel() == "" && !moved {
		info := filepath.Join(n.variables["datadir"].value, "master.info")
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "master.info"}, Path: info, Access: needs.Write, What: "the file master.info"})
		if n.process.View.Missing(info) {
			cause, advice = "the file master.info, which names its source, has been deleted", ""
		}
	}
	if cause == "" || len(n.own.threads()) == 0 && f.Status != wire.StatusHealthy { // a restart takes nothing from a broken replica
		return
	}
	if again, err := n.own.readLinks(ctx); err != nil || len(again) != 1 || again[0]["relay_log_file"] != file && index != "" { // the server has purged that log itself
		return
	}
	if advice == "" {
		advice = setUpAgain
	}
	p.Harms = append(p.Harms, record.Harm{Kind: record.HarmCannotFollow, Setting: "relay_log", Advice: record.AsSentence(advice),
		Cause: record.AsSentence(cause + ", so its replication would not start again")})
}
