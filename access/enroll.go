package access

import "strings"

// To enroll, a node needs a token and a pin, which identifies the root certificate to trust. Both are printed as one string.

// JoinPin combines a token and a pin into one string.
func JoinPin(token, pin string) string { return token + "." + pin }

// SplitPin splits a string from JoinPin into the token and the pin. ok is false if either is missing.
func SplitPin(text string) (token, pin string, ok bool) {
	token, pin, ok = strings.Cut(text, ".")
	return token, pin, ok && strings.HasPrefix(token, TokenPrefix) && pin != ""
}

// InvitationVariable is the environment variable from which repliagent join takes the token of an invitation. Other users of the machine
// can read the arguments of a process, but not its environment.
const InvitationVariable = "REPLIAGENT_TOKEN"
