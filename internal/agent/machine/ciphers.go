package machine

import "regexp"

var onlyTLS13 = regexp.MustCompile(`^(TLS_(AES|CHACHA20)_\w+[:, ]*)+$`)

// OnlyTLS13Ciphers reports whether a list of ciphers for TLS 1.2 has only those of TLS 1.3. OpenSSL rejects such a list.
func OnlyTLS13Ciphers(list string) bool { return onlyTLS13.MatchString(list) }
