package transport

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
)

// spareDescriptors is the number of file descriptors reserved for incoming connections and files. Outgoing connections may not use them.
const spareDescriptors = 8

// ErrNoDescriptors means that the process has no file descriptor to spare for a connection. It does not imply that the server is down.
var ErrNoDescriptors = errors.New("this process is out of file descriptors")

// IsNoDescriptors reports whether a call failed because the process, or its machine, is out of file descriptors.
func IsNoDescriptors(err error) bool {
	return errors.Is(err, ErrNoDescriptors) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// CheckDescriptors returns ErrNoDescriptors if the process has no file descriptors to spare.
func CheckDescriptors() error {
	file, err := os.Open(os.DevNull)
	if err != nil {
		if IsNoDescriptors(err) {
			return fmt.Errorf("%w: %w", ErrNoDescriptors, err)
		}
		return nil
	}
	defer file.Close()
	return checkSpare(file.Fd())
}

// keepSpare is a net.Dialer Control function that refuses to use the reserved descriptors.
func keepSpare(_, _ string, connection syscall.RawConn) error {
	var spare error
	if err := connection.Control(func(descriptor uintptr) { spare = checkSpare(descriptor) }); err != nil {
		return err
	}
	return spare
}

// MaxDescriptors is how many file descriptors this process may have.
func MaxDescriptors() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt
	}
	return int(min(limit.Cur, math.MaxInt))
}

// checkSpare fails if a newly opened descriptor is in the reserved range. The kernel assigns the lowest free number, so all lower
// descriptors are in use.
func checkSpare(descriptor uintptr) error {
	if most := MaxDescriptors(); int(descriptor) >= most-spareDescriptors {
		return fmt.Errorf("%w: it may have %d", ErrNoDescriptors, most)
	}
	return nil
}
