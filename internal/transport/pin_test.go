package transport_test

import (
	"crypto/x509"
	"os"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

func TestTheRootOfAReplicaIsFoundByWhoHasNoneYet(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	find := func(peer transport.Peer) (*x509.Certificate, error) {
		files := trusting(prod.Files(t, t.TempDir(), peer))
		chain, err := os.ReadFile(files.CertFile)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(files.CertFile, append(chain, prod.PEM()...), 0o600); err != nil {
			t.Fatal(err)
		}
		address := listen(t, transport.ServerConfig{TLS: credentials(t, files)})
		return transport.FindRoot(t.Context(), address, func(*x509.Certificate) bool { return true })
	}
	if root, err := find(prod.Controller("core-1")); err != nil || !root.IsCA {
		t.Errorf("of a replica: %v, %v", root, err)
	}
	if _, err := find(prod.Node("orders", "redis-1")); err == nil {
		t.Error("a node is taken for a replica")
	}
}
