package main

import (
	"crypto/tls"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
)

func TestTheAuthoritysFilesAreThoseThatReplicasAndAgentsNeed(t *testing.T) {
	dir := t.TempDir()
	authority, out := filepath.Join(dir, "ca"), filepath.Join(dir, "tls")
	if _, err, _ := run(t, "ca", "init", "--dir", authority, "--installation", "orders"); err != nil {
		t.Fatal(err)
	}
	if _, err, _ := run(t, "ca", "init", "--dir", authority); err == nil || !strings.Contains(err.Error(), "--new-issuing-key") {
		t.Errorf("a second authority replaces the first: %v", err)
	}
	for name, want := range map[string]transport.Peer{
		"core-1":      {Installation: "orders", Controller: "core-1"},
		"shop/node-1": {Installation: "orders", Cluster: "shop", Node: "node-1"},
	} {
		args := []string{"ca", "issue", name, "--dir", authority, "--out", out}
		if want.IsController() {
			args = append(args, "--host", "127.0.0.1")
		} else {
			args = append(args, "--node")
		}
		if printed, err, _ := run(t, args...); err != nil || !strings.HasPrefix(printed, "tls: {cert_file: ") {
			t.Fatalf("%s: %q, %v", name, printed, err)
		}
		base := filepath.Join(out, strings.ReplaceAll(name, "/", "-"))
		files := transport.TLSFiles{CertFile: base + ".crt", KeyFile: base + ".key", CAFile: filepath.Join(out, "ca.crt"),
			Self: func(transport.Peer) error { return nil }}
		credentials, err := transport.NewCredentials(files, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		if credentials.Self() != want {
			t.Errorf("%s is for %s", name, credentials.Self())
		}
	}
	for _, args := range [][]string{{"a/b", "--host", "x"}, {"a", "--node", "--host", "x"}, {"a"}, {"a/..", "--node", "--host", "x"}} {
		if _, err, _ := run(t, append([]string{"ca", "issue", "--dir", authority, "--out", out}, args...)...); err == nil {
			t.Errorf("%v has a certificate", args)
		}
	}
	if printed, err, _ := run(t, "ca", "show", "--dir", authority, filepath.Join(out, "core-1.crt")); err != nil || !strings.Contains(printed, "spiffe://orders/controller/core-1") {
		t.Errorf("want the name of core-1; got %q, %v", printed, err)
	}
}

func TestAReplicaRenewsItsOwnCertificateAfterANewIssuingKey(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	t.Setenv("RCTL_CONFIG", filepath.Join(t.TempDir(), "config.yaml"))
	_, err, _ := run(t, "init", "--dir", dir, "--host", "127.0.0.1")
	must(err)
	core, err := config.LoadCore(filepath.Join(dir, "replicore.yaml"), nil)
	must(err)
	authority := filepath.Dir(core.CA.CertFile)
	old, err := ca.LoadIssuing(authority)
	must(err)
	expired, key, err := old.IssuePair(ca.Subject{Path: "/controller/core"}, time.Minute, time.Now().Add(-2*time.Minute))
	must(err)
	must(ca.SavePair(core.TLS.CertFile, expired, core.TLS.KeyFile, key))
	_, err, _ = run(t, "ca", "init", "--new-issuing-key", "--dir", authority)
	must(err)

	replica.RenewExpired(t.Context(), core, hclog.New(&hclog.LoggerOptions{Output: t.Output()}))
	renewed, err := tls.LoadX509KeyPair(core.TLS.CertFile, core.TLS.KeyFile)
	must(err)
	issuing, err := ca.LoadIssuing(authority)
	must(err)
	if err := renewed.Leaf.CheckSignatureFrom(issuing.Certificate()); err != nil || renewed.Leaf.NotAfter.Before(time.Now()) {
		t.Errorf("want a valid certificate from the new issuing key; got one until %s: %v", renewed.Leaf.NotAfter, err)
	}
}
