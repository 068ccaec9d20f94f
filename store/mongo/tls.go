package mongo

import (
	"context"
	"crypto/tls"
	"net"

	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// dialWithTLS calls current() to get the TLS configuration for each new connection. The driver's own TLS support would use one fixed
// configuration for all connections.
func dialWithTLS(opts *options.ClientOptions, current func() *tls.Config) {
	next := opts.Dialer
	if next == nil {
		next = &net.Dialer{Timeout: selectionTimeout}
	}
	opts.SetTLSConfig(nil).SetDialer(tlsDialer{next, current})
}

type tlsDialer struct {
	next    options.ContextDialer
	current func() *tls.Config
}

// DialContext implements options.ContextDialer.
func (d tlsDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.next.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	config := d.current()
	if config.ServerName, _, err = net.SplitHostPort(address); err != nil {
		config.ServerName = address
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}
