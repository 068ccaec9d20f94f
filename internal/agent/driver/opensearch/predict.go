package opensearch

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// Predict implements driver.Predictor. It lists what the server's file needs, and compares only the settings in agreements.
func (o *opensearch) Predict(ctx context.Context, restart driver.Restart) (p driver.Prediction, _ error) {
	process, err := o.config.Process(ctx, restart.Facts.PID)
	if err != nil {
		return p, err
	}
	s, err := readNodeSettings(ctx, process, restart.Facts.StoreVersion)
	if s == nil {
		return p, err
	}
	l := needs.List{Process: process, Memory: driver.JavaHeap(process.Next), Wrappers: []needs.Wrapper{{Mark: "bin/systemd-entrypoint"}, {Mark: "bin/" + s.product.id}},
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
	o.noteProgram(ctx, &p, &l, s)
	return p, nil
}

// nodeLock matches the lock in a data directory, which Elasticsearch 8 has moved up.
var nodeLock = regexp.MustCompile(`^(.*?)(?:/nodes/\d+)?/node\.lock$`)

func (s *nodeSettings) addNeeds(l *needs.List) {
	dirs, used := s.paths("path.data", s.home, "data"), ""
	files, _ := machine.OpenFiles(l.PID, 1000)
	for _, file := range files {
		if found := nodeLock.FindStringSubmatch(file.Path); found != nil && len(dirs) == 1 && l.Edited(s.file()) {
			used = found[1]
		}
	}
	for _, dir := range dirs {
		l.Data = append(l.Data, needs.Data{Place: s.at("path.data"), Dir: dir, Marker: dataMarker(s.version), InUse: used, Part: len(dirs) > 1})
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
	s.addKeys(l)
}

func (s *nodeSettings) addKeys(l *needs.List) {
	p := s.product
	// The launcher makes a keystore that is missing. The server then lacks the passwords of its keys.
	if keystore := filepath.Join(s.dir, p.id+".keystore"); !l.View.Missing(keystore) {
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "keystore"}, Path: keystore, Fatal: p.needsFiles, What: "its keystore"})
	}
	for _, layer := range []string{"transport", "http"} {
		if !s.secures(layer) {
			continue
		}
		prefix := p.tlsPrefix(layer)
		for _, name := range append([]string{p.certificate, p.key}, p.otherFiles...) {
			for _, path := range s.paths(prefix+name, s.dir, "") {
				l.Paths = append(l.Paths, needs.Path{Place: s.at(prefix + name), Path: path, Fatal: name == p.key || p.needsFiles})
			}
		}
		file := func(name string) string { return append(s.paths(prefix+name, s.dir, ""), "")[0] }
		l.Keys = append(l.Keys, needs.KeyPair{Place: s.at(prefix + p.key), Key: file(p.key), Certificate: file(p.certificate)})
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

// Certificates includes the port for the other nodes, if that has TLS. The nodes then verify each other.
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
