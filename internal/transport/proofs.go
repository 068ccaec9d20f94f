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

// maxProofs is of how many peers it is remembered that their certificates were verified: about 300 bytes each.
const maxProofs = 1 << 16

// proofs are the latest successes of prove: peers connect again and again, and to verify a signature takes as long as all else that a
// connection needs if it resumes a session.
type proofs struct{ byChain *lru.Cache[proven, proof] }

// proven is what was verified.
type proven struct {
	chain [sha256.Size]byte
	usage x509.ExtKeyUsage
}

type proof struct {
	peer  Peer
	until time.Time // the first certificate expires
}

func newProofs() proofs {
	byChain, _ := lru.New[proven, proof](maxProofs) // fails for a size of 0
	return proofs{byChain}
}

// prove returns the peer that a chain of certificates belongs to, if a root vouches for it, and it is of our installation.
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

// verify is prove as of a time, and without its cache. It also returns until when the chain is valid.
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
		err = fmt.Errorf("the certificate is of another installation: it is for %s, and ours for %s", peer, m.self)
	}
	return peer, firstToEnd(verified[0]).NotAfter, err
}

// Trust says whether the other side of a lasting connection is still trusted. The zero value, of a connection without a certificate, always is.
type Trust struct {
	credentials *Credentials
	chain       []*x509.Certificate
	usage       x509.ExtKeyUsage
}

// Expires returns when the first certificate of a new connection expires, ours included. ok is false if it has none.
func (t Trust) Expires() (first time.Time, ok bool) {
	if t.credentials == nil || len(t.chain) == 0 {
		return first, false
	}
	return slices.MinFunc(slices.Concat(t.chain, t.credentials.current.Load().chain), func(a, b *x509.Certificate) int {
		return a.NotAfter.Compare(b.NotAfter)
	}).NotAfter, true
}

// TrustClient returns the Trust in the client of a connection that a Server has accepted.
func (c *Credentials) TrustClient(conn net.Conn) Trust {
	return Trust{c, certificatesOn(conn), x509.ExtKeyUsageClientAuth}
}

// TrustServer returns the Trust in the server of a connection that a client has dialled.
func (c *Credentials) TrustServer(conn net.Conn) Trust {
	return Trust{c, certificatesOn(conn), x509.ExtKeyUsageServerAuth}
}

// Check fails if the roots that the files have now no longer vouch for the other side.
func (t Trust) Check() error {
	if t.credentials == nil || len(t.chain) == 0 {
		return nil
	}
	if _, err := t.credentials.current.Load().prove(t.chain, t.usage); err != nil {
		return fmt.Errorf("its certificate is no longer trusted: %w", err)
	}
	return nil
}

// certificatesOn returns the certificates of the other side of conn, or of a connection under it.
func certificatesOn(conn net.Conn) []*x509.Certificate {
	switch conn := conn.(type) {
	case interface{ ConnectionState() tls.ConnectionState }:
		return conn.ConnectionState().PeerCertificates
	case interface{ NetConn() net.Conn }:
		return certificatesOn(conn.NetConn())
	}
	return nil
}
