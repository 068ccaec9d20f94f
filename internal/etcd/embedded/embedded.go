// Package embedded runs a single-member etcd inside this process. It is not durable: it starts empty, never calls fsync, and
// compacts old revisions within minutes.
package embedded

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
)

// startTimeout is how long the embedded etcd may take to start, on a busy machine.
const startTimeout = 60 * time.Second

// Etcd is a running etcd. Close stops it, and Err reports if it stops unexpectedly.
type Etcd struct {
	*embed.Etcd
	Endpoint string // URL for clients
}

// Start clears dir and starts a single-member etcd there, which serves on listen. It skips fsync, because the next start discards
// the data anyway.
func Start(ctx context.Context, dir, listen string) (*Etcd, error) {
	return startAt(ctx, dir, url.URL{Scheme: "http", Host: listen}, embed.NewConfig())
}

// StartTLS starts an embedded etcd that requires client certificates signed by a root in caFile. All files are PEM.
func StartTLS(ctx context.Context, dir, listen, certFile, keyFile, caFile string) (*Etcd, error) {
	c := embed.NewConfig()
	c.ClientTLSInfo.CertFile, c.ClientTLSInfo.KeyFile, c.ClientTLSInfo.TrustedCAFile = certFile, keyFile, caFile
	c.ClientTLSInfo.ClientCertAuth = true
	return startAt(ctx, dir, url.URL{Scheme: "https", Host: listen}, c)
}

func startAt(ctx context.Context, dir string, address url.URL, c *embed.Config) (*Etcd, error) {
	c.ListenClientUrls, c.AdvertiseClientUrls, c.ListenPeerUrls = []url.URL{address}, []url.URL{address}, nil
	server, err := start(ctx, dir, c)
	if err != nil {
		return nil, err
	}
	return &Etcd{Etcd: server, Endpoint: address.Scheme + "://" + server.Clients[0].Addr().String()}, nil
}

// init shrinks etcd's WAL files, because etcd preallocates two and they default to 64 MB each. etcd reads the variable without a
// lock, so it must be set before any etcd starts.
func init() { wal.SegmentSizeBytes = logFileSize }

func start(ctx context.Context, dir string, c *embed.Config) (*embed.Etcd, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("clear the embedded etcd: %w", err)
	}
	if err := checkDisk(dir); err != nil {
		return nil, err
	}
	c.Name, c.Dir = "embedded", dir
	c.AdvertisePeerUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}} // there are no peers, and nothing listens for them
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	// Disable the HTTP gateway. It accepts requests from any web origin and for any host name, and our clients do not use it.
	c.EnableGRPCGateway = false
	c.HostWhitelist = map[string]struct{}{"127.0.0.1": {}, "localhost": {}, "::1": {}}
	c.CORS = map[string]struct{}{"http://127.0.0.1": {}}
	c.UnsafeNoFsync = true
	c.BcryptCost = 4                 // the minimum, because there are no real passwords to protect
	c.TickMs, c.ElectionMs = 20, 200 // a single member does not have to wait for votes
	c.AutoCompactionMode, c.AutoCompactionRetention = "periodic", "1m"
	c.SnapshotCount, c.SnapshotCatchUpEntries, c.MaxSnapFiles, c.MaxWalFiles = 1000, 100, 1, 1
	c.QuotaBackendBytes = -1 // no quota, because an operator could not clear the alarm
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(fatalLogger(dir))
	server, err := embed.StartEtcd(c)
	if err != nil {
		return nil, fmt.Errorf("start the embedded etcd: %w", err)
	}
	late := time.NewTimer(startTimeout)
	defer late.Stop()
	select {
	case <-server.Server.ReadyNotify():
		return server, nil
	case err = <-server.Err():
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-late.C:
		err = errors.New("it is not ready after " + startTimeout.String())
	}
	server.Close()
	return nil, fmt.Errorf("start the embedded etcd: %w", err)
}
