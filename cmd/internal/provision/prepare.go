package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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

// The default ports. Those of etcd and MongoDB are not their usual ones, because a package or a datastore may run another server on the machine.
const (
	DefaultPort        = 16016
	DefaultEtcdPort    = 16019
	DefaultMongoDBPort = 16021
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
	MongoDB        bool // the machines run the store's replica set
	MongoDBPort    int
	Restore        bool // From has lost two machines, and gets a new etcd and a new MongoDB
	Installation   string
	Dir            string
	Out            io.Writer

	machines  machines
	files     []file // to write beside the machines' file
	from      config.Core
	authority *ca.Authority // this and the next are nil unless From has them
	ofEtcd    *ca.Authority
}

// Run checks the request, creates the authorities that do not exist yet, and writes the file.
func (p *Preparation) Run(ctx context.Context) error {
	m := &p.machines
	*m = machines{Port: p.Port, EtcdPort: p.EtcdPort, Settings: newSettings, Files: map[string]string{}, Format: machinesFormat}
	for _, host := range p.Hosts {
		for one := range strings.FieldsSeq(host) {
			m.Hosts = append(m.Hosts, plainHost(one))
		}
	}
	if err := p.checkFlags(); err != nil {
		return err
	}
	if p.From != "" {
		if err := p.readExisting(ctx); err != nil {
			return err
		}
	}
	if err := p.addMongoDB(); err != nil {
		return err
	}
	m.Port, m.EtcdPort = cmp.Or(m.Port, DefaultPort), cmp.Or(m.EtcdPort, DefaultEtcdPort)
	if err := m.check(); err != nil {
		return err
	}
	if err := p.addSettings(ctx); err != nil {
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
	files := append(p.files, file{path, append([]byte(machinesHeader), text...), 0o600, "the settings and secrets that the machines share"})
	if err := (effects{out: p.Out}).write(files...); err != nil {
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
	if dir := filepath.Join(filepath.Dir(p.From), etcdAuthorityDir); !p.Restore && (!p.from.EmbedsEtcd() || setup.Exists(filepath.Join(dir, ca.IssuingCertificate))) {
		if p.ofEtcd, err = ca.LoadIssuing(dir); err != nil {
			return err
		}
	}
	text, err := readFile(p.From)
	if err != nil {
		return err
	}
	roots, err := readFile(p.from.TLS.CAFile)
	if p.Restore && errors.Is(err, fs.ErrNotExist) { // only the configuration has been restored
		roots, err = ca.EncodeCertificates(p.authority.Root()), nil
	}
	if err != nil {
		return err
	}
	p.machines.Settings, p.machines.Roots, p.machines.Restores = string(text), string(roots), p.Restore
	return nil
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
	hosts, etcdPort := hostsOf(&p.from)
	etcdPort = cmp.Or(etcdPort, m.EtcdPort)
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
	case p.From != "" && !m.Restores:
		fmt.Fprintf(p.Out, "\nCopy %s to the machines. Run this as root, first on a new machine with --replace, and then on the others:\n", machinesName)
	default:
		fmt.Fprintf(p.Out, "\nCopy %s to %s. Run this on each, as root:\n", machinesName, strings.Join(m.Hosts, ", "))
	}
	fmt.Fprintf(p.Out, "  replicore apply %s\nThe machines have to reach each other on the ports %s.\n", machinesName, m.ports())
	if setup.Exists(filepath.Join(p.Dir, etcdAuthorityDir, ca.RootKey)) {
		fmt.Fprintf(p.Out, "Afterwards, move %s to a safe place off these machines. You need a root.key only for a new issuing key.\n", p.Dir)
	}
	if oidc := p.from.Auth.OIDC; oidc.Issuer != "" && oidc.RedirectURL == "" {
		fmt.Fprintf(p.Out, "Register https://HOST:%d/login/callback of each machine at your OpenID provider.\n", m.Port)
	}
}
