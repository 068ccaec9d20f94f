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
	// certificatesAge is how long MemberCertificates caches its result.
	certificatesAge = 10 * time.Minute
	// handshakeTimeout limits the TLS handshake that fetches a member's certificate.
	handshakeTimeout = 2 * time.Second
)

// MemberCertificates tracks the expiry of the etcd members' certificates. If they expire, the members reject each other and no
// replica can lead.
type MemberCertificates struct {
	Endpoints []string
	TLS       func() *tls.Config // as in DialConfig

	mu      sync.Mutex // held while the certificates are fetched
	asked   time.Time
	expires map[string]*x509.Certificate
}

// Expire returns, for each endpoint, the certificate in its chain that expires first. Results are cached for certificatesAge. If a
// member does not respond, its previous result is kept.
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

// ask fetches the member's certificate that expires first. It returns nil if the member has no TLS or does not respond.
func (m *MemberCertificates) ask(ctx context.Context, endpoint string) *x509.Certificate {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" {
		return nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if m.TLS != nil {
		config = m.TLS().Clone()
	}
	// Skip verification, so that expired certificates can be read too. No data is sent on this connection.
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
