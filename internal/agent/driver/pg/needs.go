package pg

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// start lists what the next start of a server needs.
type start struct {
	needs.List
	*Prediction
	data string
}

// ListNeeds returns what the next start needs. The argument standby is the server's role now. The list lacks Data unless the prediction
// comes from the server's own answers.
func (p *Prediction) ListNeeds(process *needs.Process, standby bool) needs.List {
	if p.server == nil {
		return needs.List{Process: process}
	}
	s := &start{List: needs.List{Process: process, Files: p.server.paths, Managed: p.manager.Name != "", OpenFiles: 64}, Prediction: p}
	s.data = cmp.Or(s.value("data_directory"), p.server.Running("data_directory"))
	s.addDebian()
	s.addData(standby)
	s.addTLS()
	s.addLibraries()
	s.addLocales()
	if s.value("logging_collector") == "on" {
		s.Need(s.at("log_directory"), s.path("log_directory"), needs.MakeDirectory)
	}
	port, _ := strconv.Atoi(s.value("port"))
	for _, dir := range splitList(s.value("unix_socket_directories")) {
		if filepath.IsAbs(dir) {
			s.Paths = append(s.Paths, needs.Path{Place: s.at("unix_socket_directories"), Path: filepath.Join(dir, SocketPrefix+strconv.Itoa(port)),
				Access: needs.Create, Fatal: true, What: "its socket in " + s.at("unix_socket_directories").String()})
		}
	}
	for _, host := range splitList(s.value("listen_addresses")) {
		s.Addresses = append(s.Addresses, needs.Address{Place: s.at("listen_addresses"), PortPlace: s.at("port"), Host: host, Port: port, Fatal: true, OneOfAll: true})
	}
	blocks, _ := strconv.ParseInt(s.value("shared_buffers"), 10, 64)
	blockSize, _ := strconv.ParseInt(p.server.Running("block_size"), 10, 64)
	s.Memory = needs.Memory{Place: s.at("shared_buffers"), Bytes: blocks * blockSize, Fatal: true, HugePages: s.value("huge_pages") == "on" && s.value("huge_page_size") <= "0"}
	return s.List
}

// value returns the next value of a setting, or "" if it is unknown. Without the server's view of its files, the running value counts as
// long as nobody has edited those files.
func (s *start) value(name string) string {
	if value, known := s.byFiles[name]; known {
		return value
	}
	if s.server.noLines == "" || slices.ContainsFunc(s.server.paths, func(path string) bool { return s.View.Changed(path).After(s.Started) }) {
		return ""
	}
	return s.server.Running(name)
}

func (s *start) at(name string) needs.Place {
	if l, inFile := s.lines[name]; inFile || s.server.settings[name] == nil {
		return needs.Place{Setting: name, File: l.File, Line: l.Number}
	}
	return needs.Place{Setting: name, File: s.server.settings[name].File, Line: s.server.settings[name].Line}
}

// path returns the path in a setting, which may be relative to the data directory.
func (s *start) path(name string) string { return needs.Launch{Dir: s.data}.Path(s.value(name)) }

// listItem matches an item of a list. Inside quotes, a comma is part of the item.
var listItem = regexp.MustCompile(`"((?:[^"]|"")*)"|[^,"\s][^,]*`)

func splitList(text string) (items []string) {
	for _, found := range listItem.FindAllStringSubmatch(text, -1) {
		item := strings.TrimSpace(found[0])
		if item[0] == '"' {
			item = strings.ReplaceAll(found[1], `""`, `"`)
		}
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

func (s *start) addData(standby bool) {
	at, inUse := s.at("data_directory"), s.server.Running("data_directory")
	s.Data = append(s.Data, needs.Data{Place: at, Dir: s.data, Marker: "global/pg_control", InUse: inUse, CopiesBack: s.Managed})
	if s.Managed { // the manager mends the mode, and writes the files that decide the role
		s.Need(at, s.data, needs.Directory)
	} else {
		s.Paths = append(s.Paths, needs.Path{Place: at, Path: s.data, Access: needs.Directory, Fatal: true, Mode: needs.Mode{Own: true, Forbidden: 0o027}})
	}
	inData := func(name string, access needs.Access, effect string) {
		s.Paths = append(s.Paths, needs.Path{Place: needs.Place{Setting: name}, Path: filepath.Join(s.data, name), Access: access, Fatal: effect == "",
			What: name + " in its data directory", Effect: effect})
	}
	inData("PG_VERSION", needs.Read, "")
	inData("global/pg_control", needs.Update, "")
	inData("postmaster.opts", needs.Write, "")
	inData("pg_wal", needs.Directory, "")
	for _, name := range []string{"pg_notify", "pg_replslot", "pg_twophase"} {
		inData(name, needs.Read, "")
	}
	s.Data = append(s.Data, needs.Data{Place: needs.Place{Setting: "pg_wal"}, Dir: filepath.Join(s.data, "pg_wal"), Part: true, Linked: true})
	for _, link := range s.View.Glob(filepath.Join(s.data, "pg_tblspc/*")) {
		s.Data = append(s.Data, needs.Data{Place: needs.Place{Setting: "pg_tblspc"}, Dir: link, Part: true, Linked: true})
	}
	if s.Managed {
		return
	}
	inData("recovery.conf", needs.Absent, "")
	if !standby {
		inData("standby.signal", needs.Absent, "this primary would start as a standby")
		inData("recovery.signal", needs.Absent, "this primary would start a recovery from an archive")
	} else if s.View.Missing(filepath.Join(s.data, "recovery.signal")) {
		inData("standby.signal", needs.Read, "this standby would start as a primary")
	}
	if version, _ := strconv.Atoi(s.server.Running("server_version_num")); version >= 150000 { // an earlier version has the file during a backup
		inData("backup_label", needs.Absent, "the server would try to restore a backup, and might not start")
	}
}

func (s *start) addTLS() {
	if s.value("ssl") != "on" {
		return
	}
	for _, name := range []string{"ssl_cert_file", "ssl_ca_file", "ssl_crl_file"} {
		s.Need(s.at(name), s.path(name), needs.Read)
	}
	at, key := s.at("ssl_key_file"), s.path("ssl_key_file")
	s.Paths = append(s.Paths, needs.Path{Place: at, Path: key, Fatal: true, Mode: needs.Mode{Own: true, Forbidden: 0o077, ForbiddenIfRoot: 0o037}})
	s.Keys = append(s.Keys, needs.KeyPair{Place: at, Key: key, Certificate: s.path("ssl_cert_file"), Fatal: true, Plain: s.value("ssl_passphrase_command") == ""})
}

// addLibraries looks for each preloaded library as the server does: first by its name, and then with the suffix.
func (s *start) addLibraries() {
	const setting = "shared_preload_libraries"
	names, own := splitList(s.value(setting)), s.libraryDir()
	if len(names) > 0 && own == "" {
		s.AddNotChecked("the agent does not find the directory with the server's libraries")
		return
	}
	for _, name := range names {
		bases := []string{name}
		if !strings.Contains(name, "/") {
			bases = nil
			for dir := range strings.SplitSeq(cmp.Or(s.value("dynamic_library_path"), "$libdir"), ":") {
				bases = append(bases, filepath.Join(dir, name))
			}
		}
		var chosen string
		for _, base := range bases {
			base = needs.Launch{Dir: s.data}.Path(strings.Replace(base, "$libdir", own, 1))
			withSuffix := strings.TrimSuffix(base, ".so") + ".so"
			chosen = cmp.Or(chosen, withSuffix)
			if info, err := s.View.Stat(base); err == nil && !info.IsDir() {
				chosen = base
				break
			} else if !s.View.Missing(withSuffix) {
				chosen = withSuffix
				break
			}
		}
		advice := "install it, or correct the setting"
		if strings.Contains(name, ",") {
			advice = "repeat ALTER SYSTEM with each library in quotes of its own, because it has stored the whole list as one name"
		}
		s.Paths = append(s.Paths, needs.Path{Place: s.at(setting), Path: chosen, Fatal: true, What: "a library in " + s.at(setting).String(), Advice: advice})
	}
}

// libraryDir returns the value of $libdir, or "". Only a superuser could ask the server for it.
func (s *start) libraryDir() string {
	program, _ := machine.Program(s.PID)
	for _, dir := range []string{"../lib", "../lib/postgresql", "../lib64", "../lib64/pgsql", "../lib64/postgresql"} {
		dir = filepath.Join(filepath.Dir(program), dir)
		if _, err := s.View.Stat(filepath.Join(dir, "plpgsql.so")); err == nil {
			return dir
		}
	}
	return ""
}

// localeName matches the language and the country, without which a name could be an alias.
var localeName = regexp.MustCompile(`^[a-z]{2,3}_[A-Z]{2}\b`)

// addLocales finds a locale that has been removed. The running server does not notice that, because it keeps the old archive open.
func (s *start) addLocales() {
	const dir, archive, indexSize = "/usr/lib/locale", "/usr/lib/locale/locale-archive", 1 << 20
	if !s.Edited(dir) && !s.Edited(archive) || s.View.Missing(dir) || s.Now.Env["LOCPATH"] != "" {
		return
	}
	index, err := machine.Read(s.View, archive, func(file *os.File, _ fs.FileInfo) ([]byte, error) { return io.ReadAll(io.LimitReader(file, indexSize)) })
	for _, name := range []string{"lc_messages", "lc_monetary", "lc_numeric", "lc_time"} {
		locale := localeName.FindString(s.value(name))
		if locale != "" && (err == nil || machine.IsAbsent(err)) && !bytes.Contains(index, []byte(locale)) && len(s.View.Glob(dir+"/"+locale[:2]+"*")) == 0 {
			s.Faults = append(s.Faults, needs.Fault{Place: s.at(name), Fatal: true, Proven: true, Cause: "the machine no longer has the locale in " + s.at(name).String(),
				Advice: "install that locale again", Detail: "The locale is " + s.value(name) + "."})
			return
		}
	}
}

var (
	debianCluster = regexp.MustCompile(`^/etc/postgresql/([\d.]+)/([^/]+)/postgresql\.conf$`)
	startMode     = regexp.MustCompile(`(?m)^\s*(manual|disabled)\s*(#.*)?$`)
)

// addDebian adds what Debian's pg_ctlcluster needs and repairs.
func (s *start) addDebian() {
	s.Wrappers = []needs.Wrapper{{Mark: "check-db-dir"}} // of the packages for Red Hat; it only checks
	cluster := debianCluster.FindStringSubmatch(s.server.Running("config_file"))
	if cluster == nil || s.Managed {
		return
	}
	dir, name := filepath.Dir(cluster[0]), cluster[1]+"-"+cluster[2]
	log, err := s.View.Readlink(dir + "/log")
	if err != nil {
		log = fmt.Sprintf("/var/log/postgresql/postgresql-%s.log", name)
	}
	program, _ := machine.Program(s.PID)
	s.Wrappers = append(s.Wrappers, needs.Wrapper{Mark: "pg_ctlcluster", Makes: []string{"/var/log/postgresql", "/run/postgresql"}, SameProgram: true,
		Paths: []needs.Path{
			{Place: needs.Place{Setting: "log"}, Path: log, Access: needs.Write, Fatal: true, What: "the log file of pg_ctlcluster"},
			{Place: needs.Place{Setting: "pg_ctl"}, Path: filepath.Join(filepath.Dir(program), "pg_ctl"), Fatal: true, What: "pg_ctl"}}})
	at := needs.Place{Setting: "start.conf", File: dir + "/start.conf"}
	s.List.Files = append([]string{at.File}, s.List.Files...)
	text, _, _ := s.View.ReadFile(at.File) // without the file, the cluster starts at boot
	switch mode := startMode.FindStringSubmatch(string(text)); {
	case mode == nil || s.Definition == nil || !strings.HasPrefix(s.Definition.Name, "postgresql@"):
	case mode[1] == "disabled":
		s.Faults = append(s.Faults, needs.Fault{Place: at, Fatal: true, Cause: at.File + " disables this server", Advice: "write auto into that file"})
	case len(s.View.Glob("/etc/systemd/system/*.wants/"+s.Definition.Name)) == 0:
		s.Faults = append(s.Faults, needs.Fault{Place: at, AtBoot: true, Cause: at.File + " says manual, so the server would not start at boot",
			Advice: "write auto into that file, and run systemctl daemon-reload"})
	}
}
