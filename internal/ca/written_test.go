package ca_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheAuthorityRenewsItsNodesCertificate(t *testing.T) {
	enrolled := time.Date(2026, time.January, 2, 3, 4, 5, 0, time.UTC)
	stored.Each(t, func(t *testing.T, dir string) {
		stored.Must(t, ca.Create(dir, "recorded"))
		issuing, err := ca.LoadIssuing(dir)
		stored.Must(t, err)
		certificate, _, err := issuing.IssuePair(ca.Subject{Path: "/node/c/db-1", Enrolled: enrolled}, ca.Life, time.Now())
		stored.Must(t, err, ca.WriteFile(filepath.Join(dir, "node.crt"), certificate, 0o644))
	}, func(t *testing.T, dir string) {
		issuing, issuingErr := ca.LoadIssuing(dir)
		root, rootErr := ca.Load(filepath.Join(dir, ca.RootCertificate), filepath.Join(dir, ca.RootKey))
		present, presentErr := ca.ParseCertificates(stored.Read(t, dir, "node.crt"))
		_, request, err := ca.NewRequest()
		stored.Must(t, issuingErr, rootErr, presentErr, err)
		now := present[0].NotBefore.Add(time.Hour) // the recorded certificates expire
		next, err := root.NewIssuing(now)
		stored.Must(t, err)
		for _, authority := range []*ca.Authority{issuing, next} {
			text, err := authority.Renew(present, request, now)
			stored.Must(t, err)
			renewed, err := ca.ParseCertificates(text)
			stored.Must(t, err)
			if name, at := renewed[0].URIs[0].String(), ca.Enrolled(renewed[0]); name != "spiffe://recorded/node/c/db-1" || !at.Equal(enrolled) {
				t.Errorf("want db-1 of the installation recorded, enrolled at %s; got %s, enrolled at %s", enrolled, name, at)
			}
		}
	})
}
