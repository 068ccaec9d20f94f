package testenv

import "os"

// FullMatrix reports whether tests try every version of a server or of the product. MATRIX=full asks for that, as make outside does.
func FullMatrix() bool { return os.Getenv("MATRIX") == "full" }

// Versions returns the usual version, and in the full matrix also the further versions.
func Versions[V any](usual V, further ...V) []V {
	if !FullMatrix() {
		return []V{usual}
	}
	return append([]V{usual}, further...)
}
