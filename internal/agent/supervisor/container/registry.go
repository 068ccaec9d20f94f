package container

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"path/filepath"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/transport"
)

const dockerConfig = "/root/.docker"

var errNotInRegistry = errors.New("no registry has that image")

// loginFiles are where "podman login" and "docker login" keep root's logins.
var loginFiles = []string{"/run/containers/0/auth.json", "/run/user/0/containers/auth.json", "/root/.config/containers/auth.json", dockerConfig + "/config.json"}

// loginAt returns root's login at a registry, or the zero value.
func loginAt(ctx context.Context, domain string) auth.Credential {
	for _, path := range loginFiles {
		store, err := credentials.NewStore(path, credentials.StoreOptions{})
		if err != nil {
			continue // the registry says if it needs a login
		}
		for _, address := range []string{domain, credentials.ServerAddressFromRegistry(domain)} {
			if login, _ := store.Get(ctx, address); login != auth.EmptyCredential {
				return login
			}
		}
	}
	return auth.EmptyCredential
}

// resolve returns the digest that a name has in its registry, and the login for a pull. It moves no local tag.
func (e *Engine) resolve(ctx context.Context, name string) (digest, encodedLogin string, err error) {
	parsed, err := reference.ParseDockerRef(name)
	if err != nil {
		return "", "", err
	}
	domain := reference.Domain(parsed)
	login := loginAt(ctx, domain)
	if login != auth.EmptyCredential {
		encodedLogin, _ = authconfig.Encode(registry.AuthConfig{Username: login.Username, Password: login.Password, IdentityToken: login.RefreshToken, ServerAddress: domain}) // texts always encode
	}
	if pinned, is := parsed.(reference.Digested); is {
		return pinned.Digest().String(), encodedLogin, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if e.name == machine.Docker {
		found, err := e.api.DistributionInspect(ctx, parsed.String(), client.DistributionInspectOptions{EncodedRegistryAuth: encodedLogin})
		return found.Descriptor.Digest.String(), encodedLogin, e.failed(err)
	}
	digest, err = e.askRegistry(ctx, parsed, login) // Podman's API tells a digest only by a pull
	return digest, encodedLogin, err
}

// askRegistry trusts a registry as far as Podman does.
func (e *Engine) askRegistry(ctx context.Context, name reference.Named, login auth.Credential) (string, error) {
	domain := reference.Domain(name)
	if domain == "localhost" {
		return "", errNotInRegistry
	}
	info, err := e.api.Info(ctx, client.InfoOptions{})
	if err != nil {
		return "", e.failed(err)
	}
	known := cmp.Or(info.Info.RegistryConfig, &registry.ServiceConfig{}).IndexConfigs[domain]
	secure := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: known != nil && !known.Secure}
	if secure.RootCAs, err = x509.SystemCertPool(); err != nil {
		return "", err
	}
	for _, path := range machine.System().Glob(filepath.Join("/etc/containers/certs.d", domain, "*.crt")) {
		text, _ := machine.SystemFile(path)
		secure.RootCAs.AppendCertsFromPEM([]byte(text))
	}
	repository, err := remote.NewRepository(name.Name())
	if err != nil {
		return "", err
	}
	repository.Client = &auth.Client{Credential: func(context.Context, string) (auth.Credential, error) { return login, nil },
		Client: transport.NewClient(transport.ClientConfig{DialTimeout: 20 * time.Second, NewConnections: true, Foreign: secure, ForPeople: true})}
	found, err := repository.Resolve(ctx, tagOf(name.String()))
	if err != nil && secure.InsecureSkipVerify {
		repository.PlainHTTP = true
		found, err = repository.Resolve(ctx, tagOf(name.String()))
	}
	if errors.Is(err, errdef.ErrNotFound) {
		err = errNotInRegistry
	}
	return found.Digest.String(), err
}
