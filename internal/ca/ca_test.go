package ca_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/ca"
)

func authority(t *testing.T) (root, issuing *ca.Authority) {
	t.Helper()
	root, issuing, err := ca.New("orders", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return root, issuing
}

// issue writes a certificate and its key, and returns their paths.
func issue(t *testing.T, a *ca.Authority, subject ca.Subject) (certificate, key string) {
	t.Helper()
	dir := t.TempDir()
	certificate, key = filepath.Join(dir, "x.crt"), filepath.Join(dir, "x.key")
	private, der, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := a.Issue(request, subject, ca.Life, time.Now())
	if err == nil {
		err = ca.SavePair(certificate, chain, key, private)
	}
	if err != nil {
		t.Fatal(err)
	}
	return certificate, key
}

func read(t *testing.T, path string) *x509.Certificate {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	certificates, err := ca.ParseCertificates(text)
	if err != nil {
		t.Fatal(err)
	}
	return certificates[0]
}

func TestACertificateProvesItsSubjectToWhoTrustsTheRoot(t *testing.T) {
	root, issuing := authority(t)
	certificate, key := issue(t, issuing, ca.Subject{Path: "/node/c/node-1", Hosts: []string{"node-1.example", "10.0.0.1"}})
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(root.Root())
	for _, raw := range pair.Certificate[1:] {
		c, err := x509.ParseCertificate(raw)
		if err != nil {
			t.Fatal(err)
		}
		between.AddCert(c)
	}
	for _, host := range []string{"node-1.example", "10.0.0.1"} {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, DNSName: host}); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
	if names := pair.Leaf.URIs; len(names) != 1 || names[0].String() != "spiffe://orders/node/c/node-1" {
		t.Errorf("the names are %v", names)
	}
	other, _ := authority(t)
	roots = x509.NewCertPool()
	roots.AddCert(other.Root())
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between}); err == nil {
		t.Error("another installation of the same name trusts it")
	}
	if mode := must(os.Stat(key)).Mode().Perm(); mode != 0o600 {
		t.Errorf("the key has mode %o", mode)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestACertificateIsRenewedForItsSubjectAtTwoThirdsOfItsLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, old := authority(t)
		certificate, key := issue(t, old, ca.Subject{Path: "/controller/core-1", Hosts: []string{"core-1"}})
		issuing := must(root.NewIssuing(time.Now())) // the issuing key has been replaced meanwhile
		before, keyBefore := read(t, certificate), must(os.ReadFile(key))
		var away atomic.Bool
		away.Store(true)
		renewal := ca.Renewal{CertificateFile: certificate, KeyFile: key, Log: hclog.NewNullLogger(),
			Issue: func(_ context.Context, present []*x509.Certificate, request []byte) ([]byte, error) {
				if away.Load() {
					return nil, errors.New("nobody answers")
				}
				return issuing.Renew(present, request, time.Now())
			}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			renewal.Run(ctx)
		}()
		time.Sleep(ca.Life/3*2 - time.Hour)
		away.Store(false)
		if now := read(t, certificate); !now.Equal(before) {
			t.Error("it was renewed early")
		}
		away.Store(true)
		time.Sleep(2 * time.Hour)
		away.Store(false)
		time.Sleep(2 * time.Minute)
		now := read(t, certificate)
		if !now.NotAfter.After(before.NotAfter) || now.URIs[0].String() != before.URIs[0].String() || now.DNSNames[0] != "core-1" {
			t.Errorf("it is for %v and %v until %s", now.URIs, now.DNSNames, now.NotAfter)
		}
		if string(keyBefore) != string(must(os.ReadFile(key))) {
			t.Error("its key has changed")
		}
		if _, err := tls.LoadX509KeyPair(certificate, key); err != nil {
			t.Error(err)
		}
		cancel()
		<-ended
	})
}

func TestOnlyCertificatesOfTheAuthorityAreRenewed(t *testing.T) {
	_, ours := authority(t)
	_, theirs := authority(t)
	_, request, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	certificate, _ := issue(t, theirs, ca.Subject{Path: "/controller/core-1"})
	if _, err := ours.Renew([]*x509.Certificate{read(t, certificate), theirs.Certificate()}, request, time.Now()); err == nil {
		t.Error("a certificate of another authority was renewed")
	}
	certificate, _ = issue(t, ours, ca.Subject{Path: "/controller/core-1"})
	if _, err := ours.Renew([]*x509.Certificate{read(t, certificate)}, request, time.Now().Add(ca.Life+time.Hour)); err == nil {
		t.Error("an expired certificate was renewed")
	}
}

func TestFilesOfAnAuthorityAreNotReplacedByMistake(t *testing.T) {
	root, issuing := authority(t)
	dir := t.TempDir()
	if err := issuing.Save(dir, "a.crt", "a.key", false); err != nil {
		t.Fatal(err)
	}
	if err := root.Save(dir, "a.crt", "a.key", false); !errors.Is(err, os.ErrExist) {
		t.Errorf("they were replaced: %v", err)
	}
	loaded, err := ca.Load(filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key"))
	if err != nil || !loaded.Root().Equal(root.Root()) || loaded.Installation() != "orders" {
		t.Errorf("want the first authority; got %v", err)
	}
	if err := root.Save(dir, "root.crt", "root.key", false); err != nil {
		t.Fatal(err)
	}
	if _, err := ca.Load(filepath.Join(dir, "a.crt"), filepath.Join(dir, "root.key")); err == nil {
		t.Error("a certificate was loaded with another's key")
	}
}

func TestARenewalDoesNotMakeTheCertificateOfAReplacedMachineNew(t *testing.T) {
	_, issuing := authority(t)
	_, otherKey, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	replaced := time.Now().Truncate(time.Millisecond)
	for name, test := range map[string]struct {
		enrolled time.Time
		refused  bool
	}{
		"of an earlier version": {time.Time{}, true},
		"of the old machine":    {replaced.Add(-time.Millisecond), true},
		"of the new machine":    {replaced, false},
	} {
		file, _ := issue(t, issuing, ca.Subject{Path: "/node/orders/db-1", Enrolled: test.enrolled})
		first := read(t, file)
		text, err := issuing.Renew([]*x509.Certificate{first}, otherKey, replaced.Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		renewed, err := ca.ParseCertificates(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, certificate := range []*x509.Certificate{first, renewed[0]} {
			if err := ca.CheckNotReplaced(certificate, replaced); (err != nil) != test.refused {
				t.Errorf("a certificate %s, valid from %s: want it refused: %t; got %v", name, certificate.NotBefore, test.refused, err)
			}
		}
	}
}
