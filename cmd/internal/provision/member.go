package provision

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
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

	replace bool // the user allows the removal of a lost member
	rebuild bool // the user asks for a new cluster, if etcd has no majority
	// term is the store's last term, or 0 if the store in MongoDB has had no leader. It cannot change while etcd has no majority, so
	// it gives all machines the same identity for a rebuilt cluster.
	term   int64
	formed bool // etcd answers
	stale  bool // the data belongs to a mistaken list of hosts or to a former cluster, and has to be set aside
	change change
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
	if ca.Pin(authority.Root()) != own.pin() {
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
	Token   string `yaml:"initial-cluster-token"` // the pin of its root certificate, and a suffix if the cluster is rebuilt
	Peers   string `yaml:"initial-cluster"`       // the members at its first start
}

const rebuiltAfter = "+rebuilt-after-term-"

func (k memberKeys) pin() string {
	pin, _, _ := strings.Cut(k.Token, rebuiltAfter)
	return pin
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
	token := ca.Pin(m.authority.Root())
	if m.rebuild { // etcd derives the IDs of the cluster and of its first members from the token
		token += fmt.Sprint(rebuiltAfter, m.term)
	}
	return memberKeys{m.host, urlOf(m.host, m.machines.peerPort()), token, strings.Join(peers, ",")}
}

func (m *member) path(name string) string { return filepath.Join(m.place.Config, name) }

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
	if own := m.keys(); found.Name != own.Name || found.PeerURL != own.PeerURL || found.pin() != own.pin() {
		return fmt.Errorf("this machine has an etcd with another authority, host or port than the file names\n"+
			"  Use the file that has set it up. If you no longer need that etcd, stop it, and move %s and %s away", m.path(memberConfig), m.dataDir())
	}
	return nil
}

// writeFiles writes the files that the member lacks. A member with data keeps its etcd.yaml, because the data says who the others are.
func (m *member) writeFiles(out io.Writer) error {
	if m.hasData() {
		return nil
	}
	configuration := file{m.path(memberConfig), m.configuration(), 0o640, "the configuration of etcd"}
	if setup.Exists(configuration.path) { // the permit must never meet the former identity
		if err := write(out, configuration); err != nil {
			return err
		}
		return m.permitFirstStart()
	}
	files, err := issuingFiles(m.authority, m.path(etcdAuthorityDir), 0o600)
	if err != nil {
		return err
	}
	if err := m.permitFirstStart(); err != nil { // it comes first, or a repeat after a crash would think that the member has run
		return err
	}
	return write(out, append(files, file{path: m.path(memberRoots), content: ca.EncodeCertificates(m.authority.Root()), mode: 0o644}, m.pair, configuration)...)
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
