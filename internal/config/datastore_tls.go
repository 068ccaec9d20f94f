package config

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/transport"
)

// DatastoreTLS holds the TLS settings of a driver or a reading.
type DatastoreTLS struct {
	CAFile   string `key:"ca_file" usage:"file with the trusted root certificates (default: the system's roots)"`
	CertFile string `key:"cert_file" usage:"file with the client certificate, if the servers ask for one"`
	KeyFile  string `key:"key_file" usage:"file with the key of the client certificate"`
	Verify   string `key:"verify" choices:"full ca" usage:"how to verify a server's certificate. With full, it must be trusted and match the server's address. With ca, it only has to be signed by a root in ca_file (default: full)"`
}

// check validates the settings. The argument key is their path in the config file. The receiver may be nil.
func (t *DatastoreTLS) check(s *source, key string) {
	if t == nil {
		return
	}
	Files{CertFile: t.CertFile, KeyFile: t.KeyFile}.check(s, key, "")
	if (t.Verify != "" || s.given(key+".verify")) && t.Verify != "full" && t.Verify != "ca" {
		s.invalid(key+".verify", "must be full or ca, not %q", t.Verify)
	} else if t.Verify == "ca" && t.CAFile == "" {
		s.invalid(key+".verify", "is \"ca\", but ca_file is missing, so any public certificate would be accepted; set ca_file")
	}
}

// Load reads the files and returns a TLS configuration. It returns nil if t is nil.
func (t *DatastoreTLS) Load() (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CertFile != "" {
		own, err := transport.LoadKeyPair(t.CertFile, t.KeyFile)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	if t.CAFile != "" {
		roots, err := textfile.ReadFile(t.CAFile, textfile.MaxSize)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("%s has no certificate in PEM", t.CAFile)
		}
	}
	if t.Verify == "ca" {
		c.InsecureSkipVerify = true // Go cannot skip only the host name check, so verify the chain below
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
