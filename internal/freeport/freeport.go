// Package freeport reserves loopback ports for the servers of tests and benchmarks.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// firstPort and lastPort lie below the ports that Linux gives to outgoing connections (ip_local_port_range), so a restarted server finds its
// port free.
const firstPort, lastPort = 17000, 31999

// reserved holds a file lock for each port that this process has reserved, so that other processes avoid those ports.
var reserved struct {
	sync.Mutex
	files []*os.File
}

// Reserve returns an unused TCP port on loopback. Until this process exits, no other call of Reserve on this machine returns the
// same port.
func Reserve() (int, error) {
	folder := filepath.Join(os.TempDir(), fmt.Sprintf("replicante-test-ports-%d", os.Getuid()))
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return 0, fmt.Errorf("reserve a port: %w", err)
	}
	for range 1000 {
		port := strconv.Itoa(firstPort + rand.IntN(lastPort-firstPort+1))
		if !lock(filepath.Join(folder, port)) {
			continue
		}
		listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
		if err != nil {
			continue
		}
		listener.Close()
		return strconv.Atoi(port)
	}
	return 0, errors.New("1,000 random ports are all in use")
}

// lock locks a file until this process ends. It returns false if any process holds the lock, including this one.
func lock(path string) bool {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return false
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return false
	}
	reserved.Lock()
	defer reserved.Unlock()
	reserved.files = append(reserved.files, file)
	return true
}
