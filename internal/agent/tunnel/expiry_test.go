package tunnel_test

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAnIdleTunnelIsReplacedWhenTheCertificateThatItBeganWithExpires(t *testing.T) {
	t.Parallel()
	p := newPlane(t)
	// The certificate must outlast the dial and the renewal. On a busy machine, retry with a longer lifetime.
	for lifetime := 2 * time.Second; !replacedAfterExpiry(t, p, lifetime); lifetime *= 2 {
		if lifetime > time.Minute {
			t.Fatalf("the agent does not connect within %s", lifetime)
		}
	}
}

// replacedAfterExpiry returns false without asserting anything if the certificate expires during the setup.
func replacedAfterExpiry(t *testing.T, p *plane, lifetime time.Duration) bool {
	name := lifetime.String()
	dir, peer := t.TempDir(), p.authority.Controller(name)
	end := time.Now().Add(lifetime).Truncate(time.Second)
	files := p.authority.Files(t, dir, peer, func(c *x509.Certificate) { c.NotBefore, c.NotAfter = end.Add(-time.Hour), end })
	files.Self = func(transport.Peer) error { return nil }
	credentials, err := transport.NewCredentials(files, nil)
	if time.Now().After(end) {
		return false
	} else if err != nil {
		t.Fatal(err)
	}
	holder := p.replicaWith(name, credentials)
	defer holder.kill()
	a := p.agent(name, false, holder.url)
	defer a.stop()
	wait.Until(t, "the agent connects", func() bool { return p.holder(a) != "" || time.Now().After(end) })
	first := p.key(a).Connection
	p.authority.Files(t, dir, peer)
	if credentials.Reload(); time.Now().After(end) {
		return false
	}

	wait.Until(t, "the key names another tunnel", func() bool {
		now := p.key(a).Connection
		return now != nil && now.Number > first.Number
	})
	if _, err := holder.agents.NodeInfo(t.Context(), a.Agent); err != nil {
		t.Errorf("the first request after the expiry: %v", err)
	}
	return true
}
