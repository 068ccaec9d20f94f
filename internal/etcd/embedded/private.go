package embedded

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"sync"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

// PrivateEndpoint is the placeholder endpoint for clients of a Private etcd.
const PrivateEndpoint = "http://embedded"

// Private is an etcd that only this process can reach: it has no port and no socket.
type Private struct {
	etcd    *embed.Etcd
	pipes   *bufconn.Listener
	grpc    *grpc.Server
	serving sync.WaitGroup
}

// StartPrivate starts an empty etcd in dir, which it clears first.
func StartPrivate(ctx context.Context, dir string) (*Private, error) {
	c := embed.NewConfig()
	c.ListenClientUrls, c.ListenPeerUrls = nil, nil
	c.AdvertiseClientUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	server, err := start(ctx, dir, c)
	if err != nil {
		return nil, err
	}
	const buffer = 256 << 10
	p := &Private{etcd: server, pipes: bufconn.Listen(buffer), grpc: v3rpc.Server(server.Server, nil, nil)}
	p.serving.Go(func() { _ = p.grpc.Serve(p.pipes) }) // Serve fails only when the server is stopped
	return p, nil
}

// Dial opens an in-memory connection to the etcd. It ignores the address.
func (p *Private) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return p.pipes.DialContext(ctx)
}

// Wait returns nil when ctx ends, or an error if etcd ends first.
func (p *Private) Wait(ctx context.Context) error {
	select {
	case <-p.etcd.Server.StopNotify():
		return errors.New("the embedded etcd has stopped")
	case <-ctx.Done():
		return nil
	}
}

// Close stops the etcd and removes its files.
func (p *Private) Close() error {
	p.grpc.Stop()
	p.serving.Wait()
	p.etcd.Close()
	return os.RemoveAll(p.etcd.Config().Dir)
}
