package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	lru "github.com/hashicorp/golang-lru/v2"
)

// TLSFiles name the files with a program's certificate, its key and the roots that it trusts, all PEM.
type TLSFiles struct {
	// CertFile has the certificate and, after it, those that lead to a root; KeyFile, its private key. "" for a client that has none.
	CertFile, KeyFile string
	// CAFile has the roots; "": those of the system, which prove no peers.
	CAFile string
	// Optional is for an installation that changes to TLS: its servers also accept connections without TLS, and its clients use
	// TLS wherever the other side does.
	Optional bool
	// Self checks who the certificate is for. It is needed if peers prove each other, and nil elsewhere.
	Self func(Peer) error
}

const (
	// reloadEvery is how often the files are read again.
	reloadEvery = 5 * time.Second
	// maxPEM bounds one of the files.
	maxPEM = 1 << 20
)

// Credentials are what a program proves itself with and trusts: what is in its files now. If these change, each new request is
// sent over a new connection. Nil is for a program without such files.
type Credentials struct {
	files    TLSFiles
	log      hclog.Logger
	current  atomic.Pointer[material]
	expired  *lru.Cache[Peer, Expired]
	replaced atomic.Pointer[func(cluster, node string) time.Time] // see RefuseReplaced

	mu     sync.Mutex // held while the files are read
	failed string     // why they could not be used when they were read last
}

// material is the content of the files at one time.
type material struct {
	generation   int // counts the changes
	contents     [3][]byte
	certificates []tls.Certificate // one, or none
	chain        []*x509.Certificate
	authorities  []*x509.Certificate
	roots        *x509.CertPool // nil: those of the system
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
	c.expired, _ = lru.New[Peer, Expired](maxExpired) // it refuses only a size below 1
	now, err := c.read()
	if err != nil {
		return nil, err
	}
	c.current.Store(now)
	return c, nil
}

// Watch reads the files again and again until ctx ends.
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

// Reload reads the files now. If they cannot be used, what they had before is kept, with a warning.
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
			c.log.Warn("the files for TLS cannot be used; what was read before is kept, and they are read again", "error", err)
		}
		return
	}
	c.failed = ""
	if before := c.current.Load(); fresh != before {
		c.current.Store(fresh)
		c.log.Info("the files for TLS were read again", "cert_file", c.files.CertFile, "ca_file", c.files.CAFile, "expires", fresh.expires())
	}
}

// Self is who the certificate is for; the zero Peer if that does not matter.
func (c *Credentials) Self() Peer { return c.current.Load().self }

// Proves reports whether all connections are proven. Without credentials, or if these are optional, none has to be.
func (c *Credentials) Proves() bool { return c != nil && !c.files.Optional }

// Certificate is one of those in the files.
type Certificate struct {
	Name     string // of its file and, for a root, its subject
	NotAfter time.Time
}

// Certificates lists those in the files: our own, with the earliest end of those that lead to its root, and the roots.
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

// expires is when the first certificate of our own chain does.
func (m *material) expires() time.Time { return firstToEnd(m.chain).NotAfter }

// read returns what the files have now: the same material as before if they did not change.
func (c *Credentials) read() (*material, error) {
	fresh := newMaterial()
	for i, name := range []string{c.files.CertFile, c.files.KeyFile, c.files.CAFile} {
		if name == "" {
			continue
		}
		var err error
		if fresh.contents[i], err = readPEM(name); err != nil {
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

func readPEM(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	content, err := ReadAll(file, maxPEM)
	if errors.Is(err, ErrTooLarge) {
		return nil, fmt.Errorf("%s is no PEM file: it has more than %d bytes", name, maxPEM)
	}
	if bytes.HasPrefix(content, []byte("\xff\xfe")) || bytes.HasPrefix(content, []byte("\xfe\xff")) {
		return nil, fmt.Errorf("%s is saved as UTF-16; save it as UTF-8", name)
	}
	return bytes.TrimPrefix(content, []byte("\ufeff")), err // behind a byte-order mark, the first block would not be found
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
		return fmt.Errorf("%s and %s are no certificate with its key: %w", files.CertFile, files.KeyFile, err)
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

// takeSelf finds out who the certificate is for, and whether those who trust the same roots accept it.
func (m *material) takeSelf(files TLSFiles) error {
	if m.chain == nil || m.roots == nil {
		return errors.New("a certificate, its key and the roots are all needed for TLS between replicas and agents")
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
			return fmt.Errorf("others that trust the roots in %s refuse the certificate in %s: %w", files.CAFile, files.CertFile, err)
		}
	}
	return nil
}
