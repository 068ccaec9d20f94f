package machine

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
)

// ownProc is the folder of /proc that shows the agent's own network namespace.
const ownProc = "/proc/self"

func procOf(pid int) string { return fmt.Sprintf("/proc/%d", pid) }

// tcpListeners returns the addresses of the listening sockets in the network namespace of a process. They are keyed by their names in
// /proc/PID/fd, such as "socket:[1234]".
func tcpListeners(proc string) (map[string]netip.AddrPort, error) {
	sockets := map[string]netip.AddrPort{}
	if err := readListeners(proc+"/net/tcp", sockets); err != nil {
		return nil, err
	}
	_ = readListeners(proc+"/net/tcp6", sockets) // IPv6 may be disabled
	return sockets, nil
}

// readListeners reads a table of TCP sockets up to its first connection, because the kernel lists the listeners first. Package procfs
// would read all connections too, and a busy server has tens of thousands.
func readListeners(table string, sockets map[string]netip.AddrPort) error {
	const listens = "0A"
	const localColumn, stateColumn, inodeColumn = 1, 3, 9
	file, err := os.Open(table)
	if err != nil {
		return err
	}
	defer file.Close()
	rows := bufio.NewScanner(file)
	rows.Scan() // the heading
	for rows.Scan() {
		row := strings.Fields(rows.Text())
		if len(row) <= inodeColumn || row[stateColumn] != listens {
			break
		}
		address, err := parseSocketAddress(row[localColumn])
		if err != nil {
			return fmt.Errorf("read %s: %w", table, err)
		}
		sockets["socket:["+row[inodeColumn]+"]"] = address
	}
	return rows.Err()
}

// parseSocketAddress parses an address such as 0100007F:1538. Each word of the IP address is in the machine's byte order.
func parseSocketAddress(text string) (netip.AddrPort, error) {
	raw, err := hex.DecodeString(strings.Replace(text, ":", "", 1))
	if err != nil || len(raw) != 4+2 && len(raw) != 16+2 {
		return netip.AddrPort{}, fmt.Errorf("%q is no address", text)
	}
	words, port := raw[:len(raw)-2], binary.BigEndian.Uint16(raw[len(raw)-2:])
	for i := 0; i < len(words); i += 4 {
		binary.NativeEndian.PutUint32(words[i:], binary.BigEndian.Uint32(words[i:]))
	}
	ip, _ := netip.AddrFromSlice(words) // the length is checked
	return netip.AddrPortFrom(ip.Unmap(), port), nil
}

// unixListeners is like tcpListeners, for the sockets that have a path.
func unixListeners(proc string) map[string]string {
	sockets := map[string]string{}
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return sockets
	}
	if table, err := fs.NetUNIX(); err == nil {
		for _, socket := range table.Rows {
			if socket.Flags != 0 && filepath.IsAbs(socket.Path) {
				sockets[fmt.Sprintf("socket:[%d]", socket.Inode)] = socket.Path
			}
		}
	}
	return sockets
}
