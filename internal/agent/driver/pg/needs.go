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
	"time"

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
	s.addLibraries("shared_preload_libraries", "")
	s.addLibraries("session_preload_libraries", "")
	if cmp.Or(s.value("archive_mode"), "off") != "off" {
		s.addLibraries("archive_library", "the server would not archive its WAL")
	}
	if l, rejected := p.rejected["max_stack_depth"]; rejected && !process.DefinitionChanged() { // otherwise the next start may have a larger stack
		s.Faults = append(s.Faults, needs.Fault{Place: s.at("max_stack_depth"), Fatal: true, Cause: p.place(l) + " has a max_stack_depth that exceeds the server's stack",
			Advice: "lower it, or raise LimitSTACK"})
	}
	s.addLocales()
	s.addRules()
	s.addLog()
	port, _ := strconv.Atoi(s.value("port"))
	if group := s.value("unix_socket_group"); s.value("unix_socket_directories") != "" {
		s.NeedGroup(s.at("unix_socket_group"), group)
	}
	for _, dir := range splitList(s.value("unix_socket_directories")) {
		if filepath.IsAbs(dir) {
			s.Paths = append(s.Paths, needs.Path{Place: s.at("unix_socket_directories"), Path: filepath.Join(dir, SocketPrefix+strconv.Itoa(port)),
				Access: needs.Create, Fatal: true, What: "its socket in " + s.at("unix_socket_directories").String()})
		}
	}
	for _, host := range splitList(s.value("listen_addresses")) {
		s.Addresses = append(s.Addresses, needs.Address{Place: s.at("listen_addresses"), PortPlace: s.at("port"), Host: host, Port: port, Fatal: true, OneOfAll: true})
	}
	s.Memory = needs.Memory{Place: s.at("shared_buffers"), Bytes: s.sharedMemory(), Fatal: true, HugePages: s.value("huge_pages") == "on" && s.value("huge_page_size") <= "0"}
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

// addLog adds the file that the logging collector would open now, unless its name has the time of day.
func (s *start) addLog() {
	if s.value("logging_collector") != "on" {
		return
	}
	dir, now := s.path("log_directory"), time.Now()
	s.Need(s.at("log_directory"), dir, needs.MakeDirectory)
	name := s.value("log_filename")
	if zone, err := time.LoadLocation(s.server.Running("log_timezone")); err == nil {
		now = now.In(zone)
		name = strings.NewReplacer("%Y", now.Format("2006"), "%m", now.Format("01"), "%d", now.Format("02"), "%a", now.Format("Mon")).Replace(name)
	}
	if dir != "" && name != "" && !strings.Contains(name, "%") && !s.View.Missing(dir) && strings.Contains(s.value("log_destination"), "stderr") {
		s.Need(s.at("log_filename"), filepath.Join(dir, name), needs.Write)
	}
}

// sharedMemory returns a lower bound of the memory that the server allocates at its start. From version 15, a server tells how much it has.
func (s *start) sharedMemory() int64 {
	const perBuffer, perLock = 140, 300 // bytes, a little less than the server takes
	size := func(value func(string) string) int64 {
		v := values{}
		for _, name := range []string{"shared_buffers", "wal_buffers", "max_locks_per_transaction", "max_connections", "max_prepared_transactions"} {
			v[name] = value(name)
		}
		return v.number("shared_buffers")*(s.number("block_size")+perBuffer) + v.number("wal_buffers")*s.number("wal_block_size") +
			v.number("max_locks_per_transaction")*(v.number("max_connections")+v.number("max_prepared_transactions"))*perLock
	}
	rest := max((s.number("shared_memory_size")-1)<<20-size(s.server.Running), 0)
	for name, one := range s.server.settings {
		value, changes := s.Prediction.Next(name)
		raised := one.Type == "integer" && s.byFiles.number(name) > s.number(name)
		if changes && one.Context == "postmaster" && !raised && value != "on" || s.server.noLines != "" {
			rest = 0
		}
	}
	return size(s.value) + rest
}

// number returns the running value of a setting.
func (s *start) number(name string) int64 { return values{name: s.server.Running(name)}.number(name) }

func (s *start) addTLS() {
	if s.value("ssl") != "on" {
		return
	}
	for _, name := range []string{"ssl_cert_file", "ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file"} {
		s.Need(s.at(name), s.path(name), needs.Read)
	}
	s.NeedPEM(s.at("ssl_ca_file"), s.path("ssl_ca_file"))
	s.NeedPEM(s.at("ssl_dh_params_file"), s.path("ssl_dh_params_file"))
	at, key := s.at("ssl_key_file"), s.path("ssl_key_file")
	s.Paths = append(s.Paths, needs.Path{Place: at, Path: key, Fatal: true, Mode: needs.Mode{Own: true, Forbidden: 0o077, ForbiddenIfRoot: 0o037}})
	s.Keys = append(s.Keys, needs.KeyPair{Place: at, Key: key, Certificate: s.path("ssl_cert_file"), Fatal: true, Plain: s.value("ssl_passphrase_command") == ""})
}

// addLibraries looks for each preloaded library as the server does: first by its name, and then with the suffix.
// Without an effect, nobody could log in without the library.
func (s *start) addLibraries(setting, effect string) {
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
		s.Paths = append(s.Paths, needs.Path{Place: s.at(setting), Path: chosen, Fatal: effect == "", Effect: effect, What: "a library in " + s.at(setting).String(), Advice: advice})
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

// addLocales finds a locale that has never been installed, or has been removed. The running server does not notice a change of the
// locales, because it keeps the old archive open.
func (s *start) addLocales() {
	const dir, archive, indexSize = "/usr/lib/locale", "/usr/lib/locale/locale-archive", 1 << 20
	settings := []string{"lc_messages", "lc_monetary", "lc_numeric", "lc_time"}
	if s.View.Missing(dir) || cmp.Or(s.Now.Env["LOCPATH"], s.List.Next.Env["LOCPATH"]) != "" {
		return
	}
	if !s.Edited(dir) && !s.Edited(archive) {
		for _, name := range settings {
			if _, rejected := s.rejected[name]; rejected {
				s.Faults = append(s.Faults, needs.Fault{Place: s.at(name), Fatal: true, Cause: "the machine lacks the locale in " + s.at(name).String(),
					Advice: "install that locale, or correct the setting"})
			}
		}
		return
	}
	index, err := machine.Read(s.View, archive, func(file *os.File, _ fs.FileInfo) ([]byte, error) { return io.ReadAll(io.LimitReader(file, indexSize)) })
	for _, name := range settings {
		locale := localeName.FindString(cmp.Or(s.value(name), s.rejected[name].Value))
		if locale != "" && (err == nil || machine.IsAbsent(err)) && !bytes.Contains(index, []byte(locale)) && len(s.View.Glob(dir+"/"+locale[:2]+"*")) == 0 {
			s.Faults = append(s.Faults, needs.Fault{Place: s.at(name), Fatal: true, Proven: true, Cause: "the machine no longer has the locale in " + s.at(name).String(),
				Advice: "install that locale again", Detail: "The locale is " + locale + "."})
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
