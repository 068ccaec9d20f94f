package node

import (
	"net"
	"os"
	"strings"
)

// maxAddresses limits how many IP addresses are reported. A few are enough to identify the machine.
const maxAddresses = 3

// machine returns the host name and IP addresses, so that an operator can identify this machine. The host name alone is not
// enough, because a cloned machine has the same name as the original.
func machine() string {
	name, _ := os.Hostname()
	names := []string{name}
	addresses, _ := net.InterfaceAddrs()
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok && network.IP.IsGlobalUnicast() && len(names) <= maxAddresses {
			names = append(names, network.IP.String())
		}
	}
	return strings.TrimSpace(strings.Join(names, " "))
}
