package container

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"path/filepath"
	"runtime"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/transport"
)

const dockerConfig = "/root/.docker"

var errNotInRegistry = errors.New("no registry has that image")

// loginFiles are where "podman login" and "docker login" keep root's logins.
var loginFiles = []string{"/run/containers/0/auth.json", "/run/user/0/containers/auth.json", "/root/.config/containers/auth.json", dockerConfig + "/config.json"}

// certificates has each engine's folder with the authorities of registries.
var certificates = map[string]string{machine.Docker: "/etc/docker/certs.d", machine.Podman: "/etc/containers/certs.d"}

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
	_, digest, err = e.askRegistry(ctx, parsed, login) // Podman's API tells a digest only by a pull
	return digest, encodedLogin, err
}

// inRegistry returns the image that a pull would bring, which may be the local one. It fetches no layer. Registries count each fetch of a
// manifest as a pull, so it remembers the last image.
func (e *Engine) inRegistry(ctx context.Context, name string, local *supervisor.Image) (*supervisor.Image, error) {
	parsed, err := reference.ParseDockerRef(name)
	if _, pinned := parsed.(reference.Digested); err != nil || pinned {
		return local, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // the other checks need time too
	defer cancel()
	repository, digest, err := e.askRegistry(ctx, parsed, loginAt(ctx, reference.Domain(parsed)))
	if err != nil || local != nil && local.Digest == digest {
		return local, err
	}
	if last := e.lastRead.Load(); last != nil && last.Digest == digest && last.Name == name {
		return last, nil
	}
	var manifest ocispec.Manifest
	var settings ocispec.Image
	options := oras.FetchBytesOptions{}
	options.TargetPlatform = &ocispec.Platform{OS: runtime.GOOS, Architecture: runtime.GOARCH}
	_, text, err := oras.FetchBytes(ctx, repository, digest, options)
	if err := cmp.Or(err, json.Unmarshal(text, &manifest)); err != nil {
		return nil, err
	}
	_, text, err = oras.FetchBytes(ctx, repository.Blobs(), manifest.Config.Digest.String(), oras.DefaultFetchBytesOptions)
	if err := cmp.Or(err, json.Unmarshal(text, &settings)); err != nil {
		return nil, err
	}
	image := &supervisor.Image{Name: name, ID: manifest.Config.Digest.String(), Digest: digest, Facts: factsOf(name, &settings.Config)}
	e.lastRead.Store(image)
	return image, nil
}

// askRegistry returns the digest of a name. It trusts a registry as far as the engine does.
func (e *Engine) askRegistry(ctx context.Context, name reference.Named, login auth.Credential) (*remote.Repository, string, error) {
	domain := reference.Domain(name)
	if domain == "localhost" {
		return nil, "", errNotInRegistry
	}
	info, err := e.api.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, "", e.failed(err)
	}
	known := cmp.Or(info.Info.RegistryConfig, &registry.ServiceConfig{}).IndexConfigs[domain]
	secure := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: known != nil && !known.Secure}
	if secure.RootCAs, err = x509.SystemCertPool(); err != nil {
		return nil, "", err
	}
	for _, path := range machine.System().Glob(filepath.Join(certificates[e.name], domain, "*.crt")) {
		text, _ := machine.SystemFile(path)
		secure.RootCAs.AppendCertsFromPEM([]byte(text))
	}
	repository, err := remote.NewRepository(name.Name())
	if err != nil {
		return nil, "", err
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
	return repository, found.Digest.String(), err
}
