package record

import "regexp"

// Digest identifies what an attempt runs. Each part is the beginning of a SHA-256 in hex, or "" if it is not known.
type Digest struct {
	// Action is the hash of the command and its settings in the agent's configuration.
	Action string `json:"action,omitempty"`
	// Program is the hash of the files that the command runs. For a built-in action, it also covers the agent's version.
	Program string `json:"program,omitempty"`
	// Shape is a hash of the command and its settings that ignores all paths in the command. A third-party agent may omit it.
	Shape string `json:"shape,omitempty"`
	// Files is a hash of the base names of the files that the command runs. A third-party agent may omit it.
	Files string `json:"files,omitempty"`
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

// Compared returns the hash to use when comparing nodes, or "" if it is unknown. The argument is one of DigestParts. Two hashes are
// comparable only if their scopes are equal. Different paths and differently named scripts do not count as a difference, because
// servers that share a machine need them.
func (d Digest) Compared(part string) (scope, hash string) {
	switch {
	case part == "program":
		return d.Files, d.Program
	case d.Shape != "":
		return "shape", d.Shape
	}
	return "", d.Action
}

var digestPart = regexp.MustCompile(`^[0-9a-f]{0,64}$`)

// Storable validates a digest reported by an agent. It returns d if it is valid, and the zero Digest otherwise.
func (d Digest) Storable() Digest {
	for _, hash := range []string{d.Action, d.Program, d.Shape, d.Files} {
		if hash != "" && !digestPart.MatchString(hash) {
			return Digest{}
		}
	}
	return d
}
