package ca

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// lookEvery is how often it is looked at least whether a certificate is due: files are replaced, clocks are set.
	lookEvery = time.Hour
	// tryEvery is how often a renewal that failed is tried again.
	tryEvery = time.Minute
)

// Renewal keeps the certificate in a file valid. Its key stays: only one file changes, in one step, so that a crash leaves a pair that
// matches.
type Renewal struct {
	CertificateFile, KeyFile string
	// Issue has a certificate issued for a request (DER) in the place of the present one. Its answer is PEM.
	Issue func(ctx context.Context, present *x509.Certificate, request []byte) ([]byte, error)
	Log   hclog.Logger
}

// Run renews the certificate when two thirds of its life are over, until ctx ends.
func (r *Renewal) Run(ctx context.Context) {
	for {
		next, err := r.renewIfDue(ctx, time.Now())
		if err != nil && ctx.Err() == nil {
			r.Log.Warn("certificate not renewed", "file", r.CertificateFile, "next_try_in", next, "error", err)
		}
		select {
		case <-time.After(next):
		case <-ctx.Done():
			return
		}
	}
}

// IfExpired renews the certificate if it has expired.
func (r *Renewal) IfExpired(ctx context.Context) {
	text, _ := os.ReadFile(r.CertificateFile) // whoever uses it reports that
	if present, err := ParseCertificates(text); err == nil && time.Now().After(present[0].NotAfter) {
		if _, err := r.renewIfDue(ctx, time.Now()); err != nil {
			r.Log.Warn("certificate not renewed", "file", r.CertificateFile, "error", err)
		}
	}
}

// renewIfDue returns in how long to look again.
func (r *Renewal) renewIfDue(ctx context.Context, now time.Time) (next time.Duration, err error) {
	text, err := os.ReadFile(r.CertificateFile)
	if err != nil {
		return tryEvery, err
	}
	present, err := ParseCertificates(text)
	if err != nil {
		return tryEvery, fmt.Errorf("read %s: %w", r.CertificateFile, err)
	}
	if left := due(present[0]).Sub(now); left > 0 {
		return min(left, lookEvery), nil
	}
	key, err := loadKey(r.KeyFile)
	if err != nil {
		return tryEvery, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return tryEvery, err
	}
	issued, err := r.Issue(ctx, present[0], request)
	if err != nil {
		return tryEvery, err
	}
	renewed, err := ParseCertificates(issued)
	if err != nil {
		return tryEvery, fmt.Errorf("the new certificate: %w", err)
	}
	if !key.PublicKey.Equal(renewed[0].PublicKey) || !renewed[0].NotAfter.After(present[0].NotAfter) {
		return tryEvery, fmt.Errorf("the new certificate is for another key, or does not last longer than %s", present[0].NotAfter.Format(time.RFC3339))
	}
	if err := WriteFile(r.CertificateFile, issued, 0o644); err != nil {
		return tryEvery, err
	}
	r.Log.Info("certificate renewed", "file", r.CertificateFile, "expires", renewed[0].NotAfter)
	return lookEvery, nil
}

// due is when two thirds of a certificate's life are over.
func due(c *x509.Certificate) time.Time {
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 3 * 2)
}

// Renew issues a certificate for the same subject as a present one of this authority, or of an earlier one below the same root.
func (a *Authority) Renew(present *x509.Certificate, above []*x509.Certificate, request []byte, now time.Time) ([]byte, error) {
	return a.renew(present, above, request, now, now)
}

// RenewOwn is Renew for somebody who has the authority's key anyway. The present certificate may have expired.
func (a *Authority) RenewOwn(present *x509.Certificate, request []byte, now time.Time) ([]byte, error) {
	validAt := now
	if now.After(present.NotAfter) {
		validAt = present.NotAfter
	}
	return a.renew(present, nil, request, validAt, now)
}

func (a *Authority) renew(present *x509.Certificate, above []*x509.Certificate, request []byte, validAt, now time.Time) ([]byte, error) {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(a.Root())
	for _, c := range append(above, a.chain...) {
		between.AddCert(c)
	}
	if _, err := present.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, CurrentTime: validAt,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return nil, fmt.Errorf("the present certificate is not one of this authority: %w", err)
	}
	parsed, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, fmt.Errorf("read the certificate request: %w", err)
	}
	return a.Issue(parsed, subjectOf(present), Life, now)
}

// subjectOf is whom a certificate is for.
func subjectOf(c *x509.Certificate) Subject {
	subject := Subject{Hosts: c.DNSNames}
	for _, ip := range c.IPAddresses {
		subject.Hosts = append(subject.Hosts, ip.String())
	}
	for _, name := range c.URIs {
		if name.Scheme == scheme {
			subject.Path = name.Path
		}
	}
	if strings.HasPrefix(subject.Path, "/node/") { // a renewal must not make a replaced machine look new
		subject.Enrolled = Enrolled(c)
	}
	return subject
}
