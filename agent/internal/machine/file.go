package machine

import (
	"bytes"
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
	file, info, err := openRegular(path, 0)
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

// ReadAppended returns the lines that a regular file has gained since an earlier Stat, which may be nil. If the file was replaced or
// truncated, all its lines count. It reads at most the last limit bytes, and returns no line whose beginning is missing. It refuses a
// symbolic link, because the owner of a log could point that link to a file that only the agent may read.
func ReadAppended(path string, earlier fs.FileInfo, limit int64) ([]byte, error) {
	file, info, err := openRegular(path, syscall.O_NOFOLLOW)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readAppended(file, info, earlier, limit)
}

func readAppended(file *os.File, info, earlier fs.FileInfo, limit int64) ([]byte, error) {
	from := max(0, info.Size()-limit)
	if os.SameFile(earlier, info) && earlier.Size() <= info.Size() {
		from = max(from, earlier.Size())
	}
	content, err := io.ReadAll(io.NewSectionReader(file, max(0, from-1), limit+1))
	if from > 0 { // the extra byte shows whether a line begins at from
		_, content, _ = bytes.Cut(content, []byte("\n"))
	}
	return content, err
}

func openRegular(path string, flags int) (*os.File, fs.FileInfo, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY|flags, 0)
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
