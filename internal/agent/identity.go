package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// machineID identifies the machine and its journal file. The ID survives a reboot, a restart of the agent, and the replacement of a
// container on the same volume. A clone gets a different ID even if it has a copy of /etc/machine-id, because either its hardware ID
// or its journal's file ID differs.
func machineID(root, journal string) (string, error) {
	file, err := fileID(journal)
	if err != nil {
		return "", fmt.Errorf("identify the journal: %w", err)
	}
	own, err := os.ReadFile(filepath.Join(root, "etc/machine-id"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("read the ID of the machine: %w", err)
	}
	// /etc/machine-id is confidential: only a hash of it leaves the machine.
	sum := sha256.Sum256([]byte(strings.Join([]string{"replicante", strings.TrimSpace(string(own)), hardwareID(root), file}, "\x00")))
	return hex.EncodeToString(sum[:8]), nil
}

// hardwareID returns a value that a hypervisor makes unique for each machine. It prefers the product UUID, which only root can read,
// and falls back to the MAC addresses. It returns "" if neither is available, as in some containers.
func hardwareID(root string) string {
	if id, err := os.ReadFile(filepath.Join(root, "sys/class/dmi/id/product_uuid")); err == nil {
		return strings.TrimSpace(string(id))
	}
	cards, _ := filepath.Glob(filepath.Join(root, "sys/class/net/*/device")) // virtual interfaces have no device
	var addresses []string
	for _, card := range cards {
		if address, err := os.ReadFile(filepath.Join(filepath.Dir(card), "address")); err == nil {
			addresses = append(addresses, strings.TrimSpace(string(address)))
		}
	}
	slices.Sort(addresses)
	return strings.Join(addresses, " ")
}

// fileID returns an ID that is stable for the lifetime of a file. A copy of the file has a different ID.
func fileID(path string) (string, error) {
	var status unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &status); err != nil {
		return "", &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	return fmt.Sprint(status.Ino, status.Btime.Sec, status.Btime.Nsec), nil
}
