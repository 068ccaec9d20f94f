package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net"
	"net/url"
	"sync"
	"time"
)

const (
	// certificatesAge is how old the answer of MemberCertificates may be.
	certificatesAge = 10 * time.Minute
	// handshakeTimeout bounds how long a member is asked for its certificate.
	handshakeTimeout = 2 * time.Second
)

// MemberCertificates finds out until when the certificates of etcd's members are valid. When they expire, the members no longer accept each
// other, and nobody can lead.
type MemberCertificates struct {
	Endpoints []string
	TLS       func() *tls.Config // as in DialConfig

	mu      sync.Mutex // held while members are asked
	asked   time.Time
	expires map[string]*x509.Certificate
}

// Expire returns by endpoint the certificate that expires first of those that a member shows. It asks the members again when the last answer is ten
// minutes old. One that does not answer keeps its last answer.
func (m *MemberCertificates) Expire(ctx context.Context) map[string]*x509.Certificate {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.asked.IsZero() && time.Since(m.asked) < certificatesAge {
		return maps.Clone(m.expires)
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	answers := make([]*x509.Certificate, len(m.Endpoints))
	var asking sync.WaitGroup
	for i, endpoint := range m.Endpoints {
		asking.Go(func() { answers[i] = m.ask(ctx, endpoint) })
	}
	asking.Wait()
	if m.expires == nil {
		m.expires = map[string]*x509.Certificate{}
	}
	for i, expires := range answers {
		if expires != nil {
			m.expires[m.Endpoints[i]] = expires
		}
	}
	m.asked = time.Now()
	return maps.Clone(m.expires)
}

// ask returns nil for a member without TLS, and for one that does not answer.
func (m *MemberCertificates) ask(ctx context.Context, endpoint string) *x509.Certificate {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" {
		return nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if m.TLS != nil {
		config = m.TLS().Clone()
	}
	// An expired certificate has to be seen, too. Nothing is sent on this connection.
	config.InsecureSkipVerify, config.VerifyPeerCertificate, config.VerifyConnection = true, nil, nil
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", hostPort(u))
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	var first *x509.Certificate
	for _, certificate := range conn.(*tls.Conn).ConnectionState().PeerCertificates {
		if first == nil || certificate.NotAfter.Before(first.NotAfter) {
			first = certificate
		}
	}
	return first
}

func hostPort(u *url.URL) string {
	if u.Port() == "" {
		return net.JoinHostPort(u.Hostname(), "443")
	}
	return u.Host
}
