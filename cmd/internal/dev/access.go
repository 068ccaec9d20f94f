package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Clients need these files from the data directory.
const (
	rootFile  = "ca.crt" // the root certificate
	tokenFile = "token"
)

// life is the lifetime of the certificates and the token. Each startup issues new certificates, and extends the token's expiry.
const life = 365 * 24 * time.Hour

// Access tells clients how to reach the installation. It stays valid for as long as the data directory is kept.
type Access struct {
	URL    string
	CAFile string // path of the root certificate
	Token  string // an administrator's token
}

// AccessTo returns the Access for the installation at url. It reads the token from the installation's data directory.
func AccessTo(data, url string) (Access, error) {
	token, err := os.ReadFile(filepath.Join(data, tokenFile))
	if err != nil {
		return Access{}, fmt.Errorf("read the token: %w", err)
	}
	return Access{URL: url, CAFile: filepath.Join(data, rootFile), Token: strings.TrimSpace(string(token))}, nil
}

// Client creates an API client for the installation.
func (a Access) Client() (*client.Client, error) {
	roots, err := transport.NewCredentials(transport.TLSFiles{CAFile: a.CAFile}, nil)
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{Servers: []string{a.URL}, TLS: roots, Token: a.Token})
}

// tokenIn reads the admin token from a data directory, and returns its record. It creates the token on first startup.
func tokenIn(data string) (record.Token, error) {
	file := filepath.Join(data, tokenFile)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 { // an empty file comes from an interrupted write
		text = []byte(access.NewTokenText() + "\n")
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		return record.Token{}, fmt.Errorf("save the token: %w", err)
	}
	token := record.Token{Name: name, Kind: record.TokenAPI, Hash: access.HashToken(strings.TrimSpace(string(text))), CreatedTS: record.Now()}
	token.ID, token.ExpireTS = access.TokenID(token.Hash), token.CreatedTS.Add(life)
	return token, nil
}

// authority issues the certificates of this installation, with the key in its data directory.
type authority struct {
	*ca.Authority
	rootFile string
}

// issuingIn returns the paths of the issuing CA's certificate and key. Agents in other processes can enrol with this CA.
func issuingIn(data string) config.CA {
	dir := filepath.Join(data, "ca")
	return config.CA{CertFile: filepath.Join(dir, ca.IssuingCertificate), KeyFile: filepath.Join(dir, ca.IssuingKey)}
}

func openAuthority(data string) (authority, error) {
	root, files := filepath.Join(data, rootFile), issuingIn(data)
	issuing, err := ca.Load(files.CertFile, files.KeyFile)
	if errors.Is(err, fs.ErrNotExist) {
		if _, issuing, err = ca.New(installation, time.Now()); err == nil { // the root key is discarded
			err = errors.Join(os.WriteFile(root, ca.EncodeCertificates(issuing.Root()), 0o644),
				issuing.Save(filepath.Dir(files.CertFile), ca.IssuingCertificate, ca.IssuingKey, true))
		}
	}
	if err != nil {
		return authority{}, fmt.Errorf("open the certificate authority: %w", err)
	}
	return authority{issuing, root}, nil
}

// issue writes a certificate into dir, for the replica or for an in-process agent. The certificate covers the given hosts in
// addition to the default host names.
func (a authority) issue(peer transport.Peer, dir string, hosts ...string) (config.TLS, error) {
	files := config.TLS{CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"), CAFile: a.rootFile, Mode: config.TLSRequired}
	certificate, key, err := a.IssuePair(ca.Subject{Path: peer.URI().Path, Hosts: append(hosts, "127.0.0.1", "::1", "localhost")}, life, time.Now())
	if err == nil {
		err = ca.SavePair(files.CertFile, certificate, files.KeyFile, key)
	}
	if err != nil {
		return files, fmt.Errorf("make a certificate for %s: %w", peer, err)
	}
	return files, nil
}
