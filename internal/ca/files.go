package ca

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/replicante-io/playbooks/internal/textfile"
)

// Names of the files of an authority, in its directory.
const (
	RootCertificate    = "root.crt"
	RootKey            = "root.key"
	IssuingCertificate = "issuing.crt"
	IssuingKey         = "issuing.key"
)

// Create creates a root CA and an issuing CA in dir. It returns fs.ErrExist if dir already contains either.
func Create(dir, installation string) error {
	root, issuing, err := New(installation, time.Now())
	if err != nil {
		return err
	}
	if err := root.Save(dir, RootCertificate, RootKey, false); err != nil {
		return err
	}
	return issuing.Save(dir, IssuingCertificate, IssuingKey, false)
}

// LoadIssuing reads the issuing authority in dir.
func LoadIssuing(dir string) (*Authority, error) {
	return Load(filepath.Join(dir, IssuingCertificate), filepath.Join(dir, IssuingKey))
}

// PEM returns the authority's certificate chain and its key.
func (a *Authority) PEM() (chain, key []byte, err error) {
	key, err = encodeKey(a.key)
	return EncodeCertificates(a.chain...), key, err
}

// Parse reads an authority from a text with both results of PEM.
func Parse(text []byte) (*Authority, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	chain, err := ParseCertificates(text)
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !chain[0].IsCA {
		return nil, errors.New("it is not a CA certificate with an ECDSA key")
	}
	return &Authority{chain: chain, key: key}, nil
}

// Load reads an authority from its key file and its certificate chain. The authority's own certificate must come first.
func Load(certificateFile, keyFile string) (*Authority, error) {
	text, err := textfile.ReadFile(certificateFile, textfile.MaxSize)
	if err != nil {
		return nil, fmt.Errorf("read the certificate of the authority: %w", err)
	}
	chain, err := ParseCertificates(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", certificateFile, err)
	}
	key, err := loadKey(keyFile)
	if err != nil {
		return nil, err
	}
	own, ok := chain[0].PublicKey.(*ecdsa.PublicKey)
	switch {
	case !chain[0].IsCA:
		return nil, fmt.Errorf("the first certificate of %s is not a CA certificate", certificateFile)
	case !ok || !own.Equal(&key.PublicKey):
		return nil, fmt.Errorf("%s is not the key of the first certificate of %s", keyFile, certificateFile)
	}
	return &Authority{chain: chain, key: key}, nil
}

func loadKey(path string) (*ecdsa.PrivateKey, error) {
	text, err := textfile.ReadFile(path, textfile.MaxSize)
	if err != nil {
		return nil, fmt.Errorf("read the key of the authority: %w", err)
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("read %s: no PEM key found", path)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("read %s: it is not an ECDSA key", path)
	}
	return key, nil
}

// Save writes the authority's certificate chain and key to dir. Unless replace is set, it fails if either file exists.
func (a *Authority) Save(dir, certificateName, keyName string, replace bool) error {
	key, err := encodeKey(a.key)
	if err != nil {
		return err
	}
	if !replace {
		for _, name := range []string{certificateName, keyName} {
			if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s: %w", filepath.Join(dir, name), fs.ErrExist)
			}
		}
	}
	if err := MakeDirectory(dir); err != nil {
		return err
	}
	mode := fs.FileMode(0o600)
	if keyName == IssuingKey {
		mode = 0o640 // the replica may need to read this key through its group
	}
	return savePair(filepath.Join(dir, certificateName), EncodeCertificates(a.chain...), filepath.Join(dir, keyName), key, mode)
}

// SavePair writes a private key, readable only by its owner, and then its certificate. A concurrent reader may see a mismatched
// pair, and must then retry.
func SavePair(certificateFile string, certificate []byte, keyFile string, key []byte) error {
	return savePair(certificateFile, certificate, keyFile, key, 0o600)
}

func savePair(certificateFile string, certificate []byte, keyFile string, key []byte, mode fs.FileMode) error {
	if err := WriteFile(keyFile, key, mode); err != nil {
		return err
	}
	return WriteFile(certificateFile, certificate, 0o644)
}

// AddRoot adds root to a file of trusted certificates, creating the file if needed. Existing roots stay trusted.
func AddRoot(path string, root *x509.Certificate) error {
	text, err := textfile.ReadFile(path, textfile.MaxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return WriteFile(path, EncodeCertificates(root), 0o644)
	}
	if err != nil {
		return err
	}
	trusted, err := ParseCertificates(text)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	for _, c := range trusted {
		if c.Equal(root) {
			return nil
		}
	}
	return WriteFile(path, EncodeCertificates(append(trusted, root)...), 0o644)
}
