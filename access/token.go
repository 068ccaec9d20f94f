package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"
)

// TokenPrefix is the prefix of every token.
const TokenPrefix = "rpl_"

// NewTokenText generates a token of 256 random bits. The control plane stores only its hash (see HashToken).
func NewTokenText() string {
	random := make([]byte, 32)
	_, _ = rand.Read(random) // rand.Read never returns an error
	return TokenPrefix + base64.RawURLEncoding.EncodeToString(random)
}

// HashToken returns the stored form of a token: its SHA-256 in hex.
func HashToken(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// TokenID derives a token's ID from its hash.
func TokenID(hash string) string { return hash[:min(len(hash), 16)] }

// ConfirmCode returns a short code such as 1A2B-3C4D. People compare it to make sure that they authorize the right token.
func ConfirmCode(hash string) string {
	if len(hash) < 8 {
		return ""
	}
	return strings.ToUpper(hash[:4] + "-" + hash[4:8])
}
