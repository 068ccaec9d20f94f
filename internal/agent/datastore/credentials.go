package datastore

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/config"
)

// credentials reads the passwords and certificates of a driver, and notices when they change.
type credentials struct {
	passwords map[string]func() (string, error) // keyed by their config key in the datastore section
	tls       *config.DatastoreTLS
	borrow    func(*driver.Config) // adds a borrowed login; may be nil
	last      *credentialsState    // nil until fill() first succeeds
}

// credentialsState is a snapshot of the credentials. fill() compares two snapshots to detect a change.
type credentialsState struct {
	passwords map[string]string
	tlsFiles  string // the sizes and modification times of the TLS files
}

func newCredentials(c Config) *credentials {
	r := &credentials{passwords: map[string]func() (string, error){}, tls: c.File.TLS}
	for key, secret := range c.File.Passwords() {
		if read := c.Secret(&secret); read != nil && !strings.HasPrefix(key, config.HandOverPasswords) {
			r.passwords[key] = read
		}
	}
	return r
}

// forget makes the next fill() call report a change.
func (r *credentials) forget() { r.last = nil }

// fill reads the credentials into c, and reports whether they have changed. After an error, c is unchanged.
func (r *credentials) fill(c *driver.Config) (changed bool, err error) {
	now := credentialsState{passwords: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(r.passwords)) {
		password, err := r.passwords[key]()
		if err == nil && password == "" {
			err = errors.New("it is empty")
		}
		if err != nil {
			return false, fmt.Errorf("datastore.%s cannot be used: %w", key, err)
		}
		now.passwords[key] = password
	}
	if r.tls != nil {
		for _, file := range []string{r.tls.CAFile, r.tls.CertFile, r.tls.KeyFile} {
			if info, err := os.Stat(file); err == nil {
				now.tlsFiles += fmt.Sprint(info.Size(), info.ModTime())
			}
		}
	}
	if r.last != nil && r.last.tlsFiles == now.tlsFiles && maps.Equal(r.last.passwords, now.passwords) {
		return false, nil
	}
	secure, err := r.tls.Load()
	if err != nil {
		return false, fmt.Errorf("datastore.tls cannot be used: %w", err)
	}
	c.TLS = secure
	c.Keys = maps.Clone(c.Keys) // copy the map, because the open driver still uses it
	for key, password := range now.passwords {
		if key == "password" {
			c.Password = password
		} else {
			c.Keys[key] = password
		}
	}
	if r.borrow != nil {
		r.borrow(c)
	}
	r.last = &now
	return true, nil
}
