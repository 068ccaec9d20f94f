package driver

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// PrimaryID is the member ID of the primary in datastores that assign no IDs. Their replicas are identified by address.
const PrimaryID = "primary"

// Release returns the first two numbers of a version: 7.0 for 7.0.15.
func Release(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(len(parts), 2)], ".")
}

// SetProduct sets Product to the words, joined by spaces. It skips empty words, such as an unknown version.
func (f *Facts) SetProduct(words ...string) {
	f.Product = strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// local caches the IP addresses of this machine. Reading them at each status check would be slow with many network interfaces.
var local struct {
	sync.Mutex
	read      time.Time
	addresses []netip.Addr
}

// IsLocal reports whether host is an IP address of this machine. It resolves no names.
func IsLocal(host string) bool {
	address, err := netip.ParseAddr(host)
	if err != nil || address.IsLoopback() {
		return err == nil
	}
	local.Lock()
	defer local.Unlock()
	if time.Since(local.read) > time.Minute {
		all, _ := net.InterfaceAddrs() // after an error, only loopback addresses count as local
		local.read, local.addresses = time.Now(), nil
		for _, one := range all {
			if prefix, err := netip.ParsePrefix(one.String()); err == nil {
				local.addresses = append(local.addresses, prefix.Addr())
			}
		}
	}
	return slices.Contains(local.addresses, address.Unmap().WithZone(""))
}

// IsLoopback reports whether a host means "this machine" wherever it is used. Such a host says nothing about which cluster a server
// belongs to.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || strings.HasPrefix(host+".", "localhost.") || ip.IsLoopback() || ip.IsUnspecified()
}
