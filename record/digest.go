package record

import "regexp"

// Digest identifies what an attempt runs. Each part is the beginning of a SHA-256 in hex, or "" if it is not known.
type Digest struct {
	// Action is the hash of the command and its settings in the agent's configuration.
	Action string `json:"action,omitempty"`
	// Program is the hash of the files that the command runs. For a built-in action, it also covers the agent's version.
	Program string `json:"program,omitempty"`
}

// DigestParts names the parts of a Digest, the most significant first.
var DigestParts = []string{"program", "action"}

// Part returns the part with a name from DigestParts.
func (d Digest) Part(name string) string {
	if name == "program" {
		return d.Program
	}
	return d.Action
}

var digestPart = regexp.MustCompile(`^[0-9a-f]{0,64}$`)

// Storable validates a digest reported by an agent. It returns d if it is valid, and the zero Digest otherwise.
func (d Digest) Storable() Digest {
	if d == (Digest{}) || !digestPart.MatchString(d.Action) || !digestPart.MatchString(d.Program) {
		return Digest{}
	}
	return d
}
