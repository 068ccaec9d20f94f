package replica

import (
	"context"
	"crypto/x509"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd"
)

// MemberPair is the file, relative to the directory of replicore.yaml, in which replicore apply keeps the key and certificate of etcd.
const MemberPair = "etcd/member.pem"

// MemberDir returns where replicore apply keeps the data of "etcd" or "mongodb", given replicore's own two directories.
func MemberDir(config, data, program string) string {
	if data == config {
		return filepath.Join(data, program+"-data")
	}
	return data + "-" + program // the unit's StateDirectory
}

// IsApplied reports whether a configuration uses the etcd that replicore apply has set up.
func IsApplied(core *config.Core) bool {
	return strings.HasSuffix(core.Etcd.TLS.CertFile, "/"+MemberPair) && core.Etcd.TLS.KeyFile == core.Etcd.TLS.CertFile
}

// HasAppliedStore reports whether a configuration uses the MongoDB that replicore apply has set up.
func HasAppliedStore(core *config.Core) bool {
	return IsApplied(core) && core.Store.TLS == core.Etcd.TLS && strings.Contains(core.Store.URL, "replicaSet="+replicaset.Name+"&")
}

// Servers returns the URLs of the three machines, with this one first. It returns nil for a configuration that has another origin.
func Servers(core *config.Core) []string {
	own, err := url.Parse(core.API.Advertise)
	if err != nil || !IsApplied(core) {
		return nil
	}
	servers := []string{core.API.Advertise}
	for _, endpoint := range core.Etcd.Endpoints {
		if u, err := url.Parse(endpoint); err == nil && !strings.EqualFold(u.Hostname(), own.Hostname()) {
			servers = append(servers, "https://"+net.JoinHostPort(u.Hostname(), own.Port()))
		}
	}
	return servers
}

// installedMongod remembers the version of the program until its file changes, because mongod is slow to start.
type installedMongod struct {
	mu      sync.Mutex
	file    os.FileInfo
	version string
}

func (m *installedMongod) ask(ctx context.Context) (_ string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	path, _ := exec.LookPath("mongod") // replicaset.Installed reports a missing program
	file, _ := os.Stat(path)
	if m.version != "" && os.SameFile(file, m.file) && file.ModTime().Equal(m.file.ModTime()) {
		return m.version, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	m.file = file
	if m.version, err = replicaset.Installed(ctx); ctx.Err() != nil {
		return "", nil // a busy machine says nothing about the program
	}
	return m.version, err
}

// mongodCertificate returns the certificate that this machine's member of MongoDB presents, or nil. This process cannot read its file.
func (r *Replica) mongodCertificate() *x509.Certificate {
	own, err := url.Parse(r.config.API.Advertise)
	port := storePort.FindStringSubmatch(r.config.Store.URL)
	if err != nil || port == nil || !HasAppliedStore(&r.config.Core) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	endpoint := "https://" + net.JoinHostPort(own.Hostname(), port[1])
	return (&etcd.MemberCertificates{Endpoints: []string{endpoint}, TLS: r.config.Credentials.Store.ByName}).Expire(ctx)[endpoint]
}

var storePort = regexp.MustCompile(`:(\d+)/\?`)
