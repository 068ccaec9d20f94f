package driver

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// ClientPort names the port at Config.Address.
const ClientPort = "client port"

// Presented is what one port of the node's own server shows to a new TLS connection.
type Presented struct {
	Port string // a noun phrase, such as "peer port"
	// Chain begins with the server's certificate, and has not been verified. It is empty if the port could not be read.
	Chain []*x509.Certificate
	// PeersVerify is true if the other members are known to reject the certificate once it has expired. See Kind.PeersVerify.
	PeersVerify bool
}

// Presented reads the certificates at c.Address. It returns nil if that address has no TLS. See ReadChain for startTLS.
func (c Config) Presented(ctx context.Context, port string, startTLS func(net.Conn) error) []Presented {
	config := c.TLSFor(c.Address)
	if config == nil {
		return nil
	}
	return []Presented{{Port: port, Chain: c.ReadChain(ctx, c.Address, config, startTLS)}}
}

// ReadChain returns the certificates that a server presents, or nil. It verifies nothing, and therefore sends nothing after the
// handshake. If the protocol begins in plain text, startTLS asks the server to switch to TLS. Otherwise startTLS is nil.
func (c Config) ReadChain(ctx context.Context, address string, config *tls.Config, startTLS func(net.Conn) error) (chain []*x509.Certificate) {
	conn, err := c.Connect(ctx, address)
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if startTLS != nil && startTLS(conn) != nil {
		return nil
	}
	config = config.Clone()
	config.InsecureSkipVerify, config.ClientSessionCache = true, nil // a resumed session would repeat an old certificate
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chain = state.PeerCertificates // the server may yet reject the client
		return nil
	}
	if secure := tls.Client(conn, config); secure.Handshake() == nil {
		// Closing a socket with unread session tickets would reset the connection, and the server would log that.
		_ = secure.CloseWrite()
		_ = conn.SetReadDeadline(time.Now().Add(250 * time.Millisecond))
		_, _ = io.Copy(io.Discard, conn)
	}
	return chain
}

// Distrusts reports whether a file of authorities has issued no certificate of a chain. It is false for a self-signed certificate, which
// says nothing about those of the other members.
func Distrusts(authorities []byte, chain []*x509.Certificate) bool {
	trusted := needs.ParseCertificates(authorities)
	return len(trusted) > 0 && len(chain) > 0 && !bytes.Equal(chain[0].RawIssuer, chain[0].RawSubject) && !slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(trusted, func(a *x509.Certificate) bool {
			return a.Equal(c) || a.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
		})
	})
}
