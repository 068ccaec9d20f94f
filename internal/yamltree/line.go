package yamltree

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// Trim removes whitespace around a value. A byte-order mark counts as whitespace, because "$(cat FILE)" copies it into a flag or a variable.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return r == '\ufeff' || unicode.IsSpace(r) })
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
