package opensearch

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// nodeSettings are those of opensearch.yml and of the command line.
type nodeSettings struct {
	home, dir string // OpenSearch's own directory, and that of its files
	values    map[string]flatyaml.Value
}

func (s *nodeSettings) file() string { return filepath.Join(s.dir, "opensearch.yml") }

// readNodeSettings returns nil if the command line does not name the files. After an error, the result has no values.
func readNodeSettings(p *needs.Process) (s *nodeSettings, err error) {
	s = &nodeSettings{home: p.Next.Flag("-Dopensearch.path.home"), dir: p.Next.Path(p.Next.Flag("-Dopensearch.path.conf"))}
	if s.dir == "" {
		return nil, driver.UnableError("the agent does not find the server's files on its command line")
	}
	text, _, err := p.View.ReadFile(s.file())
	if err != nil {
		return s, err
	}
	if s.values, err = flatyaml.Parse(s.file(), text); err != nil {
		return s, &invalidFile{flatyaml.LineOf(err)}
	}
	for i, arg := range p.Next.Args {
		if setting, given := strings.CutPrefix(arg, "-E"); given || i > 0 && p.Next.Args[i-1] == "-E" {
			name, value, _ := strings.Cut(setting, "=")
			s.values[name] = flatyaml.Value{Text: value}
		}
	}
	return s, nil
}

type invalidFile struct{ line int }

func (*invalidFile) Error() string { return "the file is not valid YAML" }

// Predict implements driver.Predictor. It lists what the server's file needs, and compares only the settings in agreements.
func (o *opensearch) Predict(ctx context.Context, restart driver.Restart) (p driver.Prediction, _ error) {
	process, err := o.config.Process(ctx, restart.Facts.PID)
	if err != nil {
		return p, err
	}
	s, err := readNodeSettings(process)
	if s == nil {
		return p, err
	}
	l := needs.List{Process: process, Memory: driver.JavaHeap(process.Next), Wrappers: []needs.Wrapper{{Mark: "bin/systemd-entrypoint"}, {Mark: "bin/opensearch"}},
		Files: []string{s.file(), filepath.Join(s.dir, "jvm.options"), filepath.Join(s.dir, "jvm.options.d/*.options")}}
	l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "file"}, Path: s.file(), What: "its configuration file"})
	if invalid, is := errors.AsType[*invalidFile](err); is && process.Edited(s.file()) {
		l.Faults = append(l.Faults, needs.Fault{Place: needs.Place{File: s.file()}, Advice: "correct that file",
			Cause: flatyaml.Where(s.file(), invalid.line) + " is not valid YAML, or repeats a key"})
	}
	if err == nil {
		s.addNeeds(&l)
		if process.Edited(s.file()) {
			l.Faults = append(l.Faults, s.conflicts()...)
			o.judgeEdit(ctx, &p, &l, s, restart.Facts)
		}
		o.secureTransport.Store(s.secures("transport"))
	} else {
		p.NotChecked = "the agent cannot interpret " + s.file()
	}
	p.NoteEdits(process, l.Files)
	p.Needs, p.Files = []needs.List{l}, l.Files
	noteProgram(&p, &l, s.home, restart.Facts.StoreVersion)
	return p, nil
}

func (s *nodeSettings) at(name string) needs.Place {
	return needs.Place{Setting: name, File: s.values[name].File, Line: s.values[name].Line}
}

// paths returns the paths in a setting, or the fallback. It leaves out a path with a variable.
func (s *nodeSettings) paths(name, base, fallback string) (paths []string) {
	for path := range strings.SplitSeq(cmp.Or(s.values[name].Text, fallback), ",") {
		path = strings.TrimSpace(path)
		if path != "" && !strings.Contains(path, "${") {
			paths = append(paths, needs.Launch{Dir: base}.Path(path))
		}
	}
	return paths
}

func (s *nodeSettings) addNeeds(l *needs.List) {
	dirs, used := s.paths("path.data", s.home, "data"), ""
	files, _ := machine.OpenFiles(l.PID, 1000)
	for _, file := range files {
		if dir, _, found := strings.Cut(file.Path, "/nodes/"); found && filepath.Base(file.Path) == "node.lock" && len(dirs) == 1 && l.Edited(s.file()) {
			used = dir
		}
	}
	for _, dir := range dirs {
		l.Data = append(l.Data, needs.Data{Place: s.at("path.data"), Dir: dir, Marker: "nodes", InUse: used, Part: len(dirs) > 1})
		l.Want(s.at("path.data"), dir, needs.Directory)
	}
	for _, dir := range s.paths("path.logs", s.home, "") {
		l.Want(s.at("path.logs"), dir, needs.MakeDirectory)
	}
	if port, err := strconv.Atoi(s.values["http.port"].Text); err == nil || s.values["http.port"].Text == "" {
		for host := range strings.SplitSeq(s.values["network.host"].Text, ",") {
			host = strings.TrimSpace(host)
			if host != "" && !strings.ContainsAny(host, "_$") { // such as _site_
				l.Addresses = append(l.Addresses, needs.Address{Place: s.at("network.host"), PortPlace: s.at("http.port"), Host: host, Port: port, Fatal: true})
			}
		}
	}
	if s.checksItsMachine() {
		l.OpenFiles = 65535
		if s.values["node.store.allow_mmap"].Text != "false" {
			l.Kernel = []needs.KernelSetting{{Name: "vm.max_map_count", Least: 262144}}
		}
	}
	for _, layer := range []string{"transport", "http"} {
		prefix := "plugins.security.ssl." + layer + "."
		if !s.secures(layer) {
			continue
		}
		file := func(name string) string { return append(s.paths(prefix+name, s.dir, ""), "")[0] }
		for _, name := range []string{"pemcert_filepath", "pemkey_filepath", "pemtrustedcas_filepath", "keystore_filepath", "truststore_filepath"} {
			l.Paths = append(l.Paths, needs.Path{Place: s.at(prefix + name), Path: file(name), Fatal: name == "pemkey_filepath"})
		}
		l.Keys = append(l.Keys, needs.KeyPair{Place: s.at(prefix + "pemkey_filepath"), Key: file("pemkey_filepath"), Certificate: file("pemcert_filepath")})
	}
}

// checksItsMachine reports whether the bootstrap checks are fatal, as they are for a node that other machines can join.
func (s *nodeSettings) checksItsMachine() bool {
	hosts := cmp.Or(s.values["transport.host"].Text, s.values["network.host"].Text)
	return s.values["discovery.type"].Text != "single-node" && slices.ContainsFunc(strings.Split(hosts, ","), func(host string) bool {
		host = strings.TrimSpace(host)
		return host != "" && host != "localhost" && !strings.HasPrefix(host, "_local") && !strings.HasPrefix(host, "$") && !net.ParseIP(host).IsLoopback()
	})
}

// secures reports whether the security plugin uses TLS for the layer "http" or "transport".
func (s *nodeSettings) secures(layer string) bool {
	value := func(name string) string { return s.values["plugins.security.ssl."+layer+"."+name].Text }
	enabled := cmp.Or(value("enabled"), strconv.FormatBool(layer == "transport"))
	return s.values["plugins.security.disabled"].Text != "true" && enabled == "true" && value("pemcert_filepath")+value("keystore_filepath") != ""
}

// Certificates includes the port for the other nodes, if the security plugin gives that TLS. The nodes then verify each other.
func (o *opensearch) Certificates(ctx context.Context) []driver.Presented {
	asking, cancel := driver.PeerContext(ctx)
	defer cancel()
	ports := o.config.Presented(asking, driver.ClientPort, nil)
	if id, state := o.ownID.Load(), o.cached.Load(); id != nil && state != nil && o.secureTransport.Load() {
		chain := o.config.ReadChain(ctx, state.Nodes[*id].Address, &tls.Config{MinVersion: tls.VersionTLS12}, nil)
		ports = append(ports, driver.Presented{Port: "transport port", Chain: chain, PeersVerify: len(state.Nodes) > 1})
	}
	return ports
}
