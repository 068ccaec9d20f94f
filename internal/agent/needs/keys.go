package needs

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"regexp"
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
		fits := func(one *x509.Certificate) bool { return key.Equal(one.PublicKey) }
		changed := slices.MaxFunc([]time.Time{c.inside.Changed(pair.Key), c.inside.Changed(pair.Certificate)}, time.Time.Compare)
		f := failure{Place: pair.Place, changed: changed.After(c.Started), fatal: pair.Fatal && time.Since(changed) > renewalTime, written: true,
			detail: "The key is in " + pair.Key + ", and the certificate is in " + pair.Certificate + "."}
		if len(chain) > 0 {
			c.result.Chains = append(c.result.Chains, chain)
		}
		switch {
		case !hasKey:
			f.cause, f.advice = "the file in "+pair.String()+" has no key", "restore the key"
		case pair.Plain && encrypted.Match(keyText):
			f.cause, f.advice = "the key in "+pair.String()+" is encrypted, and the server has no password for it", "install the key without a password"
		case !hasBlock(text, "CERTIFICATE"):
			f.cause, f.advice = "the file of the certificate for "+pair.String()+" has no whole certificate", "restore the certificate"
		case len(chain) == 0:
			continue
		case key != nil && !slices.ContainsFunc(chain, fits):
			f.cause, f.advice = "the key in "+pair.String()+" does not belong to its certificate", "install the key and the certificate of one pair"
		case key != nil && !fits(chain[0]):
			f.cause, f.advice = "the key in "+pair.String()+" does not belong to the first certificate of its chain", "put the server's own certificate first"
		case pair.Current && time.Now().After(chain[0].NotAfter):
			f.cause, f.advice = "the certificate for "+pair.String()+" expired on "+chain[0].NotAfter.UTC().Format("2006-01-02 at 15:04")+" UTC", "renew the certificate"
			f.changed, f.fatal = f.changed || chain[0].NotAfter.After(c.Started), pair.Fatal
		default:
			if c.inside.Changed(pair.Certificate).After(c.Started) || c.settingChanged(pair.Place) {
				c.checkRenewal(pair, chain)
			}
			continue
		}
		if settles := changed.Add(renewalTime); pair.Fatal && !f.fatal && time.Until(settles) <= renewalTime {
			c.result.Settles = settles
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

var encrypted = regexp.MustCompile(`BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED`)

// hasBlock reports whether a text has a whole block of PEM whose type has a suffix. OpenSSL reads some blocks that Go does not, so the end counts.
func hasBlock(text []byte, suffix string) bool {
	return regexp.MustCompile(`-----END [A-Z0-9 ]*` + suffix + `-----`).Match(text)
}

type publicKey interface{ Equal(crypto.PublicKey) bool }

// parseKey returns the public half of the first private key in a file. That is nil if the key is encrypted, or of an unknown kind. A
// file in another format than PEM counts as having a key.
func parseKey(text []byte) (public publicKey, found bool) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !strings.Contains(block.Type, "PRIVATE KEY") {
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
	isPEM := strings.Contains(string(text), "-----BEGIN ")
	return nil, hasBlock(text, "PRIVATE KEY") || !isPEM && strings.TrimSpace(string(text)) != ""
}
