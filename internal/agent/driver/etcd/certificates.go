package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

const peerPort = "peer port"

func (e *etcd) Certificates(ctx context.Context) []driver.Presented {
	asking, cancel := driver.PeerContext(ctx)
	defer cancel()
	ports := e.config.Presented(asking, driver.ClientPort, nil)
	c := e.lastCluster.Load()
	if c == nil {
		return append(ports, driver.Presented{Port: peerPort})
	}
	for _, url := range c.self.PeerURLs {
		if address, secure := strings.CutPrefix(url, "https://"); secure {
			return append(ports, e.readPeerPort(ctx, address, len(c.all) > 1)...)
		}
	}
	return ports
}

// readPeerPort also finds out whether the peers verify the certificate. Only a member with --peer-auto-tls verifies nothing, and such
// a member cannot connect to a port that demands a trusted client certificate. So a port that demands a client certificate proves that
// the peers verify.
func (e *etcd) readPeerPort(ctx context.Context, address string, hasPeers bool) []driver.Presented {
	config := cmp.Or(e.config.TLSFor(address), &tls.Config{MinVersion: tls.VersionTLS12})
	config.ServerName, _, _ = net.SplitHostPort(address)
	var demanded bool
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		demanded = true
		if own := config.Certificates; len(own) > 0 && request.SupportsCertificate(&own[0]) == nil {
			return &own[0], nil // etcd logs each connection that it rejects
		}
		return new(tls.Certificate), nil
	}
	chain := e.config.ReadChain(ctx, address, config, nil)
	if !demanded && len(chain) == 1 && chain[0].Subject.String() == "O=etcd" {
		return nil // --peer-auto-tls has made this certificate, and its expiry has no effect
	}
	return []driver.Presented{{Port: peerPort, Chain: chain, PeersVerify: demanded && hasPeers}}
}
