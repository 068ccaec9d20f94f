package machine

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// MaxFileSize limits the files that ReadFile reads.
const MaxFileSize = 4 << 20

// ReadFile reads a regular file of limited size, with the rights of this process. It does not block on a FIFO. Use it only for a path that
// root has chosen, and otherwise a View.
func ReadFile(path string) ([]byte, fs.FileInfo, error) {
	file, info, err := openRegular(path)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	content, err := readLimited(file)
	return content, info, err
}

func readLimited(file *os.File) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(file, MaxFileSize+1))
	if len(content) > MaxFileSize {
		return nil, fmt.Errorf("%s is larger than %d MiB", file.Name(), MaxFileSize>>20)
	}
	return content, err
}

func openRegular(path string) (*os.File, fs.FileInfo, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, err
	}
	info, err := regular(file)
	if err != nil {
		_ = file.Close()
		return nil, nil, err
	}
	return file, info, nil
}

func regular(file *os.File) (fs.FileInfo, error) {
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", file.Name())
	}
	return info, err
}
