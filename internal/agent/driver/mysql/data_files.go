package mysql

import (
	"bytes"
	"cmp"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

const copyFirst = "restore it; if it is gone, dump the data while the server still runs, or load a new copy from another member"

// maxOpenFiles is enough, because a server opens its own files before those of its tables.
const maxOpenFiles = 500

var (
	undoFile = regexp.MustCompile(`^undo\d{3}$`)
	ariaLog  = regexp.MustCompile(`^aria_log\.\d{8}$`)
	redoFile = regexp.MustCompile(`^#ib_redo\d+$`)
)

// addDataFiles adds the files of the storage engines. A server keeps them open, and so runs on without them.
func (n *nextStart) addDataFiles(l *needs.List, dir string) {
	if n.options.err != nil || n.variables["innodb_read_only"].value == "ON" {
		return
	}
	in := func(setting, name string) string {
		return needs.Launch{Dir: cmp.Or(needs.Launch{Dir: dir}.Path(n.text(setting)), dir)}.Path(name)
	}
	need := func(setting, name, what string, access needs.Access) {
		if !n.options.values[setting].isQuoted() {
			n.needContent(l, needs.Path{Place: n.at(setting), Path: in(setting, name), Access: access, Fatal: true, What: what, Advice: copyFirst})
		}
	}
	if _, changes := n.changeOf("innodb_data_file_path"); !changes {
		for _, file := range parseDataFiles(n.variables["innodb_data_file_path"].value) {
			need("innodb_data_home_dir", file.name, "InnoDB's system tablespace", needs.Update)
		}
	}
	for _, file := range n.openFiles {
		switch name := filepath.Base(file.Path); {
		case undoFile.MatchString(name) && n.own.isMaria(): // MySQL makes new ones after a clean stop
			need("innodb_undo_directory", name, "an undo tablespace", needs.Update)
		case ariaLog.MatchString(name): // Aria begins a new log if all are gone
			need("aria_log_dir_path", name, "Aria's log", needs.Write)
		}
	}
	n.addLostTable(l)
	if n.own.isGalera() && n.startsOn("wsrep_on") {
		n.addGaleraFiles(l, in("wsrep_data_home_dir", "grastate.dat"), dir)
	}
	if !n.own.isMaria() {
		n.addMySQLFiles(l, need, in)
		return
	}
	if n.own.atLeast(10, 8) { // earlier releases make a new redo log
		need("innodb_log_group_home_dir", "ib_logfile0", "InnoDB's redo log", needs.Update)
	}
	need("aria_log_dir_path", "aria_log_control", "Aria's control file", needs.Write)
	l.Paths = append(l.Paths, needs.Path{Place: n.at("datadir"), Path: in("", "multi-master.info"), Access: needs.Write, Fatal: true, What: "the file multi-master.info"})
	if n.process.View.Missing(in("", "mysql/db.MYI")) && n.variables["skip_grant_tables"].value != "ON" { // earlier releases kept these tables in MyISAM
		for _, name := range []string{"db.frm", "db.MAI", "db.MAD", "global_priv.frm", "global_priv.MAI", "global_priv.MAD"} {
			l.Paths = append(l.Paths, needs.Path{Place: n.at("datadir"), Path: in("", "mysql/"+name), Fatal: true, OfData: true, What: "the file mysql/" + name, Advice: copyFirst})
		}
	}
}

// addLostTable adds the first table that exists only as long as the server keeps its deleted file open.
func (n *nextStart) addLostTable(l *needs.List) {
	for _, path := range machine.DeletedFiles(n.process.PID) {
		name, isTable := strings.CutSuffix(filepath.Base(path), ".ibd")
		if !isTable || name == "mysql" || strings.HasPrefix(name, "#") || !slices.Contains(machine.DeletedFiles(n.process.PID), path) { // a drop closes it at once
			continue
		}
		// To drop a table, MySQL closes its file and then deletes it. MariaDB may close it last, but removes the table's definition too.
		table, _, _ := strings.Cut(name, "#P#")
		defined := !n.own.isMaria() || !n.process.View.Missing(filepath.Join(filepath.Dir(path), table+".frm"))
		if n.process.View.Missing(path) {
			l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "tables"}, Path: path, OfData: true, What: "the file of a table that it has open",
				Fatal: defined, Effect: "the table would be lost", Advice: "dump that table while the server still runs, drop it, and load it again"})
			return
		}
	}
}

func (n *nextStart) addMySQLFiles(l *needs.List, need func(setting, name, what string, _ needs.Access), in func(setting, name string) string) {
	need("", "mysql.ibd", "the data dictionary, mysql.ibd,", needs.Update)
	l.Paths = append(l.Paths, needs.Path{Place: n.at("datadir"), Path: in("", "auto.cnf"), Access: needs.Write, Fatal: true, What: "the file auto.cnf"})
	if n.own.link() != nil || len(n.replicas) > 0 || n.variables["gtid_mode"].value == "ON" {
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "server_uuid"}, Path: in("", "auto.cnf"), What: "the file auto.cnf",
			Effect: "the server would get another server_uuid", Advice: "write [auto] and server-uuid=, with the present value of server_uuid, into that file"})
	}
	if n.own.atLeast(8, 0, 30) {
		need("innodb_log_group_home_dir", "#innodb_redo", "the directory of InnoDB's redo log", needs.Directory)
		if names, err := n.process.View.Names(in("innodb_log_group_home_dir", "#innodb_redo"), maxFolderNames); err == nil && !slices.ContainsFunc(names, redoFile.MatchString) {
			l.Faults = append(l.Faults, needs.Fault{Place: n.at("innodb_log_group_home_dir"), Proven: true, Cause: "InnoDB's redo log has been deleted", Advice: copyFirst})
		}
	}
}

func (n *nextStart) addGaleraFiles(l *needs.List, state, dir string) {
	at := n.at("wsrep_data_home_dir")
	l.Paths = append(l.Paths, needs.Path{Place: at, Path: state, Access: needs.Write, Fatal: true, What: "Galera's grastate.dat"})
	if n.own.componentSize() > 1 {
		l.Paths = append(l.Paths, needs.Path{Place: at, Path: state, What: "Galera's grastate.dat",
			Effect: "the node would copy all data from another node", Advice: "allow time for that state transfer"})
	}
	if provider := n.text("wsrep_provider"); filepath.IsAbs(provider) {
		l.Need(n.at("wsrep_provider"), provider, needs.Read)
	}
	at = n.at(providerSetting)
	options := providerOptions(n.options.values[providerSetting].value)
	if options["gcache.dir"] == "" && options["gcache.name"] == "" && options["base_dir"] == "" {
		l.Paths = append(l.Paths, needs.Path{Place: at, Path: filepath.Join(filepath.Dir(state), "galera.cache"), Access: needs.Write, Fatal: true, What: "Galera's cache"})
	}
	if groupTLS(options, nil) == "yes" && !n.options.values[providerSetting].isQuoted() {
		path := func(name string) string { return needs.Launch{Dir: dir}.Path(options[name]) }
		for _, name := range []string{"socket.ssl_key", "socket.ssl_cert", "socket.ssl_ca"} {
			l.Paths = append(l.Paths, needs.Path{Place: at, Path: path(name), Fatal: name != "socket.ssl_ca", What: "the file of " + name + " in " + at.String()})
		}
		l.Keys = append(l.Keys, needs.KeyPair{Place: at, Key: path("socket.ssl_key"), Certificate: path("socket.ssl_cert")})
	}
}

// needContent adds a path, and a fault if somebody has emptied that file. The server goes on writing at its old offset, which leaves zeros
// in place of the file's header.
func (n *nextStart) needContent(l *needs.List, p needs.Path) {
	p.OfData = true
	l.Paths = append(l.Paths, p)
	emptied, _ := machine.Read(n.process.View, p.Path, func(file *os.File, _ fs.FileInfo) (bool, error) {
		header, err := io.ReadAll(io.LimitReader(file, 64))
		return err == nil && len(bytes.Trim(header, "\x00")) == 0, nil
	})
	if emptied { // Aria survives that in some states
		l.Faults = append(l.Faults, needs.Fault{Place: p.Place, Fatal: p.Fatal && !ariaLog.MatchString(filepath.Base(p.Path)), Proven: true, OfData: true,
			Cause: p.What + " has been emptied", Advice: p.Advice, Detail: "The path is " + p.Path + "."})
	}
}
