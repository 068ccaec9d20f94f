package notify

import (
	"fmt"
	"net/netip"
	"slices"
)

// refusedByDefault keeps hooks away from cloud metadata services, which hand out credentials. It lists the link-local ranges, and
// the other metadata addresses of AWS, Google, Azure, Alibaba and Oracle.
var refusedByDefault = []netip.Prefix{
	netip.MustParsePrefix("169.254.0.0/16"), netip.MustParsePrefix("fe80::/10"),
	netip.MustParsePrefix("fd00:ec2::/32"), netip.MustParsePrefix("fd20:ce::254/128"),
	netip.MustParsePrefix("168.63.129.16/32"), netip.MustParsePrefix("100.100.100.200/32"), netip.MustParsePrefix("192.0.0.192/32"),
}

// nat64 lists the IPv6 prefixes whose addresses embed an IPv4 address in their last four bytes. See RFC 6052 and RFC 8215.
var nat64 = []netip.Prefix{netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("64:ff9b:1::/48")}

// refusedAddress is the error for an address that a hook may not call.
type refusedAddress struct{ address netip.Addr }

func (e *refusedAddress) Error() string {
	return fmt.Sprintf("its address %s is not allowed: if it is right, name its network in addresses of the hook", e.address)
}

// refuses returns an error if the hook may not call the address.
func (h *Hook) refuses(address netip.Addr) error {
	address = address.Unmap().WithZone("")
	contains := func(network netip.Prefix) bool { return network.Contains(address) }
	if slices.ContainsFunc(nat64, contains) {
		bytes := address.As16()
		address = netip.AddrFrom4([4]byte(bytes[12:]))
	}
	if len(h.Addresses) > 0 && !slices.ContainsFunc(h.Addresses, contains) || len(h.Addresses) == 0 && slices.ContainsFunc(refusedByDefault, contains) {
		return &refusedAddress{address}
	}
	return nil
}
