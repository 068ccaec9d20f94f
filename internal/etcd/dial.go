package etcd

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/replicante-io/playbooks/internal/failpoint"
)

// DialConfig says how to reach etcd.
type DialConfig struct {
	Endpoints []string // all http or all https
	Username  string   // "" for none
	Password  string
	// TLS returns the configuration for each new HTTPS connection. If it is nil, the system's roots are trusted.
	TLS func() *tls.Config
	// KeepAlive is the idle time before the kernel sends TCP keepalive probes, in whole seconds. If it is 0, the system default of
	// hours applies.
	KeepAlive time.Duration
	// Dialer replaces the default network dialer. It may be nil.
	Dialer func(ctx context.Context, address string) (net.Conn, error)
	// OnError is called for every failed etcd call, with the method name and the gRPC code. It may be nil.
	OnError func(method, code string)
}

// Dial returns a client. It does not wait for etcd, except to log in if Username is set. The client detects a hung member within
// seconds, and reconnects to a recovered member within two seconds.
func Dial(c DialConfig) (*clientv3.Client, error) {
	config := clientv3.Config{
		Endpoints:            c.Endpoints,
		Username:             c.Username,
		Password:             c.Password,
		DialTimeout:          5 * time.Second,
		DialKeepAliveTime:    3 * time.Second,
		DialKeepAliveTimeout: 2 * time.Second, // also the TCP timeout for unacknowledged data
		Logger:               zap.NewNop(),    // relevant failures are returned as errors
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{
			// The library's default grows to two minutes.
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second},
			MinConnectTimeout: 2 * time.Second,
		})},
	}
	secure := connector{insecure.NewCredentials(), insecure.NewCredentials, c.KeepAlive}
	if len(c.Endpoints) > 0 && strings.HasPrefix(c.Endpoints[0], "https://") {
		if c.TLS == nil {
			c.TLS = func() *tls.Config { return &tls.Config{MinVersion: tls.VersionTLS12} }
		}
		config.TLS = c.TLS()
		secure.latest = func() credentials.TransportCredentials { return credentials.NewTLS(c.TLS()) }
		secure.TransportCredentials = secure.latest()
	}
	config.DialOptions = append(config.DialOptions, grpc.WithTransportCredentials(secure))
	if c.Dialer != nil {
		config.DialOptions = append(config.DialOptions, grpc.WithContextDialer(c.Dialer))
	} else {
		config.DialOptions = failpoint.Wrap(failpoint.EtcdOptions, config.DialOptions)
	}
	if c.Username != "" {
		config.DialOptions = append(config.DialOptions, logInWithoutToken(config))
	}
	if c.OnError != nil {
		config.DialOptions = append(config.DialOptions, reportErrors(c.OnError)...)
	}
	client, err := clientv3.New(config)
	if err != nil {
		return nil, fmt.Errorf("connect to etcd at %s: %w", strings.Join(c.Endpoints, ", "), err)
	}
	return client, nil
}

// logInWithoutToken makes each login use a separate connection. On the client's own connection, the login would carry the previous
// token, which etcd 3.4 checks first. If etcd has been recreated since it issued that token, the check blocks until the new etcd
// has had as many changes as the old one.
func logInWithoutToken(config clientv3.Config) grpc.DialOption {
	config.Username, config.Password = "", ""
	config.DialOptions = slices.Clone(config.DialOptions)
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, answer any, conn *grpc.ClientConn,
		call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if method == pb.Auth_Authenticate_FullMethodName {
			anonymous, err := clientv3.New(config)
			if err != nil {
				return err
			}
			defer func() { _ = anonymous.Close() }()
			conn = anonymous.ActiveConnection()
		}
		return call(ctx, method, request, answer, conn, opts...)
	})
}

// connector is a set of gRPC transport credentials that uses the latest TLS configuration for each new connection.
type connector struct {
	credentials.TransportCredentials
	latest    func() credentials.TransportCredentials
	keepAlive time.Duration
}

func (c connector) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if tcp, ok := conn.(*net.TCPConn); ok && c.keepAlive > 0 {
		if err := tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: c.keepAlive, Interval: time.Second}); err != nil {
			return nil, nil, err
		}
	}
	return c.latest().ClientHandshake(ctx, authority, conn)
}

func (c connector) Clone() credentials.TransportCredentials { return c }
