package login

import (
	"cmp"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/config"
)

const (
	passwordFile = "datastore.pw"
	sentinelFile = "sentinel.pw"
)

// Passwords holds passwords in memory. A datastore block can only refer to a password, so each one has the path of a file in Dir.
// This package neither reads nor writes those files.
type Passwords struct {
	Dir    string
	ByPath map[string]string
}

// Keep saves a password, and returns the reference to it. It returns nil for an empty password.
func (p *Passwords) Keep(name, password string) *config.Secret {
	path := filepath.Join(cmp.Or(p.Dir, "/"), name)
	if password == "" {
		delete(p.ByPath, path)
		return nil
	}
	if p.ByPath == nil {
		p.ByPath = map[string]string{}
	}
	p.ByPath[path] = password
	return &config.Secret{File: path}
}

// Secret returns a function that returns the password that s refers to. It returns nil if s is nil.
func (p *Passwords) Secret(s *config.Secret) func() (string, error) {
	if s == nil {
		return nil
	}
	return func() (string, error) { return p.ByPath[s.File], nil }
}
