package login

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/config"
)

// Flags name a server and a login.
type Flags struct {
	Driver, Address      string
	User, PasswordFile   string
	UseTLS               bool
	TLS                  config.DatastoreTLS
	DriverOptions        []string
	Accept               []string
	Sentinel             config.Sentinel
	SentinelPasswordFile string
}

// TakeFlags starts the block from the flags, and reads their password files.
func (d *Dialog) TakeFlags(f Flags) (err error) {
	store := d.Block
	*store = config.Datastore{Driver: f.Driver, Address: f.Address, User: f.User, Accept: f.Accept, Options: map[string]string{}}
	if store.Password, err = d.copyPassword(passwordFile, f.PasswordFile); err != nil {
		return err
	}
	d.sentinel = f.Sentinel
	if d.sentinel.Password, err = d.copyPassword(sentinelFile, f.SentinelPasswordFile); err != nil {
		return err
	}
	if f.Sentinel.Address != "" {
		store.Sentinel = &d.sentinel
	}
	if f.UseTLS || f.TLS != (config.DatastoreTLS{}) {
		store.TLS = &config.DatastoreTLS{CAFile: absolute(f.TLS.CAFile), CertFile: absolute(f.TLS.CertFile), KeyFile: absolute(f.TLS.KeyFile), Verify: f.TLS.Verify}
	}
	for _, option := range f.DriverOptions {
		name, value, _ := strings.Cut(option, "=")
		if name == "" || value == "" {
			return fmt.Errorf("--option %q: write NAME=VALUE", option)
		}
		store.Options[name] = value
	}
	return nil
}

func (d *Dialog) copyPassword(name, from string) (*config.Secret, error) {
	if from == "" {
		return nil, nil
	}
	password, err := prompt.ReadFile(from)
	if err == nil && password == "" {
		err = fmt.Errorf("%s is empty", from)
	}
	if err != nil {
		return nil, fmt.Errorf("read the password: %w", err)
	}
	return d.Passwords.Keep(name, password), nil
}

// absolute makes a path absolute. An empty path stays empty.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

// asFlags replaces the config keys in an error message with the corresponding flags.
var asFlags = strings.NewReplacer("datastore.sentinel.password", "--sentinel-password-file", "datastore.sentinel.name", "--sentinel-name",
	"datastore.password", "--password-file", "datastore.options", "--option", "datastore.tls.cert_file", "--tls-cert-file", "datastore.tls.key_file", "--tls-key-file",
	"datastore.tls.verify", "--tls-verify", "datastore.tls", "--tls", "datastore.sentinel", "--sentinel", "datastore.address", "--address", "datastore.user", "--user",
	"datastore.accept", "--accept", "datastore.unit", "--unit", "datastore.packages", "--packages", "datastore.allow", "--allow", "datastore.driver", "--driver", "datastore.primary", "--primary",
	"replace.restart", "--restart-command")

// WithFlags returns an error whose text names flags in place of config keys. It returns nil for nil.
func WithFlags(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(asFlags.Replace(err.Error()))
}
