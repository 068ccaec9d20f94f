package transport

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

// maxProofs is the number of verified certificate chains to cache. Each entry takes about 300 bytes.
const maxProofs = 1 << 16

// proofs caches successfully verified certificate chains. Peers reconnect often, and verifying a signature would double the cost of
// a resumed connection.
type proofs struct{ byChain *lru.Cache[proven, proof] }

// proven is the cache key of a verified chain.
type proven struct {
	chain [sha256.Size]byte
	usage x509.ExtKeyUsage
}

type proof struct {
	peer  Peer
	until time.Time // the earliest expiry in the chain
}

func newProofs() proofs {
	byChain, _ := lru.New[proven, proof](maxProofs) // fails only for a size below 1
	return proofs{byChain}
}

// prove verifies a certificate chain and returns its peer. The chain must lead to a trusted root, and belong to this installation.
func (m *material) prove(chain []*x509.Certificate, usage x509.ExtKeyUsage) (Peer, error) {
	if len(chain) == 0 {
		return Peer{}, errors.New("there is no certificate")
	}
	digest := sha256.New()
	for _, certificate := range chain {
		_, _ = digest.Write(certificate.Raw) // does not fail
	}
	what := proven{usage: usage}
	digest.Sum(what.chain[:0])
	if before, found := m.proofs.byChain.Get(what); found && time.Now().Before(before.until) {
		return before.peer, nil
	}
	peer, until, err := m.verify(chain, usage, time.Now())
	if err == nil {
		m.proofs.byChain.Add(what, proof{peer, until})
	}
	return peer, err
}

// verify verifies a certificate chain at the given time, bypassing the cache. It returns the peer and the chain's expiry.
func (m *material) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage, at time.Time) (peer Peer, until time.Time, err error) {
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	verified, err := chain[0].Verify(x509.VerifyOptions{Roots: m.roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: at})
	if err != nil {
		return peer, until, err
	}
	peer, err = PeerIn(chain[0])
	if err == nil && peer.Installation != m.self.Installation {
		err = fmt.Errorf("the certificate belongs to another installation: it is for %s, and ours for %s", peer, m.self)
	}
	return peer, firstToEnd(verified[0]).NotAfter, err
}

// Trust rechecks the peer's certificate on a long-lived connection. The zero value is for a connection without a certificate, and
// always passes.
type Trust struct {
	credentials *Credentials
	chain       []*x509.Certificate
	usage       x509.ExtKeyUsage
}

// Expires returns the earliest expiry among the peer's certificates and the program's current certificates. It returns false if the
// peer has no certificate.
func (t Trust) Expires() (first time.Time, ok bool) {
	if t.credentials == nil || len(t.chain) == 0 {
		return first, false
	}
	return slices.MinFunc(slices.Concat(t.chain, t.credentials.current.Load().chain), func(a, b *x509.Certificate) int {
		return a.NotAfter.Compare(b.NotAfter)
	}).NotAfter, true
}

// TrustClient returns a Trust that checks the client of an accepted connection.
func (c *Credentials) TrustClient(conn net.Conn) Trust {
	return Trust{c, certificatesOn(conn), x509.ExtKeyUsageClientAuth}
}

// TrustServer returns a Trust that checks the server of a dialled connection.
func (c *Credentials) TrustServer(conn net.Conn) Trust {
	return Trust{c, certificatesOn(conn), x509.ExtKeyUsageServerAuth}
}

// Check returns an error if the peer's certificate no longer verifies against the current roots.
func (t Trust) Check() error {
	if t.credentials == nil || len(t.chain) == 0 {
		return nil
	}
	if _, err := t.credentials.current.Load().prove(t.chain, t.usage); err != nil {
		return fmt.Errorf("its certificate is no longer trusted: %w", err)
	}
	return nil
}

// certificatesOn returns the peer's certificates. It unwraps conn until it finds a TLS connection.
func certificatesOn(conn net.Conn) []*x509.Certificate {
	switch conn := conn.(type) {
	case interface{ ConnectionState() tls.ConnectionState }:
		return conn.ConnectionState().PeerCertificates
	case interface{ NetConn() net.Conn }:
		return certificatesOn(conn.NetConn())
	}
	return nil
}
