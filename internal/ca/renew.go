package ca

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/textfile"
)

const (
	// checkInterval is the longest time between two checks of the certificate. The file or the clock may change at any time.
	checkInterval = time.Hour
	// retryInterval is the delay before a failed renewal is retried.
	retryInterval = time.Minute
)

// Renewal renews the certificate in a file before it expires. It reuses the key and replaces only the certificate file, atomically,
// so a crash never leaves a mismatched pair.
type Renewal struct {
	CertificateFile, KeyFile string
	// Issue obtains a replacement for the current chain. It takes a request as DER, and returns the new chain as PEM.
	Issue func(ctx context.Context, present []*x509.Certificate, request []byte) ([]byte, error)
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
	text, _ := textfile.ReadFile(r.CertificateFile, textfile.MaxSize) // the code that loads the certificate reports read errors
	if present, err := ParseCertificates(text); err == nil && time.Now().After(present[0].NotAfter) {
		if _, err := r.renewIfDue(ctx, time.Now()); err != nil {
			r.Log.Warn("certificate not renewed", "file", r.CertificateFile, "error", err)
		}
	}
}

// renewIfDue renews the certificate if it is due, and returns the delay until the next check.
func (r *Renewal) renewIfDue(ctx context.Context, now time.Time) (next time.Duration, err error) {
	text, err := textfile.ReadFile(r.CertificateFile, textfile.MaxSize)
	if err != nil {
		return retryInterval, err
	}
	present, err := ParseCertificates(text)
	if err != nil {
		return retryInterval, fmt.Errorf("read %s: %w", r.CertificateFile, err)
	}
	if left := due(present[0]).Sub(now); left > 0 {
		return min(left, checkInterval), nil
	}
	key, err := loadKey(r.KeyFile)
	if err != nil {
		return retryInterval, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return retryInterval, err
	}
	issued, err := r.Issue(ctx, present, request)
	if err != nil {
		return retryInterval, err
	}
	renewed, err := ParseCertificates(issued)
	if err != nil {
		return retryInterval, fmt.Errorf("parse the new certificate: %w", err)
	}
	if !key.PublicKey.Equal(renewed[0].PublicKey) || !renewed[0].NotAfter.After(present[0].NotAfter) {
		return retryInterval, fmt.Errorf("the new certificate is for another key, or expires no later than the current certificate (%s)", present[0].NotAfter.Format(time.RFC3339))
	}
	if err := WriteFile(r.CertificateFile, issued, 0o644); err != nil {
		return retryInterval, err
	}
	r.Log.Info("certificate renewed", "file", r.CertificateFile, "expires", renewed[0].NotAfter)
	return checkInterval, nil
}

// due returns the time at which two thirds of a certificate's lifetime have passed.
func due(c *x509.Certificate) time.Time {
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 3 * 2)
}

// Renew issues a new certificate with the subject of the first certificate in present. That chain must lead to this authority's root,
// possibly through an earlier issuing key.
func (a *Authority) Renew(present []*x509.Certificate, request []byte, now time.Time) ([]byte, error) {
	return a.renew(present, request, now, now)
}

// RenewOwn renews a certificate even if it has expired. It is only for callers that hold the authority's key themselves.
func (a *Authority) RenewOwn(present []*x509.Certificate, request []byte, now time.Time) ([]byte, error) {
	validAt := now
	if end := present[0].NotAfter; now.After(end) {
		validAt = end
	}
	return a.renew(present, request, validAt, now)
}

func (a *Authority) renew(present []*x509.Certificate, request []byte, validAt, now time.Time) ([]byte, error) {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(a.Root())
	for _, c := range slices.Concat(present[1:], a.chain) {
		between.AddCert(c)
	}
	if _, err := present[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, CurrentTime: validAt,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return nil, fmt.Errorf("the current certificate was not issued by this authority: %w", err)
	}
	parsed, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, fmt.Errorf("read the certificate request: %w", err)
	}
	return a.Issue(parsed, subjectOf(present[0]), Life, now)
}

// subjectOf returns the identity in a certificate.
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
	if strings.HasPrefix(subject.Path, "/node/") { // keep the enrolment time, or a replaced machine could regain access by renewing
		subject.Enrolled = Enrolled(c)
	}
	return subject
}
