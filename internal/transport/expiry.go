package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"
)

// maxExpired limits how many peers' expired certificates are remembered.
const maxExpired = 100_000

// Validity is the validity period of a certificate.
type Validity struct{ NotBefore, NotAfter time.Time }

// Validity returns the validity period of the first certificate to expire in the program's own chain. It is zero if there is no
// certificate. The receiver may be nil.
func (c *Credentials) Validity() Validity {
	if c == nil {
		return Validity{}
	}
	return firstToEnd(c.current.Load().chain)
}

func firstToEnd(chain []*x509.Certificate) Validity {
	if len(chain) == 0 {
		return Validity{}
	}
	first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return Validity{first.NotBefore, first.NotAfter}
}

// Contents returns the files, our own chain, and the roots. The receiver may be nil.
func (c *Credentials) Contents() (files TLSFiles, chain, roots []*x509.Certificate) {
	if c == nil {
		return files, nil, nil
	}
	now := c.current.Load()
	return c.files, now.chain, now.authorities
}

// Expired is a certificate that a server has refused only because it has expired.
type Expired struct {
	Validity
	Shown time.Time // when a client last presented the certificate
}

// Expired returns the last expired certificate that a node's agent presented to this server. The receiver may be nil.
func (c *Credentials) Expired(cluster, node string) (Expired, bool) {
	if c == nil {
		return Expired{}, false
	}
	return c.expired.Peek(Peer{Installation: c.Self().Installation, Cluster: cluster, Node: node})
}

// noteExpired records the client certificate of a closed connection, if it was rejected only for being expired. The handshake failed before
// the client proved that it has the key. So use the record only to explain why a node is missing, never to make a decision.
func (c *Credentials) noteExpired(conn net.Conn) {
	secured, _ := conn.(*tls.Conn)
	if either, is := conn.(*eitherConn); is {
		secured = either.secured
	}
	var refused *tls.CertificateVerificationError
	// Calling Handshake again returns the error of the first handshake.
	if secured == nil || !errors.As(secured.Handshake(), &refused) {
		return
	}
	chain := refused.UnverifiedCertificates
	valid := firstToEnd(chain)
	if len(chain) == 0 || time.Now().Before(valid.NotAfter) {
		return
	}
	if peer, _, err := c.current.Load().verify(chain, x509.ExtKeyUsageClientAuth, valid.NotAfter); err == nil {
		c.expired.Add(peer, Expired{valid, time.Now()})
	}
}
