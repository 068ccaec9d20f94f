package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"os"

	"github.com/replicante-io/playbooks/internal/installation"
)

// Authority issues certificates, and makes clients that use them.
type Authority struct{ *installation.Authority }

// NewAuthority creates a certificate authority for an installation. The argument "programs" is the output directory of Build.
func NewAuthority(ctx context.Context, programs, dir, name string) (*Authority, error) {
	a, err := installation.NewAuthority(ctx, programs, dir, name)
	return &Authority{a}, err
}

// AuthorityIn returns an authority whose files already exist in dir. It can create clients, but cannot issue certificates.
func AuthorityIn(dir string) *Authority { return &Authority{&installation.Authority{Dir: dir}} }

// Client returns an HTTP client that presents the certificate issued for name, or no certificate if name is empty. The client
// reloads the certificate for each connection.
func (a *Authority) Client(name string) *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		text, err := os.ReadFile(a.Roots())
		if err != nil {
			return nil, err
		}
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, errors.New(a.Roots() + " has no certificate")
		}
		if name != "" {
			pair, err := tls.LoadX509KeyPair(a.Pair(name))
			if err != nil {
				return nil, err
			}
			config.Certificates = []tls.Certificate{pair}
		}
		return (&tls.Dialer{Config: config}).DialContext(ctx, network, address)
	}}}
}
