//go:build !unix

package config

import "io/fs"

// ownerOf lets replictl be built here. No agent runs here.
func ownerOf(fs.FileInfo) uint32 { return 0 }
