package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

// pinTimeout is the timeout of FindRoot.
const pinTimeout = 10 * time.Second

// FindRoot connects to the replica at address, and returns the root of its certificate chain if wanted() accepts that root. It is for
// clients that know only the root's pin.
func FindRoot(ctx context.Context, address string, wanted func(*x509.Certificate) bool) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()
	var root *x509.Certificate
	dialer := &tls.Dialer{NetDialer: &net.Dialer{}, Config: &tls.Config{
		MinVersion: tls.VersionTLS13, InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			for _, certificate := range state.PeerCertificates {
				if !certificate.IsCA || !wanted(certificate) {
					continue
				}
				server, err := PeerIn(state.PeerCertificates[0])
				if err != nil {
					return err
				}
				trusted := newMaterial()
				trusted.roots, trusted.self = x509.NewCertPool(), server
				trusted.roots.AddCert(certificate)
				if _, err := trusted.prove(state.PeerCertificates, x509.ExtKeyUsageServerAuth); err != nil {
					return err
				}
				if !server.IsController() {
					return fmt.Errorf("%s answered instead of a replicore process", server)
				}
				root = certificate
				return nil
			}
			return errors.New("the server belongs to another installation: its root certificate does not match the token")
		},
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, explain(err)
	}
	_ = conn.Close()
	return root, nil
}
