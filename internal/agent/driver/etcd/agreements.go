package etcd

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strconv"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// A member with data takes its identity and its peers from that data, so name and the initial- settings need not agree with anything.

const (
	quota       = "quota-backend-bytes"
	peerURLs    = "listen-peer-urls"
	authorities = "peer-trusted-ca-file"
)

var agreements = []driver.Agreement{
	{Kind: record.HarmAgainstData, Settings: []string{quota}, Effect: "its database would exceed the quota, and the whole cluster would refuse writes",
		Way: "to lower the quota, first compact and defragment the database"},
	{Kind: record.HarmAgainstMembers, Settings: []string{peerURLs}, Effect: "the other members could not reach it at its peer URL",
		Way: "to change that URL, first run etcdctl member update"},
	{Kind: record.HarmAgainstMembers, Settings: []string{authorities}, Effect: "it would not trust the present certificates of the members",
		Way: "first roll out a file with both authorities, and then the new certificates"},
}

// judgeAgreements returns the harms of the settings that must agree with the data or with the other members. The options now may be nil.
func (e *etcd) judgeAgreements(ctx context.Context, process *needs.Process, f driver.Facts, now, next *options) []record.Harm {
	var p driver.Prediction
	note := func(name string) {
		c := record.SettingChange{Name: name, File: next.at(name).File, Line: next.at(name).Line, Hidden: true}
		if now != nil && name != authorities {
			c.Hidden, c.Before, c.After = false, record.WithoutLogins(now.text(name)), record.WithoutLogins(next.text(name))
		}
		p.Changes = append(p.Changes, c)
	}
	size, _ := f.Attributes["db_bytes"].(int64)
	if next.isOverQuota(size) && (now == nil && !f.ClusterFault || now != nil && !now.isOverQuota(size)) { // a full cluster may restart with any quota
		note(quota)
	}
	if c := e.lastCluster.Load(); c != nil && len(c.all) > 1 {
		listens, _, _ := machine.Listeners(process.PID)
		local := func(host string) []netip.Addr {
			ips, _, _ := needs.Resolve(ctx, host) // without an address, only the port and the scheme count
			return slices.DeleteFunc(ips, func(ip netip.Addr) bool {
				return !ip.IsUnspecified() && (machine.HasOtherRoot(process.PID) || !machine.HasAddress(process.PID, ip)) // a container has its own names
			})
		}
		if next.losesPeerURL(now, c.self.PeerURLs, listens, local) {
			note(peerURLs)
		}
		if path := process.Next.Path(next.text(authorities)); path != "" && (process.Edited(path) || now != nil && now.text(authorities) != next.text(authorities)) {
			text, _, _ := process.View.ReadFile(path) // the needs report a missing file
			if slices.ContainsFunc(e.Certificates(ctx), func(own driver.Presented) bool { return own.Port == peerPort && driver.Distrusts(text, own.Chain) }) {
				note(authorities)
			}
		}
	}
	p.JudgeAgreements(f, agreements...)
	return p.Harms
}

func (o *options) isOverQuota(size int64) bool {
	const usual = 2 << 30
	limit, valid := o.number(quota)
	return valid && (limit > 0 && size > limit || limit == 0 && size > usual)
}

// losesPeerURL reports whether the member serves one of its listed peer URLs itself, and would serve none after the start. If it serves
// none now, a proxy does, or the URL has been updated for this restart. The function local returns a host's addresses on this machine.
func (o *options) losesPeerURL(now *options, listed []string, listens []netip.AddrPort, local func(host string) []netip.Addr) bool {
	var served bool
	for _, text := range listed {
		peer, err := url.Parse(text)
		if err != nil {
			return false
		}
		targets := local(peer.Hostname())
		reaches := func(bound netip.Addr) bool {
			return len(targets) == 0 || bound.IsUnspecified() || slices.Contains(targets, bound)
		}
		serves := func(u *url.URL) bool {
			bound := local(u.Hostname())
			return u.Scheme == peer.Scheme && u.Port() == peer.Port() && (len(bound) == 0 || slices.ContainsFunc(bound, reaches))
		}
		if slices.ContainsFunc(o.urls(peerURLs), serves) {
			return false
		}
		served = served || (now == nil || slices.ContainsFunc(now.urls(peerURLs), serves)) &&
			slices.ContainsFunc(listens, func(at netip.AddrPort) bool { return strconv.Itoa(int(at.Port())) == peer.Port() && reaches(at.Addr()) })
	}
	return served
}
