package watched

import (
	"fmt"
	"hash/fnv"
	"syscall"
)

// Stamp returns a value that changes when a file with one of these paths or patterns is written, replaced, created or removed, or gets
// other permissions. It reads no file. The entries of a folder count only if a pattern matches them.
func Stamp(patterns []string) uint64 {
	stamp := fnv.New64a()
	for _, pattern := range patterns {
		paths := []string{pattern}
		if isGlob(pattern) {
			matches, _ := glob(pattern) // a malformed pattern is a plain path
			paths = append(paths, matches[:min(len(matches), maxFiles)]...)
		}
		for _, path := range paths {
			var info syscall.Stat_t
			_ = syscall.Stat(path, &info) // a missing file has zeros
			if info.Mode&syscall.S_IFMT == syscall.S_IFDIR {
				info.Size, info.Ctim = 0, syscall.Timespec{}
			}
			fmt.Fprintln(stamp, path, info.Ino, info.Mode, info.Size, info.Ctim.Nano())
		}
	}
	return stamp.Sum64()
}

// Stamp returns a value that changes when Observe finds that a watched file has been touched.
func (f *Files) Stamp() (stamp string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, pattern := range f.patterns {
		stamp += f.cache[pattern].stamp
	}
	return stamp
}

// Paths lists the files that are watched now.
func (f *Files) Paths() (paths []string) {
	for _, pattern := range f.patterns {
		paths = append(paths, stat(pattern).files...)
	}
	return paths
}
