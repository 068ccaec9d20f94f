package drivertest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// This file checks what agents report about the next start and the certificates, without being asked by a plan.

// AwaitHarm waits until a node reports a harm whose cause contains the text.
func (f *Fleet) AwaitHarm(s *Server, cause string) {
	f.T.Helper()
	f.AwaitNode(s, "reports a harm with "+cause, func(n record.Node) bool {
		return hasPredicted(n) && slices.ContainsFunc(n.Upkeep.NextStart.Harms, func(h record.Harm) bool { return strings.Contains(h.Cause, cause) })
	})
}

// AwaitNoHarm waits until a node reports a prediction without a harm.
func (f *Fleet) AwaitNoHarm(s *Server) {
	f.T.Helper()
	f.AwaitNode(s, "predicts no harm", func(n record.Node) bool { return hasPredicted(n) && len(n.Upkeep.NextStart.Harms) == 0 })
}

func hasPredicted(n record.Node) bool {
	return n.Upkeep != nil && n.Upkeep.NextStart != nil && !n.Upkeep.NextStart.Pending
}

// AwaitCertificate waits until a node reports a certificate with this end.
func (f *Fleet) AwaitCertificate(s *Server, end time.Time, renewed bool) {
	f.T.Helper()
	f.AwaitNode(s, fmt.Sprintf("reports a certificate until %s, renewed: %t", end, renewed), func(n record.Node) bool {
		return n.Upkeep != nil && slices.ContainsFunc(n.Upkeep.Certificates, func(c record.Certificate) bool {
			return c.NotAfter.Unix() == end.Unix() && c.Renewed == renewed
		})
	})
}

// awaitOutlook checks that each node of a sound cluster predicts no harm, and reports its certificate if it has one.
func (f *Fleet) awaitOutlook() {
	pair, err := tls.LoadX509KeyPair(f.Lab.TLS.CertFile, f.Lab.TLS.KeyFile)
	f.Must(err)
	for name := range f.Agents {
		s := f.Server(name)
		f.AwaitNoHarm(s)
		if strings.Contains(s.Datastore, f.Lab.TLS.CAFile) {
			f.AwaitCertificate(s, pair.Leaf.NotAfter, false)
		}
	}
}

// Issue writes a certificate of the lab's authority for a server, and replaces the one from an earlier call.
func (l *Lab) Issue(until time.Time) transport.TLSFiles {
	dir := filepath.Dir(l.WriteFile("issued/cert.pem", ""))
	defer l.Own(dir)
	return l.authority.Files(l.T, dir, transport.Peer{}, func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now().Add(-24*time.Hour), until })
}

// JudgeCertificates follows a server's certificate through its expiry and its renewal. The function load() makes the running server
// use the files. The lab must have no agents yet.
func (l *Lab) JudgeCertificates(s *Server, load func(transport.TLSFiles)) {
	first, ended, second := time.Now().Add(time.Hour), time.Now().Add(-time.Hour), time.Now().Add(2*time.Hour)
	files := l.Issue(first)
	load(files)
	s.Datastore += ", watch_files: [" + files.CertFile + "]"
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitCertificate(s, first, false)
	load(l.Issue(ended))
	f.AwaitCertificate(s, ended, false) // although the driver's connection is still open
	f.JudgeCauses(Cause{Code: record.FindingDatastoreCertEnded, Names: []string{s.Name}})
	l.Issue(second)
	f.AwaitCertificate(s, ended, true)

	f.StartAgentOf(s)
	f.AwaitNode(s, "refuses to log in", func(n record.Node) bool { return strings.Contains(n.StatusReason, "expired") })
	f.AwaitCertificate(s, ended, true)
	load(files)
	f.AwaitCertificate(s, second, false)
	f.AwaitNoHarm(s)
}
