package yamltree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

const byteOrderMark = '\ufeff'

// maxUTF16 is the size limit for decoding UTF-16. Longer input is left as it is, because the caller may have truncated it.
// Decoding could shrink such input enough to pass the caller's size check.
const maxUTF16 = 32 << 10

// Trim removes byte-order marks and whitespace around a value. If the value has a UTF-16 byte-order mark, as Windows PowerShell
// writes, Trim decodes it first.
func Trim(text string) string {
	return strings.TrimFunc(fromUTF16(text), func(r rune) bool { return r == byteOrderMark || unicode.IsSpace(r) })
}

// fromUTF16 decodes valid UTF-16 with a byte-order mark, and returns any other text unchanged.
func fromUTF16(text string) string {
	var order binary.ByteOrder
	switch {
	case len(text)%2 != 0 || len(text) > maxUTF16:
		return text
	case strings.HasPrefix(text, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"):
		order = binary.BigEndian
	default:
		return text
	}
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = order.Uint16([]byte(text[2*i : 2*i+2]))
	}
	if decoded := string(utf16.Decode(units)); !strings.ContainsAny(decoded, "\x00\ufffd") {
		return decoded
	}
	return text
}

// TrimVariable trims the value of an environment variable, and rejects a value in quotes. A shell removes such quotes, but a
// container's env file keeps them. The error does not include the value, which may be secret.
func TrimVariable(text string) (string, error) {
	text = Trim(text)
	if last := len(text) - 1; last > 0 && text[0] == text[last] && (text[0] == '"' || text[0] == '\'') {
		return "", fmt.Errorf("begins and ends with %c, and the quotes would be part of the value; remove them (a file of variables for a container needs no quotes)", text[0])
	}
	return text, nil
}

// Line trims and validates a single-line value, such as a token, a URL or a name. It rejects surrounding quotes, line breaks and
// control characters. The error does not include the value.
func Line(text string) (string, error) {
	line, err := TrimVariable(text)
	switch {
	case err != nil:
		return "", err
	case strings.ContainsAny(line, "\r\n"):
		return "", errors.New("has several lines; it must be one")
	case strings.ContainsFunc(line, unicode.IsControl):
		return "", errors.New("has a control character; type it again instead of copying it")
	}
	return line, nil
}

// CheckVisible validates the value of an environment variable or a flag. It rejects invisible characters and unusual spaces. It
// also rejects surrounding typographic quotes, which shells do not remove. The error does not include the value.
func CheckVisible(text string) error {
	if at, _ := Invisible(text); at >= 0 {
		return fmt.Errorf("character %d is a %s: replace it with a space, or remove it", at+1, nameInvisible([]rune(text)[at]))
	}
	if quote := wrapped.FindStringSubmatch(text); quote != nil {
		return fmt.Errorf("begins with %s, which is not a quote in a shell, but part of the value; use \" or '", quote[1])
	}
	return nil
}
