// Package identity tests authentication between real processes. It covers which peers and callers are refused, how certificates and
// roots are rotated during runs, and how an installation migrates to TLS.
package identity
