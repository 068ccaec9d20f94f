package provision

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
)

const (
	etcdUnit   = "replicore-etcd"
	memberLife = 365 * 24 * time.Hour

	// These paths are relative to the directory of replicore.yaml.
	etcdAuthorityDir = "etcd-ca"
	memberConfig     = "etcd/etcd.yaml"
	memberRoots      = "etcd/ca.crt"
	memberPair       = replica.MemberPair // key and certificate share a file, so that a renewal is atomic
)

// member is this machine's member of etcd. etcd has an authority of its own, and accepts every client with a certificate from it. That
// keeps nodes out without users, which could only be created once a majority runs. It also proves that an etcd that answers is ours.
type member struct {
	machines  *machines
	host      string
	authority *ca.Authority
	place     setup.Place
	pair      file // a new key and certificate
	tls       *tls.Config

	neverLed bool // the store in MongoDB has had no leader
	formed   bool // etcd answers
	stale    bool // the data belongs to a mistaken list of hosts, and has to be set aside
	change   change
}

func newMember(m *machines, host string, authority *ca.Authority, place setup.Place) (*member, error) {
	pair, err := issueMember(authority, host, place)
	if err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(pair.content, pair.content)
	roots := x509.NewCertPool()
	roots.AddCert(authority.Root())
	return &member{machines: m, host: host, authority: authority, place: place, pair: pair,
		tls: &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}, RootCAs: roots}}, err
}

func issueMember(authority *ca.Authority, host string, place setup.Place) (file, error) {
	certificate, key, err := authority.IssuePair(ca.Subject{Hosts: []string{host, "127.0.0.1"}}, memberLife, time.Now())
	if err != nil {
		return file{}, err
	}
	chain, err := ca.ParseCertificates(certificate)
	if err != nil {
		return file{}, err
	}
	return file{filepath.Join(place.Config, memberPair), append(certificate, key...), 0o640,
		"the key and certificate of etcd; run replicore etcd renew before " + chain[0].NotAfter.Format(time.DateOnly)}, nil
}

// RenewEtcd gives the member of etcd a new key and certificate. It needs no running program, and no program needs a restart.
func RenewEtcd(place setup.Place, out io.Writer) error {
	if !setup.Exists(filepath.Join(place.Config, memberConfig)) {
		return fmt.Errorf("replicore apply has set up no etcd in %s\n  For your own etcd, follow %s", place.Config, byHand)
	}
	own, err := readMemberKeys(place)
	if err != nil {
		return err
	}
	authority, err := ca.LoadIssuing(filepath.Join(place.Config, etcdAuthorityDir))
	if err != nil {
		return err
	}
	if ca.Pin(authority.Root()) != own.Token {
		return fmt.Errorf("%s is not the authority that etcd trusts\n  Copy that directory from one of the other machines", filepath.Join(place.Config, etcdAuthorityDir))
	}
	pair, err := issueMember(authority, own.Name, place)
	if err != nil {
		return err
	}
	return write(out, pair)
}

// memberKeys are the keys of etcd.yaml that identify a member and its cluster.
type memberKeys struct {
	Name    string `yaml:"name"` // its host
	PeerURL string `yaml:"initial-advertise-peer-urls"`
	Token   string `yaml:"initial-cluster-token"` // the pin of its root certificate
	Peers   string `yaml:"initial-cluster"`       // the members at its first start
}

func readMemberKeys(place setup.Place) (keys memberKeys, err error) {
	path := filepath.Join(place.Config, memberConfig)
	text, err := readFile(path)
	if err != nil {
		return keys, err
	}
	if err := yaml.Unmarshal(text, &keys); err != nil {
		return keys, fmt.Errorf("read %s: %w", path, err)
	}
	return keys, nil
}

func (m *member) keys() memberKeys {
	var peers []string
	for _, host := range slices.Sorted(slices.Values(m.machines.Hosts)) {
		peers = append(peers, host+"="+urlOf(host, m.machines.peerPort()))
	}
	return memberKeys{m.host, urlOf(m.host, m.machines.peerPort()), ca.Pin(m.authority.Root()), strings.Join(peers, ",")}
}

func (m *member) path(name string) string { return filepath.Join(m.place.Config, name) }

func (m *member) dataDir() string {
	if m.place.Data == m.place.Config {
		return filepath.Join(m.place.Data, "etcd-data")
	}
	return m.place.Data + "-etcd" // the unit's StateDirectory
}

func (m *member) hasData() bool {
	return !m.stale && setup.Exists(filepath.Join(m.dataDir(), "member", "wal"))
}

// beganWithOtherHosts reports whether the member has data from a first start with other hosts than the file names.
func (m *member) beganWithOtherHosts() bool {
	found, err := readMemberKeys(m.place)
	return err == nil && m.hasData() && found.Peers != m.keys().Peers
}

// setDataAside renames stale data, so that the member starts anew. etcd must not run.
func (m *member) setDataAside(ctx context.Context, out io.Writer) error {
	if !m.stale {
		return nil
	}
	data := filepath.Join(m.dataDir(), "member")
	if anyListens(ctx, []string{m.host}, m.machines.peerPort()) {
		return errors.New("etcd runs with an earlier list of hosts\n  Stop it on this machine, and repeat this command")
	}
	old := backupName(data)
	if err := os.Rename(data, old); err != nil {
		return err
	}
	m.stale = false
	fmt.Fprintf(out, "etcd starts anew, because the hosts have changed; its former data is in %s\n", old)
	return atomicfile.SyncDirectory(m.dataDir()) // a new etcd.yaml must not meet the old data
}

var oldEtcd = regexp.MustCompile(`etcd Version: (2|3\.[0-3])\.`)

// checkMachine refuses a machine that lacks the program, or that has files of another etcd in our place.
func (m *member) checkMachine(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	const install = "Install etcd 3.4 or later, for example with: apt-get install etcd-server"
	if version, err := exec.CommandContext(ctx, "etcd", "--version").Output(); err != nil {
		return fmt.Errorf("cannot run etcd: %w\n  %s", err, install)
	} else if oldEtcd.Match(version) {
		return fmt.Errorf("the etcd of this machine is too old\n  %s", install)
	}
	if !m.hasData() && !setup.Exists(m.path(memberConfig)) {
		return nil
	}
	found, _ := readMemberKeys(m.place)
	if own := m.keys(); found.Name != own.Name || found.PeerURL != own.PeerURL || found.Token != own.Token {
		return fmt.Errorf("this machine has an etcd with another authority, host or port than the file names\n"+
			"  Use the file that has set it up. If you no longer need that etcd, stop it, and move %s and %s away", m.path(memberConfig), m.dataDir())
	}
	return nil
}

// files returns the files that the member lacks. A member with data keeps its etcd.yaml, because the data says who the others are.
func (m *member) files() (files []file, err error) {
	if !setup.Exists(m.path(memberConfig)) {
		files, err = issuingFiles(m.authority, m.path(etcdAuthorityDir), 0o600)
		files = append(files, file{path: m.path(memberRoots), content: ca.EncodeCertificates(m.authority.Root()), mode: 0o644}, m.pair)
	}
	if !m.hasData() {
		files = append(files, file{m.path(memberConfig), m.configuration(), 0o640, "the configuration of etcd"})
	}
	return files, err
}

func (m *member) configuration() []byte {
	state := "new"
	if m.formed {
		state = "existing"
	}
	quote, keys := setup.YAML, m.keys()
	listen := func(port int) string { return quote("https://" + setup.ListenAddress(m.host, port)) }
	security := fmt.Sprintf("\n  cert-file: %s\n  key-file: %[1]s\n  trusted-ca-file: %s\n  client-cert-auth: true", quote(m.path(memberPair)), quote(m.path(memberRoots)))
	return fmt.Appendf(nil, `# Written by replicore apply, for the service replicore-etcd.
name: %s
data-dir: %s
listen-client-urls: %s
advertise-client-urls: %s
listen-peer-urls: %s
initial-advertise-peer-urls: %s
initial-cluster: %s
initial-cluster-token: %s
initial-cluster-state: %s
client-transport-security:%s
peer-transport-security:%[10]s
pre-vote: true
auto-compaction-mode: periodic
auto-compaction-retention: "5m"
quota-backend-bytes: 4294967296
`, quote(keys.Name), quote(m.dataDir()), listen(m.machines.EtcdPort), quote(urlOf(m.host, m.machines.EtcdPort)), listen(m.machines.peerPort()),
		quote(keys.PeerURL), quote(keys.Peers), quote(keys.Token), state, security)
}
