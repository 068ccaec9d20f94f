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

// NewAuthority makes the authority of an installation, with programs that Build has built.
func NewAuthority(ctx context.Context, programs, dir, name string) (*Authority, error) {
	a, err := installation.NewAuthority(ctx, programs, dir, name)
	return &Authority{a}, err
}

// AuthorityIn returns an authority whose files already exist in dir. It can make clients, but cannot issue.
func AuthorityIn(dir string) *Authority { return &Authority{&installation.Authority{Dir: dir}} }

// Client proves itself with the certificate that was issued for a name, as it is at each connection; "" for none.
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
