package mysql

import (
	"cmp"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// wrappers are the commands in the units of MariaDB's packages.
var wrappers = []needs.Wrapper{
	{Mark: "galera_recovery", SameProgram: true},
	{Mark: "_WSREP_START_POSITION", SameProgram: true},
	{Mark: "-d /var/run/mysqld", Makes: []string{"/run/mysqld"}},
}

// readAtStart matches the further options that name a file with keys or a directory of the program, also those of plugins.
var readAtStart = regexp.MustCompile(`^(file_key_management_file(name|key)|\w+_(key_path|keytab_path|vault_ca|config)|basedir|plugin_dir|lc_messages_dir|ssl_capath)$`)

// listNeeds returns what the next start needs. If the options are unknown, only the data counts.
func (n *nextStart) listNeeds(process *needs.Process, files []string) needs.List {
	l := needs.List{Process: process, Wrappers: wrappers, Files: files}
	dir, inUse := process.Next.Path(n.text("datadir")), filepath.Clean(n.variables["datadir"].value)
	data := needs.Data{Place: n.at("datadir"), Dir: filepath.Clean(cmp.Or(dir, inUse)), Marker: "mysql", InUse: inUse,
		CopiesBack: n.own.isGalera() && n.own.number("wsrep_cluster_size") > 1}
	l.Data = append(l.Data, data)
	l.Need(data.Place, data.Dir, needs.Directory)
	path := func(name string) string { return needs.Launch{Dir: data.Dir}.Path(n.text(name)) }

	for _, name := range []string{"innodb_data_home_dir", "innodb_log_group_home_dir", "innodb_undo_directory"} {
		if other := path(name); other != "" && filepath.Clean(other) != data.Dir && (name != "innodb_undo_directory" || n.variables["innodb_undo_tablespaces"].value != "0") {
			l.Data = append(l.Data, needs.Data{Place: n.at(name), Dir: other, Part: true})
			l.Paths = append(l.Paths, needs.Path{Place: n.at(name), Path: other, Access: needs.Directory, Fatal: name == "innodb_log_group_home_dir"})
		}
	}
	n.addDataFiles(&l, data.Dir)
	if temporary, _, _ := strings.Cut(n.text("tmpdir"), ":"); temporary != "" {
		l.Need(n.at("tmpdir"), temporary, needs.Directory)
	}
	if socket := path("socket"); !strings.HasPrefix(n.text("socket"), "@") {
		l.Need(n.at("socket"), socket, needs.Create)
	}
	l.Need(n.at("pid_file"), path("pid_file"), needs.Create)
	l.Need(n.at("init_file"), path("init_file"), needs.Read)
	l.Scripts = []string{path("init_file")}
	if log := path("log_error"); !slices.Contains([]string{"stderr", "OFF"}, n.text("log_error")) {
		l.Paths = append(l.Paths, needs.Path{Place: n.at("log_error"), Path: log, Access: needs.Write, Fatal: !n.own.isMaria()})
	}
	if private := n.text("secure_file_priv"); filepath.IsAbs(private) && l.View.Missing(private) {
		l.Need(n.at("secure_file_priv"), private, needs.Read)
	}
	n.addTLS(&l, path)
	n.addLogs(&l, data.Dir)
	if n.options.err == nil {
		for _, library := range n.options.libraries {
			for _, name := range library.libraryNames() {
				if plugins := n.text("plugin_dir"); filepath.IsAbs(plugins) {
					at := library.at("plugin_load_add")
					l.Paths = append(l.Paths, needs.Path{Place: at, Path: filepath.Join(plugins, name), What: "a plugin in " + at.String()})
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.options.values)) {
		named := strings.TrimPrefix(n.text(name), "FILE:")
		listed := slices.ContainsFunc(l.Paths, func(p needs.Path) bool { return p.Setting == name })
		if filepath.IsAbs(named) && !listed && readAtStart.MatchString(name) {
			l.Paths = append(l.Paths, needs.Path{Place: n.at(name), Path: named, Fatal: strings.HasPrefix(name, "file_key_management_") && n.needsKeys()})
		}
	}
	port, _ := strconv.Atoi(n.text("port"))
	if port != 0 && n.text("skip_networking") != "ON" && !n.isSet("skip_networking") {
		for host := range strings.SplitSeq(n.text("bind_address"), ",") {
			l.Addresses = append(l.Addresses, needs.Address{Place: n.at("bind_address"), PortPlace: n.at("port"), Host: strings.TrimSpace(host), Port: port,
				Fatal: true, Optional: n.own.isMaria()})
		}
	}
	pool, _ := parseNumber(n.text("innodb_buffer_pool_size"))
	l.Memory = needs.Memory{Place: n.at("innodb_buffer_pool_size"), Bytes: int64(min(pool, 1<<62))}
	return l
}

// text returns the next value of a variable or an option, or "" if that is in doubt.
func (n *nextStart) text(name string) string {
	o, set := n.options.values[name]
	switch v := n.variables[name]; {
	case n.persisted[name] != "":
		return n.persisted[name]
	case n.options.err != nil, set && o.isQuoted():
		return ""
	case set:
		return o.value
	case v.origin != fromStart || v.fromFile:
		return ""
	default:
		return v.value
	}
}

func (n *nextStart) isSet(name string) bool {
	o, set := n.options.values[name]
	on, _ := o.flagValue()
	return set && on
}

func (n *nextStart) at(name string) needs.Place { return n.options.values[name].at(name) }

// addTLS adds the files that an option names. MySQL starts without TLS if it cannot read them.
func (n *nextStart) addTLS(l *needs.List, path func(string) string) {
	if off, set := n.options.values["ssl"]; set && off.value != "" && !n.isSet("ssl") {
		return
	}
	for _, name := range []string{"ssl_ca", "ssl_cert", "ssl_key", "ssl_crl"} {
		if _, set := n.options.values[name]; set {
			l.Paths = append(l.Paths, needs.Path{Place: n.at(name), Path: path(name), Fatal: n.own.isMaria() && (name == "ssl_cert" || name == "ssl_key" || n.own.atLeast(10, 11))})
		}
	}
	if _, set := n.options.values["ssl_key"]; set {
		l.Keys = append(l.Keys, needs.KeyPair{Place: n.at("ssl_key"), Key: path("ssl_key"), Certificate: path("ssl_cert"), Fatal: n.own.isMaria(),
			Plain: n.options.values["ssl_passphrase"].value == ""})
	}
}

// addLogs adds the directories of the binary and the relay log.
func (n *nextStart) addLogs(l *needs.List, dir string) {
	inData := needs.Launch{Dir: dir}.Path
	for _, name := range []string{"log_bin", "relay_log"} {
		if o := n.options.values[name]; strings.Contains(o.value, "/") && n.text(name) != "" && (name == "log_bin" && !n.startsOff(name) || name == "relay_log" && n.own.link() != nil || name == "relay_log" && n.handsOver) {
			l.Paths = append(l.Paths, needs.Path{Place: n.at(name), Path: inData(o.value), Access: needs.Create, Fatal: name == "log_bin"})
		}
	}
	if o := n.options.values["log_bin_index"]; strings.Contains(o.value, "/") && n.text("log_bin_index") != "" && n.startsOn("log_bin") {
		l.Need(n.at("log_bin_index"), inData(o.value), needs.Create)
	}
}
