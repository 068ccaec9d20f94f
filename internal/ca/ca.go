// Package ca is the built-in certificate authority, for installations that do not have their own. It consists of a root, whose key
// may stay offline, and an issuing key. Replicas use the issuing key to sign short-lived certificates for replicas and agents.
package ca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"time"
)

const (
	rootLife    = 10 * 365 * 24 * time.Hour
	issuingLife = 5 * 365 * 24 * time.Hour
	// Life is how long the certificates of replicas and agents are valid.
	Life = 7 * 24 * time.Hour
	// skew is the maximum tolerated clock difference between the machines of an installation.
	skew = 5 * time.Minute

	scheme = "spiffe"
)

// Authority issues certificates.
type Authority struct {
	chain []*x509.Certificate // starts with the authority's own certificate, and ends with the root
	key   *ecdsa.PrivateKey
}

// Subject is the identity that a certificate is issued for.
type Subject struct {
	// Path is the identity in the installation: /controller/NAME or /node/CLUSTER/NODE. It is stored as spiffe://INSTALLATION/….
	Path string
	// Name is the common name, which only MongoDB reads.
	Name string
	// Hosts lists the subject's host names and IP addresses.
	Hosts []string
	// Enrolled is when the machine enrolled as the node in Path. It is zero for a replica.
	Enrolled time.Time
	// ServerOnly makes a certificate that no server accepts from a client.
	ServerOnly bool
}

// New makes a root and an issuing authority below it, valid from now.
func New(installation string, now time.Time) (root, issuing *Authority, err error) {
	if root, err = newAuthority(installation, "root", nil, rootLife, now); err != nil {
		return nil, nil, err
	}
	issuing, err = root.NewIssuing(now)
	return root, issuing, err
}

// NewIssuing makes an issuing authority below a root.
func (a *Authority) NewIssuing(now time.Time) (*Authority, error) {
	return newAuthority(a.Installation(), "issuing", a, issuingLife, now)
}

func newAuthority(installation, kind string, parent *Authority, life time.Duration, now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: installation + " " + kind}, URIs: []*url.URL{{Scheme: scheme, Host: installation}}, NotBefore: now.Add(-skew), NotAfter: now.Add(life),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLen: 1,
	}
	above := &Authority{chain: []*x509.Certificate{template}, key: key}
	if parent != nil {
		above, template.MaxPathLen, template.MaxPathLenZero = parent, 0, true
	}
	certificate, err := sign(template, above, &key.PublicKey)
	if err != nil {
		return nil, err
	}
	authority := &Authority{chain: []*x509.Certificate{certificate}, key: key}
	if parent != nil {
		authority.chain = append(authority.chain, parent.chain...)
	}
	return authority, nil
}

func sign(template *x509.Certificate, by *Authority, key *ecdsa.PublicKey) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	template.SerialNumber = serial.Add(serial, big.NewInt(1))
	signed, err := x509.CreateCertificate(rand.Reader, template, by.chain[0], key, by.key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(signed)
}

// Issue signs a certificate for subject, and returns the full chain as PEM. It takes only the public key from the request, so the
// requester cannot choose its own identity.
func (a *Authority) Issue(request *x509.CertificateRequest, subject Subject, life time.Duration, now time.Time) ([]byte, error) {
	if err := request.CheckSignature(); err != nil {
		return nil, fmt.Errorf("the certificate request is not signed by its key: %w", err)
	}
	key, ok := request.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("the certificate request is not for an ECDSA key on P-256")
	}
	template := &x509.Certificate{
		NotBefore: now.Add(-skew), NotAfter: now.Add(life), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	template.Subject.CommonName = subject.Name
	if subject.ServerOnly {
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}
	if subject.Path != "" {
		template.URIs = []*url.URL{{Scheme: scheme, Host: a.Installation(), Path: subject.Path}}
	}
	if !subject.Enrolled.IsZero() {
		template.Subject.SerialNumber = subject.Enrolled.UTC().Format(enrolledFormat)
	}
	for _, host := range subject.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	if end := a.chain[0].NotAfter; template.NotAfter.After(end) {
		if !now.Before(end) {
			return nil, fmt.Errorf("the issuing certificate expired at %s: make another one with replicore ca init --new-issuing-key", end.Format(time.RFC3339))
		}
		template.NotAfter = end
	}
	certificate, err := sign(template, a, key)
	if err != nil {
		return nil, err
	}
	return EncodeCertificates(append([]*x509.Certificate{certificate}, a.chain...)...), nil
}

// IssuePair makes a key and a certificate for it, as PEM.
func (a *Authority) IssuePair(subject Subject, life time.Duration, now time.Time) (certificate, key []byte, err error) {
	key, request, err := NewRequest()
	if err != nil {
		return nil, nil, err
	}
	parsed, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, nil, err
	}
	certificate, err = a.Issue(parsed, subject, life, now)
	return certificate, key, err
}

// Root is the certificate that others have to trust.
func (a *Authority) Root() *x509.Certificate { return a.chain[len(a.chain)-1] }

// Installation returns the installation name from the authority's certificate, or "" if there is none.
func (a *Authority) Installation() string {
	for _, name := range a.chain[0].URIs {
		if name.Scheme == scheme {
			return name.Host
		}
	}
	return ""
}

// Certificate returns the authority's own certificate.
func (a *Authority) Certificate() *x509.Certificate { return a.chain[0] }

// Pin returns the SHA-256 of a certificate's public key, as 43 characters of base64.
func Pin(certificate *x509.Certificate) string {
	sum := sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// NewRequest generates a private key (PEM) and a matching certificate request (DER).
func NewRequest() (key, request []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if request, err = x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, private); err != nil {
		return nil, nil, fmt.Errorf("make a certificate request: %w", err)
	}
	key, err = encodeKey(private)
	return key, request, err
}

// EncodeCertificates encodes certificates as PEM.
func EncodeCertificates(certificates ...*x509.Certificate) []byte {
	var text []byte
	for _, c := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw}), nil
}

// ParseCertificates parses the certificates in PEM text. It fails if there are none.
func ParseCertificates(text []byte) ([]*x509.Certificate, error) {
	var certificates []*x509.Certificate
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			break
		}
		text = rest
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certificates = append(certificates, certificate)
	}
	if len(certificates) == 0 {
		return nil, errors.New("there is no certificate in PEM")
	}
	return certificates, nil
}
