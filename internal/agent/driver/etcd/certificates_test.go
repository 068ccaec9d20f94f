//go:build outside

package etcd

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// startSecurePeers starts three members with agents. The flags secure their peer ports.
func startSecurePeers(l *drivertest.Lab, flags ...string) *drivertest.Fleet {
	var peers []string
	for i := range 3 {
		peers = append(peers, fmt.Sprintf("etcd-%d=https://%s", i+1, testenv.FreeAddress(l)))
	}
	for _, peer := range peers {
		name, url, _ := strings.Cut(peer, "=")
		address := testenv.FreeAddress(l)
		l.Server(&drivertest.Server{Name: name, Datastore: "driver: etcd, address: '" + address + "'", Command: append([]string{testenv.Program(l, "etcd", "etcd"),
			"--name", name, "--data-dir", filepath.Join(l.Dir, name), "--pre-vote", "--election-timeout", "3000", "--initial-cluster", strings.Join(peers, ","),
			"--listen-client-urls", "http://" + address, "--advertise-client-urls", "http://" + address, "--listen-peer-urls", url, "--initial-advertise-peer-urls", url}, flags...)})
	}
	f := l.Attach()
	f.AwaitHealthy()
	return f
}

// startVerifyingPeers also returns a function that replaces the peer certificate of all members.
func startVerifyingPeers(t *testing.T) (*drivertest.Fleet, func(until time.Time) transport.TLSFiles) {
	l, authority := drivertest.NewLab(t), transporttest.NewAuthority(t, "peers")
	issue := func(until time.Time) transport.TLSFiles {
		dir := filepath.Dir(l.WriteFile("peer/keep", ""))
		return authority.Files(t, dir, transport.Peer{}, func(c *x509.Certificate) { c.NotBefore, c.NotAfter = until.Add(-2*time.Hour), until })
	}
	files := issue(time.Now().Add(time.Hour))
	return startSecurePeers(l, "--peer-cert-file", files.CertFile, "--peer-key-file", files.KeyFile, "--peer-trusted-ca-file", files.CAFile, "--peer-client-cert-auth"), issue
}

func TestNoMemberIsStoppedUntilItsExpiredPeerCertificateIsRenewed(t *testing.T) {
	t.Parallel()
	f, issue := startVerifyingPeers(t)
	defer f.ShowIfFailed()
	start := []string{"run", "start", drivertest.Quick, "--yes"}
	ended := time.Now().Add(-time.Hour)
	issue(ended)
	if refused := f.Try("", nil, start...); refused.Exit == 0 || !strings.Contains(refused.Stderr, "certificate of its peer port expired") {
		t.Fatalf("want the start refused for the certificate; got %+v", refused)
	}
	for _, s := range f.Lab.Servers {
		f.AwaitCertificate(s, ended, false)
		f.AwaitHarm(s, "peer port expired")
	}
	issue(time.Now().Add(time.Hour))
	var run record.Run
	f.Read(&run, start...)
	f.AwaitDone(run.ID)
	for _, s := range f.Lab.Servers {
		f.AwaitNoHarm(s)
	}
}

func TestAnExpiredAutomaticPeerCertificateDoesNoHarm(t *testing.T) {
	t.Parallel()
	l, ended := drivertest.NewLab(t), time.Now().Add(-time.Hour)
	for _, name := range []string{"etcd-1", "etcd-2", "etcd-3"} { // etcd reuses the certificate that it finds in this folder
		transporttest.NewAuthority(t, name).Files(t, filepath.Dir(l.WriteFile(name+"/fixtures/peer/cert.pem", "")), transport.Peer{},
			func(c *x509.Certificate) {
				c.NotBefore, c.NotAfter, c.Subject = ended.Add(-time.Hour), ended, pkix.Name{Organization: []string{"etcd"}}
			})
	}
	f := startSecurePeers(l, "--peer-auto-tls")
	defer f.ShowIfFailed()
	for _, s := range l.Servers {
		f.AwaitNoHarm(s)
		if got := f.Node(s).Upkeep.Certificates; len(got) > 0 {
			t.Errorf("want no certificate reported, because nobody verifies it; got %+v", got)
		}
	}
	f.AwaitDone(f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID}).ID)
}
