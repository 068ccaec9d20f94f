package etcd_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// TestTheCertificatesOfMembersAreSeen includes expired certificates, which a normal client would reject.
func TestTheCertificatesOfMembersAreSeen(t *testing.T) {
	authority := transporttest.NewAuthority(t, "etcd")
	serve := func(expires time.Time) (endpoint string) {
		files := authority.Files(t, t.TempDir(), transport.Peer{Installation: "etcd", Controller: "etcd-1"}, func(c *x509.Certificate) { c.NotAfter = expires })
		pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
		if err != nil {
			t.Fatal(err)
		}
		listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = listener.Close() })
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_ = conn.(*tls.Conn).Handshake()
				_ = conn.Close()
			}
		}()
		return "https://" + listener.Addr().String()
	}
	now := time.Now().UTC().Truncate(time.Second)
	valid, expired := serve(now.Add(time.Hour)), serve(now.Add(-time.Minute))
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	members := &etcd.MemberCertificates{Endpoints: []string{valid, expired, "https://" + silent.Addr().String(), "http://127.0.0.1:1"}}
	for range 2 { // the second result comes from the cache
		got := members.Expire(t.Context())
		if len(got) != 2 || !got[valid].NotAfter.Equal(now.Add(time.Hour)) || !got[expired].NotAfter.Equal(now.Add(-time.Minute)) {
			t.Errorf("%v; now is %s", got, now)
		}
	}
}
