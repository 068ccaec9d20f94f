package ca

import (
	"crypto/x509"
	"fmt"
	"time"
)

// enrolledFormat is how Subject.Enrolled stands in the attribute serialNumber of a certificate's subject. NotBefore cannot serve: it has only
// seconds, lies some minutes back, and moves with each renewal.
const enrolledFormat = "enrolled 2006-01-02T15:04:05.000Z"

// Enrolled returns when a machine got the first certificate of those that have led to c by renewals. For a certificate of another authority
// or of an earlier version, it returns the start of its validity.
func Enrolled(c *x509.Certificate) time.Time {
	if at, err := time.Parse(enrolledFormat, c.Subject.SerialNumber); err == nil {
		return at
	}
	return c.NotBefore
}

// CheckNotReplaced fails if the certificate of a node is from before the node was replaced. The zero time refuses none.
func CheckNotReplaced(c *x509.Certificate, replaced time.Time) error {
	if enrolled := Enrolled(c); enrolled.Before(replaced) {
		return fmt.Errorf("the node was replaced at %s, and this certificate is an older one, from %s",
			replaced.UTC().Format(time.RFC3339), enrolled.UTC().Format(time.RFC3339))
	}
	return nil
}
