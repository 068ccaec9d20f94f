package bench

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/transport"
)

// installationName is the installation name in a fleet's certificates.
const installationName = "bench"

// certificateLife is long enough for any benchmark.
const certificateLife = 24 * time.Hour

// Certificates are the TLS files that a control plane needs to call the fleet's agents.
type Certificates struct {
	CertFile string `json:"cert_file"`
	KeyFile  string `json:"key_file"`
	CAFile   string `json:"ca_file"`
}

// newCertificates issues certificates from a temporary authority. It returns the control plane's files, and the TLS config of the
// server that all agents share. The server picks an agent's certificate by the name that the client asks for.
func newCertificates(dir string, fleet Fleet) (Certificates, *tls.Config, error) {
	files := Certificates{CertFile: filepath.Join(dir, "core.crt"), KeyFile: filepath.Join(dir, "core.key"), CAFile: filepath.Join(dir, "ca.crt")}
	now := time.Now()
	_, authority, err := ca.New(installationName, now)
	if err != nil {
		return files, nil, err
	}
	key, requested, err := ca.NewRequest() // all certificates share one key, which does not affect the measurement
	if err != nil {
		return files, nil, err
	}
	request, err := x509.ParseCertificateRequest(requested)
	if err != nil {
		return files, nil, err
	}
	issue := func(peer transport.Peer) ([]byte, error) {
		return authority.Issue(request, ca.Subject{Path: peer.URI().Path}, certificateLife, now)
	}
	core, err := issue(transport.Peer{Installation: installationName, Controller: installationName})
	if err != nil {
		return files, nil, err
	}
	if err := errors.Join(ca.SavePair(files.CertFile, core, files.KeyFile, key), ca.AddRoot(files.CAFile, authority.Root())); err != nil {
		return files, nil, err
	}

	pairs := make([]tls.Certificate, fleet.Nodes)
	issuing := errgroup.Group{}
	issuing.SetLimit(runtime.GOMAXPROCS(0))
	byName := make(map[string]*tls.Certificate, fleet.Nodes)
	for i := range fleet.Nodes {
		peer := transport.Peer{Installation: installationName, Cluster: fleet.agent(i).Cluster, Node: nodeID(i)}
		byName[peer.DNSName()] = &pairs[i]
		issuing.Go(func() error {
			certificate, err := issue(peer)
			if err == nil {
				pairs[i], err = tls.X509KeyPair(certificate, key)
			}
			return err
		})
	}
	if err := issuing.Wait(); err != nil {
		return files, nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority.Root())
	return files, &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if pair := byName[hello.ServerName]; pair != nil {
				return pair, nil
			}
			return nil, fmt.Errorf("there is no agent %q", hello.ServerName)
		},
	}, nil
}
