package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// hidden has the values of the variables that hide has taken out of the environment, by name. A reload needs them again.
var hidden sync.Map

// readers reads the values of secrets.
type readers struct{ variables []string }

// of returns what reads a secret, which may be nil.
func (r *readers) of(secret *config.Secret) func() (string, error) {
	switch {
	case secret == nil:
		return nil
	case secret.Env != "":
		r.variables = append(r.variables, secret.Env)
		value, set := os.LookupEnv(secret.Env)
		if kept, found := hidden.Load(secret.Env); found && !set {
			value, set = kept.(string), true
		}
		return func() (string, error) {
			if !set {
				return "", fmt.Errorf("the agent was started without the environment variable %s", secret.Env)
			}
			value, err := yamltree.TrimVariable(value)
			if err != nil {
				return "", fmt.Errorf("the environment variable %s %w; if they are part of it, put it into a file", secret.Env, err)
			}
			return value, nil
		}
	case secret.Credential != "":
		dir := os.Getenv("CREDENTIALS_DIRECTORY")
		return func() (string, error) {
			if dir == "" {
				return "", fmt.Errorf("systemd started the agent without credentials; add LoadCredential=%s:PATH to its unit", secret.Credential)
			}
			return readSecret(filepath.Join(dir, secret.Credential))
		}
	}
	return func() (string, error) { return readSecret(secret.File) }
}

// all returns the readers of secrets by name.
func (r *readers) all(secrets map[string]config.Secret) map[string]func() (string, error) {
	all := map[string]func() (string, error){}
	for name, secret := range secrets {
		all[name] = r.of(&secret)
	}
	return all
}

// hide takes the variables that have been read out of the environment, so that no command inherits them.
func (r *readers) hide() {
	for _, name := range r.variables {
		if value, set := os.LookupEnv(name); set {
			hidden.Store(name, value)
		}
		_ = os.Unsetenv(name)
	}
}

// readSecret reads a file, but little more than a secret may have. Quotes are part of the value: nothing adds them to a file.
func readSecret(path string) (string, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it does not wait for a pipe
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return "", errors.Join(fmt.Errorf("%s is not a regular file", path), err)
	}
	value, err := io.ReadAll(io.LimitReader(file, 2*agent.MaxSecret))
	return yamltree.Trim(string(value)), err
}

// forbidCoreDumps keeps the memory of the agent out of files, and away from other programs of its user. What the agent starts is not affected.
func forbidCoreDumps() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
