package replica

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// Credentials are the certificates for the connections of a replica. Each is nil if no files are configured for it.
type Credentials struct{ Peers, Etcd, Store *transport.Credentials }

// NewCredentials loads the TLS files named in the configuration.
func NewCredentials(c config.Core, log hclog.Logger) (Credentials, error) {
	var read Credentials
	var ofPeers, ofEtcd, ofStore error
	read.Peers, ofPeers = c.TLS.Credentials(ofReplica, log)
	if errors.Is(ofPeers, fs.ErrNotExist) && c.CA != (config.CA{}) {
		ofPeers = fmt.Errorf("%w; to create this replicore process's certificate, run: replicore ca issue", ofPeers)
	}
	read.Etcd, ofEtcd = c.Etcd.TLS.Credentials(log)
	read.Store, ofStore = c.Store.TLS.Credentials(log)
	var ofAuthority error
	if load := authority(c.CA); load != nil {
		_, ofAuthority = load()
	}
	return read, errors.Join(wrap("tls", ofPeers), wrap("etcd.tls", ofEtcd), wrap("store.tls", ofStore), wrap("ca", ofAuthority))
}

func wrap(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", key, err)
}

func ofReplica(peer transport.Peer) error {
	if !peer.IsController() {
		return fmt.Errorf("the certificate is for %s, not for a replicore process", peer)
	}
	return nil
}

func (c Credentials) all() []*transport.Credentials {
	return []*transport.Credentials{c.Peers, c.Etcd, c.Store}
}

// Reload reads the TLS files again.
func (c Credentials) Reload() {
	for _, one := range c.all() {
		one.Reload()
	}
}

// OpenStore opens the configured primary store, which need not be reachable yet. The options supply the settings that are not part
// of the config file.
func OpenStore(c config.Core, options store.Config, credentials *transport.Credentials, log hclog.Logger) (store.Store, error) {
	settings := options
	settings.URL, settings.Database, settings.FinishedTTL = c.Store.URL, c.Store.Database, c.Runs.FinishedTTL
	settings.AuditTTL = c.Audit.TTL
	scheme, _, _ := strings.Cut(c.Store.URL, "://")
	switch scheme {
	case "mongodb", "mongodb+srv":
		connect := mongo.Config{Config: settings, Log: log.Named("store")}
		if credentials != nil {
			connect.TLS = credentials.ByName
		}
		return mongo.Open(connect)
	case "sqlite":
		return sqlite.Open(context.Background(), sqlite.Config{Config: settings, Log: log.Named("store")})
	}
	return nil, fmt.Errorf("%w: store.url begins with %q: write mongodb://… or sqlite:///…", store.ErrUnusable, scheme)
}

// Connect returns a client of the configured etcd. It calls onError, which may be nil, for every call that fails.
func Connect(c config.Etcd, credentials *transport.Credentials, onError func(method, code string)) (*clientv3.Client, error) {
	if len(c.Endpoints) == 0 {
		return nil, errors.New("the configuration has no etcd.endpoints: the replicore process embeds its etcd, which needs no maintenance")
	}
	password, err := c.Password()
	if err != nil {
		return nil, err
	}
	return etcd.Dial(etcd.DialConfig{Endpoints: c.Endpoints, Username: c.Username, Password: password, TLS: credentials.ByName, KeepAlive: time.Second,
		OnError: onError})
}

// connectEtcd connects to the configured etcd, or starts the embedded etcd. Open the store first, because the store's lock also
// protects the embedded etcd's directory.
func (r *Replica) connectEtcd(ctx context.Context) (client *clientv3.Client, err error) {
	onError := func(method, code string) { r.metrics.etcdErrors.WithLabelValues(method, code).Inc() }
	if !r.config.EmbedsEtcd() {
		return Connect(r.config.Etcd, r.config.Credentials.Etcd, onError)
	}
	if r.embedded, err = embedded.StartPrivate(ctx, r.config.Store.File()+".etcd"); err != nil {
		return nil, err
	}
	return etcd.Dial(etcd.DialConfig{Endpoints: []string{embedded.PrivateEndpoint}, Dialer: r.embedded.Dial, OnError: onError})
}
