package provision

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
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
	"github.com/replicante-io/playbooks/internal/release"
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
	folder
	machines *machines
	tls      *tls.Config // has a new key and certificate

	replace bool // the user allows the removal of a lost member
	rebuild bool // the user asks for a new cluster, if etcd has no majority
	// term is the store's last term, or 0 if the store in MongoDB has had no leader. It cannot change while etcd has no majority, so
	// it gives all machines the same identity for a rebuilt cluster.
	term   int64
	formed bool // etcd answers
	change change

	version string // of the installed program
}

func newMember(m *machines, host string, authority *ca.Authority, place setup.Place) (*member, error) {
	f := folder{place: place, host: host, authority: authority, program: "etcd", pair: memberPair, name: "etcd", record: memberConfig, sign: "wal/*.wal"}
	pair, err := f.issue(false)
	if err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(pair.content, pair.content)
	roots := x509.NewCertPool()
	roots.AddCert(authority.Root())
	return &member{folder: f, machines: m, tls: &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}, RootCAs: roots}}, err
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

// beganWithOtherHosts reports whether the member has data from a first start with other hosts than the file names.
func (m *member) beganWithOtherHosts() bool {
	found, err := readMemberKeys(m.place)
	return err == nil && m.hasData() && found.Peers != m.keys().Peers
}

var etcdVersion = regexp.MustCompile(`etcd Version: (\d+\.\d+\S*)`)

// checkMachine refuses a machine that lacks the program, or that has files of another etcd in our place.
func (m *member) checkMachine(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	const install = "Install etcd 3.4 or later, for example with: apt-get install etcd-server"
	printed, err := exec.CommandContext(ctx, "etcd", "--version").Output()
	if err != nil {
		return fmt.Errorf("cannot run etcd: %w\n  %s", err, install)
	}
	if found := etcdVersion.FindSubmatch(printed); found != nil {
		m.version = string(found[1])
	}
	if release.Older(m.version, "3.4") {
		return fmt.Errorf("the etcd of this machine is too old\n  %s", install)
	}
	if !m.hasData() && !m.configured() {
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
// Unless mayVote is true, a member that has not run waits.
func (m *member) writeFiles(e effects, mayVote bool) error {
	if m.hasData() {
		return m.setWaiting(e, m.waits() && !mayVote)
	}
	configuration := file{m.path(memberConfig), m.configuration(), 0o640, "the configuration of etcd"}
	if found, err := readMemberKeys(m.place); err == nil && found.pin() == m.keys().pin() {
		if err := m.setWaiting(e, !mayVote); err != nil {
			return err
		}
		return m.writeForFirstStart(e, []file{configuration})
	}
	files, err := issuingFiles(m.authority, m.path(etcdAuthorityDir), 0o600)
	if err != nil {
		return err
	}
	pair, err := m.issue(!mayVote)
	if err != nil {
		return err
	}
	return m.writeForFirstStart(e, append(files, file{path: m.path(memberRoots), content: ca.EncodeCertificates(m.authority.Root()), mode: 0o644}, pair, configuration))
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
  # Only members have a certificate, and behind NAT they connect from another address than it names. Before 3.6, etcd reads the second key.
  skip-client-san-verification: true
PeerTLSInfo: {SkipClientSANVerify: true}
pre-vote: true
auto-compaction-mode: periodic
auto-compaction-retention: "5m"
quota-backend-bytes: 4294967296
`, quote(keys.Name), quote(m.dataDir()), listen(m.machines.EtcdPort), quote(urlOf(m.host, m.machines.EtcdPort)), listen(m.machines.peerPort()),
		quote(keys.PeerURL), quote(keys.Peers), quote(keys.Token), state, security)
}
