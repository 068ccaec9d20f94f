package driver

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// PrimaryID is the member id of the primary in datastores whose members have no ids, and whose replicas are known by their addresses.
const PrimaryID = "primary"

// Release returns the first two numbers of a version: 7.0 for 7.0.15.
func Release(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(len(parts), 2)], ".")
}

// SetProduct sets Product from its words. It leaves out those that are empty, such as a version that is not known.
func (f *Facts) SetProduct(words ...string) {
	f.Product = strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// local has the addresses of this machine. Reading them at each look would be slow on a machine with many interfaces.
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
		all, _ := net.InterfaceAddrs() // without them, nothing is local
		local.read, local.addresses = time.Now(), nil
		for _, one := range all {
			if prefix, err := netip.ParsePrefix(one.String()); err == nil {
				local.addresses = append(local.addresses, prefix.Addr())
			}
		}
	}
	return slices.Contains(local.addresses, address.Unmap().WithZone(""))
}
