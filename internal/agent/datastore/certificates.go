package datastore

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// port is the judged certificate of one of the server's ports.
type port struct {
	record.Certificate      // has only a name if the port has never been read
	rejected           bool // true if the other members would reject the server after a restart
	unread             bool // true if the last attempt to read the port has failed
}

// readCertificates asks the server for its certificates, and keeps them. The argument has the certificates of the next start.
func (d *Datastore) readCertificates(ctx context.Context, next [][]*x509.Certificate) []port {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	began := time.Now()
	var presented []driver.Presented
	_ = d.server.with(func(dr driver.Driver) error {
		presented = dr.Certificates(ctx)
		return nil
	})
	var onDisk []chain
	if len(presented) > 0 {
		onDisk = readChains(d.server.files.Paths())
	}
	for _, c := range next {
		onDisk = append(onDisk, c)
	}
	return d.predictions.keepPorts(began, judgePorts(presented, onDisk, time.Now()))
}

func judgePorts(presented []driver.Presented, onDisk []chain, now time.Time) (ports []port) {
	// The certificates of two ports often have the same names, but one does not replace the other.
	unused := slices.DeleteFunc(slices.Clone(onDisk), func(c chain) bool {
		return slices.ContainsFunc(presented, func(p driver.Presented) bool { return slices.EqualFunc(c, p.Chain, (*x509.Certificate).Equal) })
	})
	for _, p := range presented {
		judged := port{Certificate: record.Certificate{Name: p.Port}, unread: len(p.Chain) == 0}
		if !judged.unread {
			first := chain(p.Chain).firstToExpire()
			judged.NotBefore, judged.NotAfter, judged.Authority = first.NotBefore, first.NotAfter, first != p.Chain[0]
			judged.Renewed = slices.ContainsFunc(unused, func(c chain) bool { return c.replaces(p.Chain, now) })
			judged.rejected = p.PeersVerify && judged.Expired(now) && !judged.Renewed
		}
		ports = append(ports, judged)
	}
	return ports
}

// certificateHarms returns a harm for each port at which the other members would reject the restarted server.
func certificateHarms(ports []port) (harms []record.Harm) {
	for _, p := range ports {
		if !p.rejected {
			continue
		}
		which := "The certificate"
		if p.Authority {
			which = "An intermediate certificate"
		}
		harms = append(harms, record.Harm{Kind: record.HarmExpiredCertificate,
			Cause: fmt.Sprintf("%s of its %s expired on %s UTC. Only its open connections keep it in the cluster.",
				which, p.Name, p.NotAfter.UTC().Format("2006-01-02 at 15:04")),
			Advice: "Renew the expired certificates of all members before you stop any member."})
	}
	return harms
}

// chain is a server's certificate, followed by other certificates in any order. It is never empty.
type chain []*x509.Certificate

// readChains returns the certificates of each file that has some in PEM format.
func readChains(paths []string) (chains []chain) {
	for _, path := range paths {
		text, _, _ := machine.ReadFile(path) // status checks report a watched file that cannot be read
		if c := needs.ParseCertificates(text); len(c) > 0 {
			chains = append(chains, c)
		}
	}
	return chains
}

// firstToExpire returns the server's certificate, or an intermediate above it that ends earlier. A root does not count, because clients
// use their own copy. Of two versions of an intermediate, the later one counts.
func (c chain) firstToExpire() *x509.Certificate {
	first, current := c[0], c[0]
	for range c[1:] {
		issuers := slices.DeleteFunc(slices.Clone(c[1:]), func(other *x509.Certificate) bool { return !bytes.Equal(other.RawSubject, current.RawIssuer) })
		if len(issuers) == 0 {
			break
		}
		current = slices.MaxFunc(issuers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if current.NotAfter.Before(first.NotAfter) && !bytes.Equal(current.RawSubject, current.RawIssuer) {
			first = current
		}
	}
	return first
}

// replaces reports whether c is valid now, ends later than the old chain, and serves the same names and purposes.
func (c chain) replaces(old chain, now time.Time) bool {
	is, was, end := c[0], old[0], c.firstToExpire().NotAfter
	sameWithoutIssuers := is.Equal(was) && len(c) < len(old)
	return !now.Before(is.NotBefore) && end.After(now) && end.After(old.firstToExpire().NotAfter) && !sameWithoutIssuers &&
		is.IsCA == was.IsCA && containsAll(namesOf(is), namesOf(was)) && (len(is.ExtKeyUsage) == 0 || containsAll(is.ExtKeyUsage, was.ExtKeyUsage))
}

func namesOf(c *x509.Certificate) []string {
	names := append([]string{"CN=" + c.Subject.CommonName}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

func containsAll[T comparable](list, wanted []T) bool {
	return !slices.ContainsFunc(wanted, func(item T) bool { return !slices.Contains(list, item) })
}
