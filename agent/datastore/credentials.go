package datastore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/config"
)

// credentials reads the passwords and certificates of a driver, and notices when they change.
type credentials struct {
	password, sentinel func() (string, error) // nil: there is none
	tls                *config.DatastoreTLS
	last               *[3]string // both passwords, and the sizes and times of the files; nil before they have been read
}

func newCredentials(c Config) *credentials {
	r := &credentials{password: c.Secret(c.File.Password), tls: c.File.TLS}
	if c.File.Sentinel != nil {
		r.sentinel = c.Secret(c.File.Sentinel.Password)
	}
	return r
}

// forget makes the next fill report a change.
func (r *credentials) forget() { r.last = nil }

// fill puts the credentials into a configuration, and reports whether they have changed. After an error the configuration is as it was.
func (r *credentials) fill(c *driver.Config) (changed bool, err error) {
	var now [3]string
	for i, read := range []func() (string, error){r.password, r.sentinel} {
		if read == nil {
			continue
		}
		if now[i], err = read(); err == nil && now[i] == "" {
			err = errors.New("it is empty")
		}
		if err != nil {
			return false, fmt.Errorf("%s cannot be used: %w", []string{"datastore.password", "datastore.sentinel.password"}[i], err)
		}
	}
	if r.tls != nil {
		for _, file := range []string{r.tls.CAFile, r.tls.CertFile, r.tls.KeyFile} {
			if info, err := os.Stat(file); err == nil {
				now[2] += fmt.Sprint(info.Size(), info.ModTime())
			}
		}
	}
	if r.last != nil && *r.last == now {
		return false, nil
	}
	secure, err := loadTLS(r.tls)
	if err != nil {
		return false, fmt.Errorf("datastore.tls cannot be used: %w", err)
	}
	c.Password, c.Sentinel.Password, c.TLS, r.last = now[0], now[1], secure, &now
	return true, nil
}

// loadTLS reads the files. It returns nil for nil.
func loadTLS(files *config.DatastoreTLS) (*tls.Config, error) {
	if files == nil {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if files.CertFile != "" {
		own, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	if files.CAFile != "" {
		roots, err := os.ReadFile(files.CAFile)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("%s has no certificate in PEM", files.CAFile)
		}
	}
	if files.Verify == "ca" {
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
