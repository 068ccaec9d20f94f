package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/replicante-io/playbooks/internal/textfile"
)

// TLSFiles name the files with a program's certificate, its key and the roots that it trusts, all PEM.
type TLSFiles struct {
	// CertFile holds the certificate, followed by its intermediates. KeyFile holds the private key. Both are empty for a client
	// without a certificate.
	CertFile, KeyFile string
	// CAFile holds the trusted roots. If it is empty, the system's roots are used, which cannot authenticate replicas or agents.
	CAFile string
	// Optional is for migrating an installation to TLS. Servers then also accept plain connections, and clients use TLS if the
	// server supports it.
	Optional bool
	// Self validates the identity in the program's own certificate. It is required for mutual TLS between peers, and nil otherwise.
	Self func(Peer) error
}

const (
	// reloadEvery is how often the files are read again.
	reloadEvery = 5 * time.Second
	// maxPEM is the maximum size of each file, in bytes.
	maxPEM = 1 << 20
)

// Credentials holds a program's certificate, key and trusted roots, and reloads them from their files. After a change, new requests
// use new connections. A nil *Credentials means that no TLS files are configured.
type Credentials struct {
	files    TLSFiles
	log      hclog.Logger
	current  atomic.Pointer[material]
	expired  *lru.Cache[Peer, Expired]
	replaced atomic.Pointer[func(cluster, node string) time.Time] // see RefuseReplaced

	mu     sync.Mutex // held while the files are read
	failed string     // the error from the last reload, if it failed
}

// material is a snapshot of the TLS files.
type material struct {
	generation   int // incremented whenever the files change
	contents     [3][]byte
	certificates []tls.Certificate // one, or none
	chain        []*x509.Certificate
	authorities  []*x509.Certificate
	roots        *x509.CertPool // nil means the system's roots
	self         Peer
	sessions     sessions
	proofs       proofs
}

func newMaterial() *material { return &material{sessions: newSessions(), proofs: newProofs()} }

// NewCredentials reads the files. The error says which of them cannot be used, and why.
func NewCredentials(files TLSFiles, log hclog.Logger) (*Credentials, error) {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	c := &Credentials{files: files, log: log}
	c.expired, _ = lru.New[Peer, Expired](maxExpired) // fails only for a size below 1
	now, err := c.read()
	if err != nil {
		return nil, err
	}
	c.current.Store(now)
	return c, nil
}

// Watch reloads the files periodically until ctx ends.
func (c *Credentials) Watch(ctx context.Context) {
	if c == nil {
		return
	}
	ticker := time.NewTicker(reloadEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			c.Reload()
		case <-ctx.Done():
			return
		}
	}
}

// Reload reads the files now. If they are invalid, it logs a warning and keeps the previous credentials.
func (c *Credentials) Reload() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	fresh, err := c.read()
	if err != nil {
		if c.failed != err.Error() {
			c.failed = err.Error()
			c.log.Warn("the TLS files cannot be used; their previous content stays in use until they can be read again", "error", err)
		}
		return
	}
	c.failed = ""
	if before := c.current.Load(); fresh != before {
		c.current.Store(fresh)
		c.log.Info("the TLS files were read again", "cert_file", c.files.CertFile, "ca_file", c.files.CAFile, "expires", fresh.expires())
	}
}

// Self returns the identity in the program's own certificate. It returns the zero Peer if TLSFiles.Self is nil.
func (c *Credentials) Self() Peer { return c.current.Load().self }

// Proves reports whether all connections must use TLS. It returns false if c is nil or TLS is optional.
func (c *Credentials) Proves() bool { return c != nil && !c.files.Optional }

// Certificate describes a certificate in the TLS files.
type Certificate struct {
	Name     string // the file name, followed by the subject for a root
	NotAfter time.Time
}

// Certificates lists the program's own certificate and the roots. For a chain, NotAfter is the earliest expiry in the chain.
func (c *Credentials) Certificates() []Certificate {
	if c == nil {
		return nil
	}
	now := c.current.Load()
	var list []Certificate
	if len(now.chain) > 0 {
		list = append(list, Certificate{Name: c.files.CertFile, NotAfter: now.expires()})
	}
	for _, authority := range now.authorities {
		list = append(list, Certificate{Name: c.files.CAFile + ": " + authority.Subject.String(), NotAfter: authority.NotAfter})
	}
	return list
}

// expires returns the earliest expiry in the program's own certificate chain.
func (m *material) expires() time.Time { return firstToEnd(m.chain).NotAfter }

// read loads the files. If they have not changed, it returns the current material.
func (c *Credentials) read() (*material, error) {
	fresh := newMaterial()
	for i, name := range []string{c.files.CertFile, c.files.KeyFile, c.files.CAFile} {
		if name == "" {
			continue
		}
		var err error
		if fresh.contents[i], err = textfile.ReadFile(name, maxPEM); err != nil {
			return nil, err
		}
	}
	if before := c.current.Load(); before != nil {
		if before.has(fresh.contents) {
			return before, nil
		}
		fresh.generation = before.generation + 1
	}
	if c.files.CAFile != "" {
		if err := fresh.takeRoots(c.files.CAFile); err != nil {
			return nil, err
		}
	}
	if c.files.CertFile != "" {
		if err := fresh.takePair(c.files); err != nil {
			return nil, err
		}
	}
	if c.files.Self != nil {
		if err := fresh.takeSelf(c.files); err != nil {
			return nil, err
		}
	}
	return fresh, nil
}

func (m *material) has(contents [3][]byte) bool {
	for i := range contents {
		if !bytes.Equal(m.contents[i], contents[i]) {
			return false
		}
	}
	return true
}

// LoadKeyPair reads a certificate and its key from PEM files.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	certificate, err := textfile.ReadFile(certFile, maxPEM)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.ReadFile(keyFile, maxPEM)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

func (m *material) takeRoots(name string) error {
	m.roots = x509.NewCertPool()
	for rest := m.contents[2]; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		authority, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return fmt.Errorf("%s has a certificate that cannot be read: %w", name, err)
		}
		m.roots.AddCert(authority)
		m.authorities = append(m.authorities, authority)
	}
	if len(m.authorities) == 0 {
		return fmt.Errorf("%s has no certificate in PEM format (-----BEGIN CERTIFICATE-----)", name)
	}
	return nil
}

func (m *material) takePair(files TLSFiles) error {
	pair, err := tls.X509KeyPair(m.contents[0], m.contents[1])
	if err != nil {
		return fmt.Errorf("%s and %s are not a valid certificate and key pair: %w", files.CertFile, files.KeyFile, err)
	}
	m.certificates = []tls.Certificate{pair}
	for _, raw := range pair.Certificate {
		certificate, err := x509.ParseCertificate(raw)
		if err != nil {
			return fmt.Errorf("%s has a certificate that cannot be read: %w", files.CertFile, err)
		}
		m.chain = append(m.chain, certificate)
	}
	if until := m.expires(); time.Now().After(until) {
		return fmt.Errorf("the certificate in %s expired at %s: replace it", files.CertFile, until.UTC().Format(time.RFC3339))
	}
	return nil
}

// takeSelf extracts the identity from the program's own certificate, and checks that peers with the same roots would accept it.
func (m *material) takeSelf(files TLSFiles) error {
	if m.chain == nil || m.roots == nil {
		return errors.New("TLS between replicore processes and agents requires a certificate, its key and the root certificates")
	}
	peer, err := PeerIn(m.chain[0])
	if err == nil {
		err = files.Self(peer)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", files.CertFile, err)
	}
	m.self = peer
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if _, err := m.prove(m.chain, usage); err != nil {
			return fmt.Errorf("peers that trust the roots in %s would reject the certificate in %s: %w", files.CAFile, files.CertFile, err)
		}
	}
	return nil
}
