package needs

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// A server starts with any certificate that fits its key. This file finds a renewed one that its clients would then reject. The certificate
// that the server presents now is the evidence of what they accept.

type chain []*x509.Certificate

// whyRejected continues the words "the new certificate", or returns "". The authorities are the certificates in the server's other files, from
// which OpenSSL completes a chain. The names are those of this machine. The chain served may be nil.
func (next chain) whyRejected(served, authorities chain, names []string, now time.Time) (why, advice string) {
	leaf, top := next[0], next[len(next)-1]
	key, isRSA := leaf.PublicKey.(*rsa.PublicKey)
	switch {
	case served != nil && served[0].Equal(leaf) && len(next) >= len(served):
		return "", ""
	case now.After(leaf.NotAfter):
		return "has expired", "renew it"
	case now.Add(time.Hour).Before(leaf.NotBefore):
		return "is not valid yet", "install it later, or check the clock"
	case isRSA && key.N.BitLen() < 2048:
		return "has a key that is too short for OpenSSL", "issue it with at least 2048 bits"
	case served == nil:
		return "", ""
	case slices.ContainsFunc(names, func(name string) bool {
		return served[0].VerifyHostname(name) == nil && leaf.VerifyHostname(name) != nil
	}):
		return "lacks a name or an address of this machine that the present one has", "issue it with the same names"
	case authorities.issues(top):
		return "", ""
	case slices.ContainsFunc(served[1:], func(c *x509.Certificate) bool { return !isRoot(c) && (chain{c}).issues(top) }):
		return "comes without the intermediate certificate that clients get now", "append that intermediate to the certificate's file"
	case !isRoot(served[0]) && !bytes.Equal(top.RawIssuer, served[len(served)-1].RawIssuer) && !next.isPublic():
		return "does not lead to the authority of the present one", "append its intermediates, or make all clients and members trust the new authority first"
	}
	return "", ""
}

func isRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

func (authorities chain) issues(c *x509.Certificate) bool {
	return slices.ContainsFunc(authorities, func(a *x509.Certificate) bool { return c.CheckSignatureFrom(a) == nil })
}

// isPublic reports whether the machine's own roots trust the chain.
func (next chain) isPublic() bool {
	intermediates := x509.NewCertPool()
	for _, c := range next[1:] {
		intermediates.AddCert(c)
	}
	_, err := next[0].Verify(x509.VerifyOptions{Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

// checkRenewal only ever warns, because the server would start.
func (c *checker) checkRenewal(pair KeyPair, next chain) {
	var authorities chain
	for _, p := range c.Paths {
		if info, err := c.inside.Stat(p.Path); p.Access == Read && p.Path != pair.Certificate && err == nil && info.Mode().IsRegular() && info.Size() < 1<<20 {
			text, _, _ := c.inside.ReadFile(p.Path)
			authorities = append(authorities, ParseCertificates(text)...)
		}
	}
	host, _ := os.Hostname()
	names := []string{host, "localhost"}
	served := c.served(next[0])
	if served != nil {
		for _, ip := range served[0].IPAddresses {
			if own, _ := netip.AddrFromSlice(ip); machine.HasAddress(c.PID, own.Unmap()) {
				names = append(names, ip.String())
			}
		}
	}
	if why, advice := next.whyRejected(served, authorities, names, time.Now()); why != "" {
		c.fail(failure{Place: pair.Place, changed: true, cause: "the new certificate for " + pair.String() + " " + why + ", so clients may reject it", advice: advice,
			detail: "The certificate is in " + pair.Certificate + "."})
	}
}

// served returns the chain that the server presents in place of a certificate, or nil. Of several pairs, the subject tells which is meant.
func (c *checker) served(next *x509.Certificate) chain {
	if c.options.Served == nil || c.container {
		return nil
	}
	own, _, _ := machine.Listeners(c.PID) // after an error, nothing is asked
	asked := map[uint16]bool{}
	slices.SortStableFunc(own, func(a, b netip.AddrPort) int { return rankForAsking(a) - rankForAsking(b) })
	for _, at := range own {
		if asked[at.Port()] || !slices.ContainsFunc(c.Addresses, func(a Address) bool { return a.Port == int(at.Port()) }) {
			continue
		}
		asked[at.Port()] = true
		if at.Addr().IsUnspecified() {
			at = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
		}
		if found := c.options.Served(c.ctx, net.TCPAddrFromAddrPort(at)); len(found) > 0 && (len(c.Keys) == 1 || bytes.Equal(found[0].RawSubject, next.RawSubject)) {
			return found
		}
	}
	return nil
}

// rankForAsking prefers loopback, where no server counts a connection without a login against its client.
func rankForAsking(at netip.AddrPort) int {
	if at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		return 0
	}
	return 1
}
