// Package transporttest makes certificates for tests.
package transporttest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
)

// Authority signs certificates.
type Authority struct {
	Name string // the installation's name
	root *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority creates a certificate authority for an installation.
func NewAuthority(t testing.TB, installation string) *Authority {
	t.Helper()
	a := &Authority{Name: installation, key: newKey(t)}
	a.root = sign(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "root of " + installation}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil, a.key, &a.key.PublicKey)
	return a
}

// PEM returns the root certificate in PEM format.
func (a *Authority) PEM() []byte { return encode("CERTIFICATE", a.root.Raw) }

// Controller returns the identity of a replica in this installation.
func (a *Authority) Controller(name string) transport.Peer {
	return transport.Peer{Installation: a.Name, Controller: name}
}

// Node returns the identity of a node in this installation.
func (a *Authority) Node(cluster, node string) transport.Peer {
	return transport.Peer{Installation: a.Name, Cluster: cluster, Node: node}
}

// Files issues a certificate for a peer, and writes cert.pem, key.pem and ca.pem into directory. The certificate is also valid for
// localhost. The change functions can modify the certificate before it is signed.
func (a *Authority) Files(t testing.TB, directory string, peer transport.Peer, change ...func(*x509.Certificate)) transport.TLSFiles {
	t.Helper()
	certificate := &x509.Certificate{
		Subject: pkix.Name{CommonName: "test"}, DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if peer != (transport.Peer{}) {
		certificate.URIs = []*url.URL{peer.URI()}
	}
	for _, f := range change {
		f(certificate)
	}
	key := newKey(t)
	signed := sign(t, certificate, a.root, a.key, &key.PublicKey)
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	files := transport.TLSFiles{
		CertFile: filepath.Join(directory, "cert.pem"), KeyFile: filepath.Join(directory, "key.pem"), CAFile: filepath.Join(directory, "ca.pem"),
	}
	for name, content := range map[string][]byte{
		files.CertFile: encode("CERTIFICATE", signed.Raw), files.KeyFile: encode("PRIVATE KEY", raw), files.CAFile: a.PEM(),
	} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// Credentials issues a certificate for a peer into a new directory, and loads it.
func (a *Authority) Credentials(t testing.TB, peer transport.Peer) *transport.Credentials {
	t.Helper()
	files := a.Files(t, t.TempDir(), peer)
	files.Self = func(transport.Peer) error { return nil }
	credentials, err := transport.NewCredentials(files, nil)
	if err != nil {
		t.Fatal(err)
	}
	return credentials
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// sign signs a certificate, which is valid for an hour by default. If parent is nil, the certificate is self-signed.
func sign(t testing.TB, certificate, parent *x509.Certificate, signer *ecdsa.PrivateKey, public *ecdsa.PublicKey) *x509.Certificate {
	t.Helper()
	if parent == nil {
		parent = certificate
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		t.Fatal(err)
	}
	certificate.SerialNumber = serial
	if certificate.NotAfter.IsZero() {
		certificate.NotBefore, certificate.NotAfter = time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
	}
	raw, err := x509.CreateCertificate(rand.Reader, certificate, parent, public, signer)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := x509.ParseCertificate(raw)
	if err != nil {
		t.Fatal(err)
	}
	return signed
}

func encode(kind string, raw []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: raw})
}
