package machine

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// ReadSmallFile reads a regular file of at most 1 MiB. It does not block on a FIFO.
func ReadSmallFile(path string) (string, fs.FileInfo, error) {
	const limit = 1 << 20
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if err != nil {
		return "", nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return "", nil, err
	}
	if !info.Mode().IsRegular() {
		return "", nil, fmt.Errorf("%s is not a regular file", path)
	}
	content, err := io.ReadAll(io.LimitReader(file, limit+1))
	if len(content) > limit {
		return "", nil, fmt.Errorf("%s is larger than 1 MiB", path)
	}
	return string(content), info, err
}
