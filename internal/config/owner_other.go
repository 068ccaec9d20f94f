//go:build !unix

package config

import "io/fs"

// ownerOf is a stub that lets replictl build on non-Unix systems. Agents do not run on those systems.
func ownerOf(fs.FileInfo) uint32 { return 0 }
