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
	// TLS is for one connection to endpoints that are https; nil: the roots of the system are trusted.
	TLS func() *tls.Config
	// KeepAlive is after how much silence the kernel makes sure that a member's machine is there, in whole seconds; 0: after hours.
	KeepAlive time.Duration
	// Dialer makes the connections, if they are not those of the network. It may be nil.
	Dialer func(ctx context.Context, address string) (net.Conn, error)
	// OnError is called for every call that etcd did not carry out, with the method's name and gRPC's code. It may be nil.
	OnError func(method, code string)
}

// Dial returns a client. It does not wait for etcd, except to log in with a user name. A member that hangs is noticed
// within seconds; one that has recovered is tried again within two.
func Dial(c DialConfig) (*clientv3.Client, error) {
	config := clientv3.Config{
		Endpoints:            c.Endpoints,
		Username:             c.Username,
		Password:             c.Password,
		DialTimeout:          5 * time.Second,
		DialKeepAliveTime:    3 * time.Second,
		DialKeepAliveTimeout: 2 * time.Second, // also for the other machine to acknowledge what is sent to it
		Logger:               zap.NewNop(),    // what matters is returned as an error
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
	}
	if c.Username != "" {
		config.DialOptions = append(config.DialOptions, logInWithoutToken(config))
	}
	if c.OnError != nil {
		config.DialOptions = append(config.DialOptions, reportErrors(c.OnError)...)
	}
	config.DialOptions = failpoint.Wrap(failpoint.EtcdOptions, config.DialOptions)
	client, err := clientv3.New(config)
	if err != nil {
		return nil, fmt.Errorf("connect to etcd at %s: %w", strings.Join(c.Endpoints, ", "), err)
	}
	return client, nil
}

// logInWithoutToken has each login use a connection of its own. On that of the client it would carry the client's last token, which etcd 3.4
// checks first; and if that is from an etcd that was set up again since, it waits until the new one has had as many changes as the old.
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

// connector are credentials by which each connection is made with those that are current then.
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
