package ca

import (
	"crypto/x509"
	"fmt"
	"time"
)

// enrolledFormat is the format of Subject.Enrolled in the serialNumber attribute of a certificate's subject. NotBefore is not
// suitable for this time: it has only whole seconds, is backdated by a few minutes, and changes with each renewal.
const enrolledFormat = "enrolled 2006-01-02T15:04:05.000Z"

// Enrolled returns the time at which the certificate's machine enrolled. Renewals preserve this time. For a certificate from another authority
// or an earlier version, it returns NotBefore.
func Enrolled(c *x509.Certificate) time.Time {
	if at, err := time.Parse(enrolledFormat, c.Subject.SerialNumber); err == nil {
		return at
	}
	return c.NotBefore
}

// CheckNotReplaced fails if a node's certificate predates the replacement of the node. A zero time means no replacement.
func CheckNotReplaced(c *x509.Certificate, replaced time.Time) error {
	if enrolled := Enrolled(c); enrolled.Before(replaced) {
		return fmt.Errorf("the node was replaced at %s, and this certificate was issued earlier, at %s",
			replaced.UTC().Format(time.RFC3339), enrolled.UTC().Format(time.RFC3339))
	}
	return nil
}
