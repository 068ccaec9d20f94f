package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// TLSError explains a failed TLS connection in plain words.
type TLSError struct {
	text  string
	cause error
}

func (e *TLSError) Error() string { return e.text }
func (e *TLSError) Unwrap() error { return e.cause }

// explaining is a transport that converts TLS failures to *TLSError.
type explaining struct{ http.RoundTripper }

func (e explaining) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := e.RoundTripper.RoundTrip(r)
	return response, explain(err)
}

// CloseIdleConnections is called by http.Client.
func (e explaining) CloseIdleConnections() {
	if closer, ok := e.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		closer.CloseIdleConnections()
	}
}

func explain(err error) error {
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var name x509.HostnameError
	var header tls.RecordHeaderError
	text := ""
	switch {
	case err == nil:
		return nil
	case errors.As(err, &unknown):
		text = "the server's certificate is not signed by a root that is trusted here"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && time.Now().Before(invalid.Cert.NotBefore):
		text = "the server's certificate is not valid before " + stamp(invalid.Cert.NotBefore) + ", or the clock of this machine is wrong"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		text = "the server's certificate expired at " + stamp(invalid.Cert.NotAfter)
	case errors.As(err, &name):
		text = fmt.Sprintf("the server's certificate is not for %s, but for %s", name.Host, strings.Join(names(name.Certificate), ", "))
	case errors.As(err, &header):
		text = "the server does not speak TLS"
	case refusal(err) != nil:
		text = "the server refuses the connection with TLS: " + strings.TrimPrefix(refusal(err).Error(), "tls: ")
	default:
		return err
	}
	return &TLSError{text: text, cause: err}
}

// refusal returns the TLS alert that the peer sent, or nil if err is not such an alert.
func refusal(err error) error {
	var remote *net.OpError
	if errors.As(err, &remote) && remote.Op == "remote error" {
		return remote.Err
	}
	return nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// names are the host names and addresses in a certificate.
func names(certificate *x509.Certificate) []string {
	names := slices.Clone(certificate.DNSNames)
	for _, ip := range certificate.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		return []string{"no host name"}
	}
	return names
}
