package provision

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/transport"
)

// Directories beside replicore.yaml.
const (
	authorityDir = "ca"
	sharedDir    = "shared"
)

// sharedKeys are the keys of the shared settings that decide about a machine's own.
type sharedKeys struct {
	API     struct{ Hosts []string }
	Metrics struct{ Listen string }
	Store   struct{ URL, Database string }
}

// configuration returns the files that replicore needs in a place, with replicore.yaml last. An existing replicore.yaml keeps all
// that its users may have changed.
func (a *Application) configuration(place setup.Place) (files []file, err error) {
	shared, err := parseSettings([]byte(a.machines.Settings))
	if err != nil {
		return nil, err
	}
	var keys sharedKeys
	if err := shared.document.Decode(&keys); err != nil {
		return nil, fmt.Errorf("%s: settings: %w", a.File, err)
	}
	own, result := shared, file{path: place.File(), mode: 0o640, what: "the configuration"}
	if a.before != nil {
		if result.content, err = readFile(a.Place.File()); err != nil {
			return nil, err
		}
		if own, err = parseSettings(result.content); err != nil {
			return nil, err
		}
	}
	sameDatabase := a.before != nil && cmp.Or(keys.Store.Database, config.DefaultDatabase) == a.before.Store.Database
	sameStore := sameDatabase && keys.Store.URL == a.before.Store.URL
	switch dir := filepath.Join(place.Config, sharedDir); {
	case a.before == nil:
		files = relocate(&own.document, a.machines.Files, dir)
	case sameStore && a.upToDate():
		return []file{result}, nil
	case sameStore:
	case a.machines.StoreID == "" && (a.mongod == nil || !sameDatabase): // with an ID, checkStore makes sure that the URL names the right store
		return nil, fmt.Errorf("%s and %s differ in store.url or store.database\n  Correct the latter, or prepare the file again with --from %s",
			a.File, a.Place.File(), escape.Shell(a.Place.File()))
	default:
		*own.node("store") = *shared.node("store")
		files = relocate(own.node("store"), a.machines.Files, dir)
	}
	if a.before == nil || a.machines.Restores && !setup.Exists(a.before.TLS.KeyFile) { // a backup of the configuration lacks the certificate
		identity, err := a.setIdentity(own, &keys, place)
		if err != nil {
			return nil, err
		}
		files = append(files, identity...)
	}
	own.setList("etcd.endpoints", urlsOf(a.machines.Hosts, a.machines.EtcdPort))
	sections := []string{"etcd"}
	if a.mongod != nil {
		sections = append(sections, "store")
	}
	for _, section := range sections {
		own.set(section+".tls.cert_file", a.member.path(memberPair))
		own.set(section+".tls.key_file", a.member.path(memberPair))
		own.set(section+".tls.ca_file", a.member.path(memberRoots))
	}
	result.content, err = encode(&own.document)
	return append(files, result), err
}

func (a *Application) upToDate() bool {
	return slices.Equal(a.before.Etcd.Endpoints, urlsOf(a.machines.Hosts, a.machines.EtcdPort))
}

// setIdentity sets the name, the addresses and the certificates of a new machine, and returns the files of these certificates.
func (a *Application) setIdentity(s *settings, keys *sharedKeys, place setup.Place) ([]file, error) {
	name := a.machines.name(a.Host)
	s.set("name", name)
	s.set("api.listen", setup.ListenAddress(a.Host, a.machines.Port))
	s.set("api.advertise", urlOf(a.Host, a.machines.Port))
	if host, port, _ := net.SplitHostPort(keys.Metrics.Listen); host != "" && !net.ParseIP(host).IsUnspecified() && !config.Loopback(keys.Metrics.Listen) {
		s.set("metrics.listen", net.JoinHostPort(a.Host, port)) // it was an address of another machine
	}
	peer := transport.Peer{Installation: a.authority.Installation(), Controller: name}
	certificate, key, err := a.authority.IssuePair(ca.Subject{Path: peer.URI().Path, Hosts: append([]string{a.Host}, keys.API.Hosts...)}, ca.Life, time.Now())
	if err != nil {
		return nil, err
	}
	pair, roots, dir := filepath.Join(place.Data, "tls", name), filepath.Join(place.Data, "tls", "ca.crt"), filepath.Join(place.Config, authorityDir)
	s.set("tls.cert_file", pair+".crt")
	s.set("tls.key_file", pair+".key")
	s.set("tls.ca_file", roots)
	s.set("ca.cert_file", filepath.Join(dir, ca.IssuingCertificate))
	s.set("ca.key_file", filepath.Join(dir, ca.IssuingKey))
	files, err := issuingFiles(a.authority, dir, 0o640)
	return append(files,
		file{path: roots, content: []byte(a.machines.Roots), mode: 0o644},
		file{path: pair + ".key", content: key, mode: 0o600},
		file{pair + ".crt", certificate, 0o644, "the certificate for " + a.Host + "; it is renewed by itself"}), cmp.Or(err, peer.Check())
}

// hostsOf returns the machines that run etcd, and its port.
func hostsOf(core *config.Core) (hosts []string, etcdPort int) {
	for _, endpoint := range core.Etcd.Endpoints {
		var host string
		host, etcdPort = splitURL(endpoint)
		hosts = append(hosts, host)
	}
	return hosts, etcdPort
}
