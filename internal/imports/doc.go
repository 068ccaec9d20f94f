// Package imports has tests of the structure of the source: which package may import which, that the policy is pure, and how
// large files, functions and types are. `make check` runs them.
package imports
