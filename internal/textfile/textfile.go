// Package textfile reads the text files that users give to our programs, and decodes them with package charset. Do not use it for a
// datastore's own files, which must be read as the server reads them.
package textfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/replicante-io/playbooks/internal/charset"
)

// MaxSize is the limit, in bytes, for files that have no lower one.
const MaxSize = 16 << 20

// ErrTooLarge means that a text exceeds its limit, either as it is saved or in UTF-8.
var ErrTooLarge = errors.New("it is too large")

// Read reads and decodes a text of at most limit bytes.
func Read(from io.Reader, limit int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, int64(limit)+1))
	if err == nil && len(text) <= limit {
		text, err = charset.Decode(text)
	}
	if len(text) > limit {
		return nil, fmt.Errorf("%w: it has more than %d bytes", ErrTooLarge, limit)
	}
	return text, err
}

// ReadFile reads and decodes a file of at most limit bytes. The file may be a pipe. Errors name the file.
func ReadFile(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	text, err := Read(file, limit)
	if _, named := errors.AsType[*fs.PathError](err); err != nil && !named {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, err
}
