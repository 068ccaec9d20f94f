// Package imports tests the structure of the source code. It checks which packages may import which, that the policy has no side
// effects, and that the engine's functions are short. `make check` runs these tests.
package imports
