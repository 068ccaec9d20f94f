// Package charset converts a user's text to UTF-8. Windows tools often save text with a byte-order mark, or as UTF-16.
package charset

import (
	"bytes"
	"errors"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a byte-order mark, and converts UTF-16 that has one to UTF-8. All other bytes stay as they are, even invalid ones.
// It refuses damaged UTF-16, because the decoder's replacement characters would silently change a password.
func Decode(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if replacement := []byte("\ufffd"); bytes.Count(text, replacement) > bytes.Count(data, replacement) {
		return nil, errors.New("its UTF-16 is damaged; save it as UTF-8")
	}
	return text, err
}
