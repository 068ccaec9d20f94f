package access

import "strings"

// With a token, a node that enrols gets the pin of the root that it has to trust: what is printed for it has both.

// JoinPin is a token with a pin.
func JoinPin(token, pin string) string { return token + "." + pin }

// SplitPin is the opposite of JoinPin. It is false if there is no pin.
func SplitPin(text string) (token, pin string, ok bool) {
	token, pin, ok = strings.Cut(text, ".")
	return token, pin, ok && strings.HasPrefix(token, TokenPrefix) && pin != ""
}
