package record

import "regexp"

// Digest identifies what an attempt runs. Each part is the beginning of a SHA-256 in hex, or "" if it is not known.
type Digest struct {
	// Action is of the command and its settings in the agent's configuration.
	Action string `json:"action,omitempty"`
	// Program is of the content of the files that the command runs. For a built-in action, it is also of the agent's version.
	Program string `json:"program,omitempty"`
}

// DigestParts name the parts of a Digest. A difference in an earlier one matters more.
var DigestParts = []string{"program", "action"}

// Part returns the part with a name from DigestParts.
func (d Digest) Part(name string) string {
	if name == "program" {
		return d.Program
	}
	return d.Action
}

var digestPart = regexp.MustCompile(`^[0-9a-f]{0,64}$`)

// Storable returns a digest that an agent has reported, or the zero Digest if it is not valid.
func (d Digest) Storable() Digest {
	if d == (Digest{}) || !digestPart.MatchString(d.Action) || !digestPart.MatchString(d.Program) {
		return Digest{}
	}
	return d
}
