package mysql

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// agreement is a variable that must agree with the data or with the other members.
type agreement struct {
	setting     string // by the name of MySQL 8.4
	kind        record.HarmKind
	effect, way string // see driver.Agreement
	// breaks reports whether another value breaks the agreement. It is nil if every change does.
	breaks func(n *nextStart, next string) bool
}

const (
	reload     = "to make it, dump the data, and load it into a new data directory"
	strandsAll = "its replicas could no longer follow it"
)

var agreements = []agreement{
	{"innodb_page_size", record.HarmAgainstData, "InnoDB would not open its files", reload, nil},
	{"aria_block_size", record.HarmAgainstData, "Aria would not open its files", reload, nil},
	{"lower_case_table_names", record.HarmAgainstData, "it would not find its tables", reload, (*nextStart).missesTables},
	{"innodb_data_file_path", record.HarmAgainstData, "InnoDB would not accept the names or the sizes of the files of its system tablespace",
		"list each file with its present size, and add new files only at the end", (*nextStart).misfitsTablespace},
	{"file_key_management_encryption_algorithm", record.HarmAgainstData, "it could not decrypt its tables", "decrypt them first",
		func(n *nextStart, _ string) bool { return n.plugins.encrypted }},

	{"server_id", record.HarmAgainstMembers, "its ID would be invalid or that of another member, and replication would stop or skip writes",
		"each member needs an ID of its own", (*nextStart).clashes},
	{"gtid_mode", record.HarmAgainstMembers, "replication between it and another member would stop",
		"change gtid_mode with SET PERSIST, one step at a time on all members", (*nextStart).breaksGTIDs},
	{"log_bin", record.HarmAgainstMembers, strandsAll, "", feedsAnd("OFF")},
	{"log_replica_updates", record.HarmAgainstMembers, "its replicas would get none of the primary's writes", "",
		func(n *nextStart, next string) bool { return n.own.link() != nil && feedsAnd("OFF")(n, next) }},
	{"skip_networking", record.HarmAgainstMembers, strandsAll, "", feedsAnd("ON")},
	{"port", record.HarmAgainstMembers, strandsAll, "move its replicas to another source first", func(n *nextStart, _ string) bool { return n.feeds() }},
	{"bind_address", record.HarmAgainstMembers, strandsAll, "", (*nextStart).locksOutReplicas},
	{"wsrep_cluster_name", record.HarmAgainstMembers, "the other nodes would not let it join", "to rename a cluster, stop all nodes, and bootstrap it again",
		func(n *nextStart, _ string) bool { return n.own.isGalera() && n.own.componentSize() > 1 }},
}

// judgeAgreements adds the harms of the changes that break an agreement. If the server would use another data directory, that is the harm.
func (n *nextStart) judgeAgreements(p *driver.Prediction, f driver.Facts) {
	judge := func(a agreement, before, after driver.Value) {
		one := driver.Prediction{StartReport: record.StartReport{Changes: driver.Diff(driver.Settings{a.setting: before}, driver.Settings{a.setting: after})}}
		one.JudgeAgreements(f, driver.Agreement{Kind: a.kind, Settings: []string{a.setting}, Effect: a.effect, Way: a.way})
		p.Harms = append(p.Harms, one.Harms...)
	}
	_, moves := n.changeOf("datadir")
	for _, a := range agreements {
		if _, exists := n.variables[a.setting]; !exists {
			a.setting = n.own.spelled(a.setting)
		}
		if next, changes := n.changeOf(a.setting); changes && (a.kind != record.HarmAgainstData || !moves) && (a.breaks == nil || a.breaks(n, next)) {
			at := n.at(a.setting)
			judge(a, n.variables.export(a.setting, n.variables[a.setting].value), n.variables.export(a.setting, next).At(at.File, at.Line))
		}
	}
	if at := slices.IndexFunc(p.Changes, func(c record.SettingChange) bool { return c.Name == "server_id" }); at >= 0 && !n.own.isGalera() {
		p.Changes[at].Unique = true
	}
	if next, known := n.nextProviderOptions(); known && n.own.componentSize() > 1 {
		at := n.at(providerSetting)
		judge(agreement{setting: "socket.ssl", kind: record.HarmAgainstMembers, effect: "it could not talk to the other nodes",
			way: "set socket.dynamic on all nodes first, or stop all nodes and bootstrap the cluster again"},
			driver.Public(groupTLS(providerOptions(n.variables[providerSetting].value), next)), driver.Public(groupTLS(next, next)).At(at.File, at.Line))
	}
}

// groupTLS says whether Galera encrypts its traffic with these options. It is "" if the next start accepts both kinds of traffic.
func groupTLS(options, next map[string]string) string {
	switch ssl, set := options["socket.ssl"]; {
	case isYes(next["socket.dynamic"]):
		return ""
	case set && isYes(ssl), !set && options["socket.ssl_key"] != "":
		return "yes"
	}
	return "no"
}

func isYes(value string) bool {
	return slices.Contains([]string{"1", "yes", "true", "on", "y"}, strings.ToLower(value))
}

// nextProviderOptions returns Galera's own options, if an edit may have changed them.
func (n *nextStart) nextProviderOptions() (options map[string]string, known bool) {
	o := n.options.values[providerSetting]
	asPlugin := slices.ContainsFunc(n.plugins.loaded, func(p plugin) bool { return p.name == "wsrep_provider" && !p.disabled }) // each has its own option then
	return providerOptions(o.value), n.own.isGalera() && !asPlugin && (n.getsDefault(providerSetting) && n.options.anyEdited && n.variables[providerSetting].fromFile ||
		n.options.err == nil && o.value != "" && !o.isQuoted() && n.options.process.edited(o))
}

// feeds reports whether the server will have replicas after its start.
func (n *nextStart) feeds() bool { return len(n.replicas) > 0 && !n.handsOver }

func feedsAnd(value string) func(*nextStart, string) bool {
	return func(n *nextStart, next string) bool { return n.feeds() && next == value }
}

func (n *nextStart) locksOutReplicas(next string) bool {
	remote := func(host string) bool { return !driver.IsLoopback(strings.TrimSpace(host)) }
	return n.feeds() && !slices.ContainsFunc(strings.Split(next, ","), remote) && slices.ContainsFunc(strings.Split(n.variables["bind_address"].value, ","), remote) &&
		slices.ContainsFunc(n.replicas, func(r member) bool {
			host, _, _ := net.SplitHostPort(r.Address)
			address, err := netip.ParseAddr(host)
			return err == nil && remote(host) && n.process != nil && !machine.HasAddress(n.process.PID, address)
		})
}

func (n *nextStart) clashes(next string) bool {
	if n.own.isGalera() || n.own.link() == nil && len(n.replicas) == 0 {
		return false
	}
	if next == "0" {
		next = n.own.choose("1", next) // MariaDB corrects it
	}
	return next == "0" || next != n.own.id() && (next == n.own.link()["source_server_id"] ||
		slices.ContainsFunc(slices.Concat(n.replicas, n.neighbours().others), func(r member) bool { return r.ID == next }))
}

// breaksGTIDs applies MySQL's rules: the modes of a source and its replica differ by at most one step, and SOURCE_AUTO_POSITION needs ON
// on the source, and any mode but OFF on the replica.
func (n *nextStart) breaksGTIDs(next string) bool {
	modes := strings.Split(mysqlChoices["gtid_mode"], ",")
	step, usesGTIDs := slices.Index(modes, strings.ToUpper(next)), func(s *server) bool { return s.link()["auto_position"] == "1" }
	return step == 0 && usesGTIDs(n.own) || step >= 0 && slices.ContainsFunc(n.neighbours().linked, func(s *server) bool {
		other := slices.Index(modes, s.Variables["gtid_mode"])
		return other >= 0 && max(step-other, other-step) > 1 || s.follows(n.own.id()) && usesGTIDs(s) && modes[step] != "ON" && !n.handsOver
	})
}

// neighbours are the other members that answer.
type neighbours struct {
	linked []*server // the source and the replicas
	others []member  // the servers upstream, and their replicas
}

func (m *mysql) askNeighbours(ctx context.Context, own *server, replicas []member) (found neighbours) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	for last, hops := own, 0; last.link() != nil && hops < longestChain; hops++ {
		source := m.askServer(ctx, last.sourceAddress())
		if source.checkSourceOf(last) != nil {
			break
		}
		last = source.Server
		if hops == 0 {
			found.linked = append(found.linked, last)
		}
		siblings, _ := last.replicas(ctx) // an unknown member proves no clash
		found.others = append(append(found.others, member{ID: last.id()}), siblings...)
	}
	for _, r := range m.askReplicas(ctx, replicas) {
		if r.err() == nil {
			found.linked = append(found.linked, r.Server)
		}
	}
	return found
}

// missesTables is for a change of lower_case_table_names. MySQL refuses every change. MariaDB starts, and misses the names with capitals.
// On a file system that tells capitals apart, the value 2 means 0.
func (n *nextStart) missesTables(next string) bool {
	lowers := next == "1"
	if lowers == (n.variables["lower_case_table_names"].value == "1") || n.variables["lower_case_file_system"].value == "ON" {
		return false
	}
	if !n.own.isMaria() || !lowers || n.process == nil {
		return !n.own.isMaria()
	}
	dir := n.variables["datadir"].value
	return slices.ContainsFunc(n.process.View.Glob(filepath.Join(dir, "*", "*.frm")), func(path string) bool {
		name := filepath.Base(filepath.Dir(path)) + filepath.Base(path)
		return name != strings.ToLower(name) && !strings.ContainsAny(name, "@#") // those encode other characters
	})
}

// dataFile is an entry of innodb_data_file_path. The sizes are in MiB, and most is 0 if there is no limit.
type dataFile struct {
	name       string
	size, most int64
	grows      bool
}

var dataFileEntry = regexp.MustCompile(`^([^:]+):(\d+[KMGkmg]?)(:autoextend(?::max:(\d+[KMGkmg]?))?)?$`)

// parseDataFiles returns nil for a value that it does not understand.
func parseDataFiles(text string) (files []dataFile) {
	for entry := range strings.SplitSeq(strings.Replace(text, ":autoshrink", "", 1), ";") {
		parts := dataFileEntry.FindStringSubmatch(entry)
		if parts == nil || len(files) > 0 && files[len(files)-1].grows {
			return nil
		}
		size, _ := parseNumber(parts[2])
		most, _ := parseNumber(parts[4])
		files = append(files, dataFile{parts[1], int64(size) >> 20, int64(most) >> 20, parts[3] != ""})
	}
	return files
}

// misfitsTablespace is for a change of innodb_data_file_path. Each file must keep its place. Only the last one may be larger than its entry.
func (n *nextStart) misfitsTablespace(text string) bool {
	now, next := parseDataFiles(n.variables["innodb_data_file_path"].value), parseDataFiles(text)
	if next == nil || n.process == nil {
		return false
	}
	home := needs.Launch{Dir: needs.Launch{Dir: n.variables["datadir"].value}.Path(n.variables["innodb_data_home_dir"].value)}
	if home.Dir == "" {
		home.Dir = n.variables["datadir"].value
	}
	for i, was := range now {
		info, err := n.process.View.Stat(home.Path(was.name))
		if err != nil {
			return false // that is the finding
		}
		if i >= len(next) {
			return true
		}
		file, size := next[i], info.Size()>>20
		same, _ := n.process.View.Stat(home.Path(file.name))
		if !os.SameFile(info, same) && filepath.Base(file.name) != filepath.Base(was.name) || size < file.size || !file.grows && size > file.size || file.most > 0 && size > file.most {
			return true
		}
	}
	return false
}

// judgeWritesAfterStart adds a harm if a sound server would start in a mode of InnoDB that is meant for a rescue or for read-only media.
func (n *nextStart) judgeWritesAfterStart(p *driver.Prediction) {
	least := map[bool]int{true: 5, false: 1}[n.own.isMaria()]
	blocks := func(value string) bool {
		level, _ := strconv.Atoi(value)
		return value == "ON" || level >= least
	}
	for _, name := range []string{"innodb_read_only", "innodb_force_recovery"} {
		if next, changes := n.changeOf(name); changes && blocks(next) && !blocks(n.variables[name].value) {
			p.Harms = append(p.Harms, record.Harm{Kind: record.HarmStopsWrites, Setting: name,
				Cause: "With " + n.at(name).String() + ", InnoDB would refuse all writes, also those of replication.", Advice: "Remove that option."})
		}
	}
}
