//go:build integration

package identity

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// TestCertificatesAndRootsAreReplacedDuringARun rotates certificates while a run works on one node at a time. It replaces the
// certificates of all programs, then switches to a new root certificate, and finally removes the old root.
func TestCertificatesAndRootsAreReplacedDuringARun(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 4, TLS: true})
	run := in.begin("8")

	before := in.serials()
	for _, m := range in.members() {
		in.issue(in.Peers, in.subject(m), in.kind(m)...)
	}
	wait.For(in.T, "all programs have new certificates without a signal", func() error { return in.replaced(before) })

	in.issue(in.ForEtcd, in.Etcds[0].Name)
	in.issue(in.ForEtcd, cluster.Tester, "--ttl", "48h")
	certificate, _ := in.ForEtcd.Pair(cluster.Tester)
	wait.For(in.T, "the replicas tell how long their new certificate for etcd is valid", func() error {
		for _, m := range in.Replicas {
			if left, err := in.expiry(m, certificate); err != nil || left > 48*time.Hour || left < 47*time.Hour {
				return fmt.Errorf("%s: %s, %w", m.Name, left, err)
			}
		}
		return nil
	})

	next, err := cluster.NewAuthority(t.Context(), in.Programs, filepath.Join(in.Dir, "next-ca"), "test")
	if err != nil {
		t.Fatal(err)
	}
	in.issue(next, cluster.Tester)
	in.adopt(next, cluster.Tester, "next")
	old, new := in.read(in.Peers.Roots()), in.read(next.Roots())
	in.trust(old + new)
	wait.For(in.T, "all programs trust the new root too", func() error {
		for _, m := range in.members() {
			if _, err := status(in.Peers.Client("next"), m.URL+"/healthz"); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
		}
		return nil
	})
	before = in.serials()
	for _, m := range in.members() {
		in.issue(next, in.subject(m), in.kind(m)...)
		in.adopt(next, in.subject(m), in.subject(m))
		m.Reload()
	}
	wait.For(in.T, "all programs have certificates of the new authority", func() error { return in.replaced(before) })
	in.trust(new)
	wait.For(in.T, "no program trusts the old root", func() error {
		for _, m := range in.members() {
			if got, err := status(in.Peers.Client(cluster.Tester), m.URL+"/healthz"); err == nil {
				return fmt.Errorf("%s answers %d", m.Name, got)
			}
		}
		return nil
	})

	if now, err := in.client().Run(t.Context(), run.ID); err != nil || now.State.Final() {
		t.Errorf("the run ended too early to show anything: %s, %v", now.State, err)
	}
	in.done(run.ID)
	in.startedOnce(1)
}

// subject returns the name on a program's certificate. kind() returns the arguments for issuing that certificate.
func (in installation) subject(m *cluster.Member) string {
	for i, agent := range in.Agents {
		if agent == m {
			return in.Cluster + "/" + in.Nodes[i]
		}
	}
	return m.Name
}

func (in installation) kind(m *cluster.Member) []string {
	if in.subject(m) != m.Name {
		return []string{"--node"}
	}
	return nil
}

// adopt overwrites one of the installation's certificates, and its key, with a pair from another authority.
func (in installation) adopt(from *cluster.Authority, name, as string) {
	in.T.Helper()
	certificate, key := from.Pair(name)
	toCertificate, toKey := in.Peers.Pair(as)
	in.write(toKey, in.read(key))
	in.write(toCertificate, in.read(certificate))
}

// trust makes all programs trust the given root certificates.
func (in installation) trust(roots string) {
	in.T.Helper()
	in.write(in.Peers.Roots(), roots)
	for _, m := range in.members() {
		m.Reload()
	}
}

// serials returns the serial number of each program's certificate, by program name.
func (in installation) serials() map[string]string {
	in.T.Helper()
	serials := map[string]string{}
	for _, m := range in.members() {
		conn, err := tls.Dial("tcp", m.URL[len("https://"):], &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			in.T.Fatalf("%s: %v", m.Name, err)
		}
		serials[m.Name] = conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
		_ = conn.Close()
	}
	return serials
}

func (in installation) replaced(before map[string]string) error {
	for name, serial := range in.serials() {
		if serial == before[name] {
			return fmt.Errorf("%s has the old one", name)
		}
	}
	return nil
}

// expiry reads the remaining lifetime of a certificate from a replica's metrics.
func (in installation) expiry(m *cluster.Member, certificate string) (time.Duration, error) {
	seconds, err := in.metric(m, fmt.Sprintf("replicante_cert_expiry_seconds{certificate=%q}", certificate))
	return time.Duration(seconds * float64(time.Second)), err
}

// metric returns the value of one series of a replica.
func (in installation) metric(m *cluster.Member, series string) (float64, error) {
	request, err := http.NewRequestWithContext(in.T.Context(), http.MethodGet, m.URL+"/metrics", nil)
	in.Must(err)
	request.Header.Set("Authorization", "Bearer "+in.Token)
	response, err := in.Peers.Client("").Do(request)
	if err != nil {
		return 0, err
	}
	defer func() { _ = response.Body.Close() }()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), series+" "); ok {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, fmt.Errorf("there is no metric %s", series)
}
