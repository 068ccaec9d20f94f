package tunnel_test

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
)

func TestAnIdleTunnelIsReplacedWhenTheCertificateThatItBeganWithExpires(t *testing.T) {
	t.Parallel()
	p := newPlane(t)
	dir, peer := t.TempDir(), p.authority.Controller("holder")
	end := time.Now().Add(3 * time.Second).Truncate(time.Second)
	files := p.authority.Files(t, dir, peer, func(c *x509.Certificate) { c.NotBefore, c.NotAfter = end.Add(-time.Hour), end })
	files.Self = func(transport.Peer) error { return nil }
	credentials, err := transport.NewCredentials(files, nil)
	if err != nil {
		t.Fatal(err)
	}
	holder := p.replicaWith("holder", credentials)
	a := p.agent("n", false, holder.url)
	p.await("the agent has connected, or the machine is too slow for that", func() bool { return p.holder(a) != "" || time.Now().After(end) })
	first := p.key(a).Connection
	if first == nil {
		t.Skip("SKIPPED: the certificate has expired before the agent has connected")
	}
	p.authority.Files(t, dir, peer)
	credentials.Reload()

	p.await("the key names another tunnel", func() bool {
		now := p.key(a).Connection
		return now != nil && now.Number > first.Number
	})
	if _, err := holder.agents.NodeInfo(t.Context(), a.Agent); err != nil {
		t.Errorf("the first request after the expiry: %v", err)
	}
}
