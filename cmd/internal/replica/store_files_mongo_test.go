//go:build integration

package replica_test

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/transporttest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The test moves MongoDB and the replica to a new CA. It cuts all connections after each step, so that new connections must use
// the current files.
func TestCertificatesAndRootsForMongoDBAreReplacedWithoutARestart(t *testing.T) {
	// This call must come first, because etcdtest.Start changes the working directory.
	program := testenv.Mongod(t)
	old, next := transporttest.NewAuthority(t, "old"), transporttest.NewAuthority(t, "next")
	both := bytes.Join([][]byte{old.PEM(), next.PEM()}, nil)
	server, ours := t.TempDir(), t.TempDir()
	ofServer, files := old.Files(t, server, transport.Peer{}), old.Files(t, ours, transport.Peer{})
	set, err := cluster.StartSecureReplicaSet(program, t.TempDir(),
		cluster.TLSFiles{Certificate: ofServer.CertFile, Key: ofServer.KeyFile, Clients: ofServer.CAFile}, "replicante", "replicante", "secret")
	t.Cleanup(set.Stop)
	if err != nil {
		t.Fatal(err)
	}
	write := func(file string, content []byte) {
		t.Helper()
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	etcds := etcdtest.Start(t, 1)
	etcd, _ := etcdtest.Dial(t, etcds)
	i := &installation{t: t, cluster: etcds, etcd: etcd, prefix: "/files"}
	c := i.config("core-1", set.URL)
	c.Store = config.Store{URL: set.URL, Database: "replicante", TLS: config.Files{CertFile: files.CertFile, KeyFile: files.KeyFile, CAFile: files.CAFile}}
	if c.Credentials, err = replica.NewCredentials(c.Core, c.Log); err != nil {
		t.Fatal(err)
	}
	r := i.start(c, nil)
	r.ready()
	stores := func(when string) {
		t.Helper()
		set.Members[0].CutTLS()
		text := strings.Replace(book, "name: ping}", fmt.Sprintf("name: ping, version: %q}", when), 1)
		if _, err := r.plane.Apply(t.Context(), []client.File{{Name: "ping.yaml", Data: []byte(text)}}); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
	}
	stores("before")

	write(files.CAFile, both)
	write(ofServer.CAFile, both)
	changed := time.Now()
	wait.Until(t, "the replica trusts the next root too", func() bool {
		_, metrics := get(t, r.url+"/metrics")
		return strings.Contains(metrics, "root of next")
	})
	t.Logf("the roots were read %s after they had changed", time.Since(changed))
	next.Files(t, server, transport.Peer{})
	write(ofServer.CAFile, both)
	stores("the server has a certificate of the next authority")

	next.Files(t, ours, transport.Peer{}, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Minute), time.Now().Add(1e6*time.Second)
	})
	changed = time.Now()
	wait.Until(t, "the replica has its next certificate, and trusts the next root only", func() bool {
		_, metrics := get(t, r.url+"/metrics")
		return !strings.Contains(metrics, "root of old") && strings.Contains(metrics, fmt.Sprintf("{certificate=%q} 999", files.CertFile))
	})
	t.Logf("the certificate was read %s after it had changed", time.Since(changed))
	write(ofServer.CAFile, next.PEM())
	stores("the server trusts the next authority only")
}
