package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
)

// The default ports. Those of etcd are not its usual ones, because its package or a datastore may run another etcd on the machine.
const (
	DefaultPort     = 16016
	DefaultEtcdPort = 16019
)

const newSettings = `# Written by replicore apply. Make each change on all three machines, and restart replicore on one after the other.
name: core
runs:
  finished_ttl: 90d # after a change, run replicore store init --set-finished-ttl
`

// Preparation writes the file for the machines. It changes nothing outside Dir.
type Preparation struct {
	Hosts          []string
	Port, EtcdPort int    // 0 for those of From, or the defaults
	From           string // the configuration of an existing control plane on this machine, if there is one
	Store          config.Store
	Installation   string
	Dir            string
	Out            io.Writer

	machines  machines
	from      config.Core
	authority *ca.Authority // this and the next are nil unless From has them
	ofEtcd    *ca.Authority
}

// Run checks the request, creates the authorities that do not exist yet, and writes the file.
func (p *Preparation) Run(ctx context.Context) error {
	m := &p.machines
	*m = machines{Port: p.Port, EtcdPort: p.EtcdPort, Settings: newSettings, Files: map[string]string{}, Format: machinesFormat}
	for _, host := range p.Hosts {
		for _, one := range strings.Fields(host) {
			m.Hosts = append(m.Hosts, plainHost(one))
		}
	}
	if p.From != "" {
		if err := p.readExisting(ctx); err != nil {
			return err
		}
	}
	m.Port, m.EtcdPort = cmp.Or(m.Port, DefaultPort), cmp.Or(m.EtcdPort, DefaultEtcdPort)
	if err := m.check(); err != nil {
		return err
	}
	if err := p.addSettings(); err != nil {
		return err
	}
	if err := p.addAuthorities(); err != nil {
		return err
	}
	text, err := encode(m)
	if err != nil {
		return err
	}
	path := filepath.Join(p.Dir, machinesName)
	if err := write(p.Out, file{path, append([]byte(machinesHeader), text...), 0o600, "the settings and secrets that the machines share"}); err != nil {
		return err
	}
	p.advise()
	return os.Chmod(path, 0o600)
}

// readExisting takes the settings, the ports and the authorities from the control plane on this machine.
func (p *Preparation) readExisting(ctx context.Context) (err error) {
	if p.from, err = config.LoadCore(p.From, nil); err != nil {
		return err
	}
	if err := checkOurs(&p.from, p.From); err != nil {
		return err
	}
	if err := p.keepAddresses(); err != nil {
		return err
	}
	if p.authority, err = ca.Load(p.from.CA.CertFile, p.from.CA.KeyFile); err != nil {
		return err
	}
	// A machine that has begun to grow has etcd's authority before its configuration names etcd.
	if dir := filepath.Join(filepath.Dir(p.From), etcdAuthorityDir); !p.from.EmbedsEtcd() || setup.Exists(filepath.Join(dir, ca.IssuingCertificate)) {
		if p.ofEtcd, err = ca.LoadIssuing(dir); err != nil {
			return err
		}
	}
	text, err := readFile(p.From)
	if err != nil {
		return err
	}
	roots, err := readFile(p.from.TLS.CAFile)
	if err != nil {
		return err
	}
	p.machines.Settings, p.machines.Roots = string(text), string(roots)
	p.machines.StoreID, err = storeID(ctx, &p.from)
	return err
}

// checkOurs refuses a configuration with the user's own etcd or PKI.
func checkOurs(core *config.Core, path string) error {
	switch {
	case !core.CA.Used():
		return fmt.Errorf("%s has no ca block\n  With your own PKI, follow %s", path, byHand)
	case !core.EmbedsEtcd() && !replica.IsApplied(core):
		return fmt.Errorf("%s names an etcd that replicore apply has not set up\n  With your own etcd, follow %s", path, byHand)
	}
	return nil
}

// keepAddresses makes sure that agents and the members of etcd still find what they know.
func (p *Preparation) keepAddresses() error {
	m := &p.machines
	own, port := splitURL(p.from.API.Advertise)
	etcdPort := m.EtcdPort
	var hosts []string
	for _, endpoint := range p.from.Etcd.Endpoints {
		var host string
		host, etcdPort = splitURL(endpoint)
		hosts = append(hosts, host)
	}
	if len(m.Hosts) == 0 {
		m.Hosts = hosts
	}
	if p.from.EmbedsEtcd() {
		m.GrowsFrom = own
	}
	switch {
	case !slices.Contains(m.Hosts, own):
		return fmt.Errorf("--host must name %s and two more machines\n  The agents know this machine by that name", own)
	case cmp.Or(m.Port, port) != port || cmp.Or(m.EtcdPort, etcdPort) != etcdPort:
		return fmt.Errorf("the ports of %s cannot change\n  Leave out --port and --etcd-port", p.From)
	case slices.ContainsFunc(m.others(own), func(host string) bool { return m.name(host) == p.from.Name }):
		return fmt.Errorf("another machine would get the name %s, which this one has\n  Give --host another name or the address of that machine", p.from.Name)
	}
	m.Port, m.EtcdPort = port, etcdPort
	return nil
}

// splitURL splits a URL that config has validated.
func splitURL(text string) (host string, port int) {
	u, _ := url.Parse(text)
	port, _ = strconv.Atoi(cmp.Or(u.Port(), "443"))
	return strings.ToLower(u.Hostname()), port
}

func storeID(ctx context.Context, core *config.Core) (string, error) {
	if path := core.Store.File(); path != "" && !setup.Exists(path) {
		return "", fmt.Errorf("the store %s does not exist", path)
	}
	s, err := openStore(core)
	if err != nil {
		return "", err
	}
	defer func() { _ = s.Close() }()
	term, err := s.Term(ctx)
	return term.Installation, err
}

// addSettings puts MongoDB into the settings, and reads the files that they name.
func (p *Preparation) addSettings() error {
	m := &p.machines
	s, err := parseSettings([]byte(m.Settings))
	if err != nil {
		return err
	}
	if err := p.setStore(s); err != nil {
		return err
	}
	text, err := encode(&s.document)
	if err != nil {
		return err
	}
	m.Settings = string(text)
	core, opened, err := try(func(dir string) ([]file, error) {
		return []file{{path: filepath.Join(dir, "replicore.yaml"), content: text, mode: 0o600}}, nil
	}, func(path string) (config.Core, error) { return config.LoadStore(path, nil) })
	if err != nil {
		return err
	}
	_ = opened.Close() // it has only checked the URL; this machine need not reach MongoDB
	for _, path := range sharedFiles(&core) {
		if path == core.TLS.KeyFile || path == core.TLS.CertFile {
			return fmt.Errorf("store.tls names %s, which belongs to this machine alone\n  Give MongoDB's client certificate files of its own", path)
		}
		content, err := readFile(path)
		if err != nil {
			return fmt.Errorf("read a file that the configuration names: %w", err)
		}
		m.Files[path] = string(content)
	}
	return nil
}

func (p *Preparation) setStore(s *settings) error {
	switch hasMongo := p.From != "" && !p.from.EmbedsEtcd(); {
	case hasMongo && (cmp.Or(p.Store.URL, p.from.Store.URL) != p.from.Store.URL || cmp.Or(p.Store.Database, p.from.Store.Database) != p.from.Store.Database):
		return fmt.Errorf("%s names another store or login, and this command cannot change it\n  Leave out the flags for the store", p.From)
	case hasMongo:
		return nil
	case !strings.HasPrefix(p.Store.URL, "mongodb"):
		return errors.New("--store-url must name a MongoDB replica set\n  Write for example 'mongodb://replicante@mongo-1,mongo-2,mongo-3/?replicaSet=rs0&tls=true'")
	case strings.HasPrefix(p.Store.URL, "mongodb://") && !strings.Contains(strings.ToLower(p.Store.URL), "replicaset="):
		return errors.New("--store-url lacks the name of the replica set\n  List all its members, and add for example /?replicaSet=rs0")
	case p.Store.UsesTLS() && p.Store.TLS.CAFile == "":
		return errors.New("--store-tls-ca-file is missing\n  Name the file with the root that has signed MongoDB's certificates, such as /etc/ssl/certs/ca-certificates.crt")
	}
	s.set("store.url", p.Store.URL)
	if p.Store.Database != "" {
		s.set("store.database", p.Store.Database)
	}
	for _, f := range [][2]string{{"ca_file", p.Store.TLS.CAFile}, {"cert_file", p.Store.TLS.CertFile}, {"key_file", p.Store.TLS.KeyFile}} {
		if f[1] == "" {
			continue
		}
		path, err := filepath.Abs(f[1])
		if err != nil {
			return err
		}
		s.set("store.tls."+f[0], path)
	}
	return nil
}

func (p *Preparation) addAuthorities() (err error) {
	m := &p.machines
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return err
	}
	if p.authority == nil {
		if p.authority, err = p.ownAuthority(authorityDir, p.Installation, "the certificate authority"); err != nil {
			return err
		}
		m.Roots = string(ca.EncodeCertificates(p.authority.Root()))
	}
	if p.ofEtcd == nil {
		if p.ofEtcd, err = p.ownAuthority(etcdAuthorityDir, "etcd", "the certificate authority of etcd"); err != nil {
			return err
		}
	}
	for into, authority := range map[*string]*ca.Authority{&m.Authority: p.authority, &m.EtcdAuthority: p.ofEtcd} {
		chain, key, err := authority.PEM()
		if err != nil {
			return err
		}
		*into = string(key) + string(chain)
	}
	return nil
}

func (p *Preparation) ownAuthority(name, installation, what string) (*ca.Authority, error) {
	dir := filepath.Join(p.Dir, name)
	if !setup.Exists(dir) && setup.Exists(filepath.Join(p.Dir, machinesName)) {
		return nil, fmt.Errorf("%s has been prepared before, but %s is missing\n  Put it back. For another control plane, give another --out", p.Dir, dir)
	}
	return setup.Authority(p.Out, dir, installation, what)
}

func (p *Preparation) advise() {
	m := &p.machines
	switch {
	case m.GrowsFrom != "":
		fmt.Fprintf(p.Out, "\nCopy %s to %s. Run this there as root, and last on this machine:\n", machinesName, strings.Join(m.others(m.GrowsFrom), " and "))
	case p.From != "":
		fmt.Fprintf(p.Out, "\nCopy %s to the machines. Run this as root, first on a new machine with --replace, and then on the others:\n", machinesName)
	default:
		fmt.Fprintf(p.Out, "\nCopy %s to %s. Run this on each, as root:\n", machinesName, strings.Join(m.Hosts, ", "))
	}
	fmt.Fprintf(p.Out, "  replicore apply %s\nThe machines have to reach each other on the ports %d, %d and %d.\n", machinesName, m.Port, m.EtcdPort, m.peerPort())
	if setup.Exists(filepath.Join(p.Dir, etcdAuthorityDir, ca.RootKey)) {
		fmt.Fprintf(p.Out, "Afterwards, move %s to a safe place off these machines. You need a root.key only for a new issuing key.\n", p.Dir)
	}
	if oidc := p.from.Auth.OIDC; oidc.Issuer != "" && oidc.RedirectURL == "" {
		fmt.Fprintf(p.Out, "Register https://HOST:%d/login/callback of each machine at your OpenID provider.\n", m.Port)
	}
}
