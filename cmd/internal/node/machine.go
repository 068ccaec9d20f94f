package node

import (
	"net"
	"os"
	"strings"
)

// maxAddresses is how many addresses of a machine are listed. The first few are enough to find it.
const maxAddresses = 3

// machine returns the name and the addresses of this machine, so that people can find it. The name alone is not enough: a clone has the name
// of its original.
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
