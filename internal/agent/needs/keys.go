package needs

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"time"
)

// renewalTime is how long the key and the certificate may fail to match during a renewal.
const renewalTime = 5 * time.Second

func (c *checker) checkKeys() {
	for _, pair := range c.Keys {
		keyText, _, keyErr := c.inside.ReadFile(pair.Key)
		text, _, err := c.inside.ReadFile(pair.Certificate)
		if err != nil || keyErr != nil {
			continue // the check of the paths reports that
		}
		c.checked("keys and certificates")
		chain := ParseCertificates(text)
		key, hasKey := parseKey(keyText)
		changed := slices.MaxFunc([]time.Time{c.inside.Changed(pair.Key), c.inside.Changed(pair.Certificate)}, time.Time.Compare)
		f := failure{Place: pair.Place, changed: changed.After(c.Started), fatal: pair.Fatal && time.Since(changed) > renewalTime,
			detail: "The key is in " + pair.Key + ", and the certificate is in " + pair.Certificate + "."}
		if len(chain) > 0 {
			c.result.Chains = append(c.result.Chains, chain)
		}
		switch {
		case !hasKey:
			f.cause, f.advice = "the file in "+pair.String()+" has no key", "restore the key"
		case !strings.Contains(string(text), "CERTIFICATE-----"):
			f.cause, f.advice = "the file of the certificate for "+pair.String()+" has no certificate", "restore the certificate"
		case len(chain) == 0:
			continue
		case key != nil && !slices.ContainsFunc(chain, func(one *x509.Certificate) bool { return key.Equal(one.PublicKey) }):
			f.cause, f.advice = "the key in "+pair.String()+" does not belong to its certificate", "install the key and the certificate of one pair"
		case pair.Current && time.Now().After(chain[0].NotAfter):
			f.cause, f.advice = "the certificate for "+pair.String()+" expired on "+chain[0].NotAfter.UTC().Format("2006-01-02 at 15:04")+" UTC", "renew the certificate"
			f.changed, f.fatal = f.changed || chain[0].NotAfter.After(c.Started), pair.Fatal
		default:
			continue
		}
		c.fail(f)
	}
}

// ParseCertificates returns the certificates in a file in PEM format.
func ParseCertificates(text []byte) (chain []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if parsed, err := x509.ParseCertificate(block.Bytes); err == nil {
			chain = append(chain, parsed)
		}
	}
	return chain
}

type publicKey interface{ Equal(crypto.PublicKey) bool }

// parseKey returns the public half of the first private key in a file. That is nil if the key is encrypted, or of an unknown kind. A
// file in another format than PEM counts as having a key.
func parseKey(text []byte) (public publicKey, found bool) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !strings.Contains(block.Type, "KEY") {
			continue
		}
		var key any
		var err error
		switch block.Type {
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(block.Bytes)
		default:
			key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		}
		if signer, signs := key.(crypto.Signer); err == nil && signs {
			public, _ = signer.Public().(publicKey)
		}
		return public, true
	}
	block, _ := pem.Decode(text)
	return nil, len(strings.TrimSpace(string(text))) > 0 && (block == nil || strings.Contains(string(text), "KEY"))
}
