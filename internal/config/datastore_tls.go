package config

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// DatastoreTLS is how a driver or a reading uses TLS.
type DatastoreTLS struct {
	CAFile   string `key:"ca_file" usage:"the roots to trust (default: the system's)"`
	CertFile string `key:"cert_file" usage:"the driver's certificate, if servers ask for one"`
	KeyFile  string `key:"key_file" usage:"the key of that certificate"`
	Verify   string `key:"verify" choices:"full ca" usage:"full: a server's certificate must have its address. ca: it must only come from ca_file (default: full)"`
}

// check checks the keys below key. T may be nil.
func (t *DatastoreTLS) check(s *source, key string) {
	if t == nil {
		return
	}
	Files{CertFile: t.CertFile, KeyFile: t.KeyFile}.check(s, key, "")
	if s.given(key+".verify") && t.Verify != "full" && t.Verify != "ca" {
		s.invalid(key+".verify", "must be full or ca, not %q", t.Verify)
	} else if t.Verify == "ca" && t.CAFile == "" {
		s.invalid(key+".verify", "ca would accept any public certificate; set ca_file")
	}
}

// Load reads the files. It returns nil for nil.
func (t *DatastoreTLS) Load() (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CertFile != "" {
		own, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	if t.CAFile != "" {
		roots, err := os.ReadFile(t.CAFile)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("%s has no certificate in PEM", t.CAFile)
		}
	}
	if t.Verify == "ca" {
		c.InsecureSkipVerify = true // Go cannot skip the name alone, so the chain is checked here
		c.VerifyConnection = func(state tls.ConnectionState) error {
			chain := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
			for _, certificate := range state.PeerCertificates[1:] {
				chain.Intermediates.AddCert(certificate)
			}
			_, err := state.PeerCertificates[0].Verify(chain)
			return err
		}
	}
	return c, nil
}
