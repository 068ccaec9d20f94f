package datastore

import (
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
	secure, err := r.tls.Load()
	if err != nil {
		return false, fmt.Errorf("datastore.tls cannot be used: %w", err)
	}
	c.Password, c.Sentinel.Password, c.TLS, r.last = now[0], now[1], secure, &now
	return true, nil
}
