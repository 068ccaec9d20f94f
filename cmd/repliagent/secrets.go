package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// hidden stores the environment variables that readers.hide has unset, because a reload needs their values again.
var hidden sync.Map

// readers creates functions that read secrets, and remembers which environment variables contain secrets.
type readers struct{ variables []string }

// of returns a function that reads the secret's value. It returns nil if secret is nil.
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
				return "", fmt.Errorf("the environment variable %s %w; if they are part of the secret, store the secret in a file", secret.Env, err)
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

// all returns a reader function for each secret, keyed by name.
func (r *readers) all(secrets map[string]config.Secret) map[string]func() (string, error) {
	all := map[string]func() (string, error){}
	for name, secret := range secrets {
		all[name] = r.of(&secret)
	}
	return all
}

// hide unsets the environment variables that contain secrets, so that no command inherits them.
func (r *readers) hide() {
	for _, name := range r.variables {
		if value, set := os.LookupEnv(name); set {
			hidden.Store(name, value)
		}
		_ = os.Unsetenv(name)
	}
}

// readSecret reads a secret from a file. It keeps surrounding quotes, because no tool adds them to a file by accident.
func readSecret(path string) (string, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // do not block if path is a FIFO
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return "", errors.Join(fmt.Errorf("%s is not a regular file", path), err)
	}
	value, err := textfile.Read(file, 3*agent.MaxSecret) // leaves room for UTF-16 and line ends; the agent checks the trimmed size
	return yamltree.Trim(string(value)), err
}

// forbidCoreDumps disables core dumps, and prevents other processes of the same user from reading the agent's memory. It does not
// affect the commands that the agent starts.
func forbidCoreDumps() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
