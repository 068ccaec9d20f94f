package mongodb

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// transit is a server before and after a restart.
type transit struct {
	*needs.Process
	facts   driver.Facts
	options *startOptions
	now     running
	next    settings
	// What the machine and the server have answered.
	keepsData, losesAddress, losesKey, losesTrust bool
}

// ladders has the modes through which a replica set changes while it runs. A member can talk only to those on a neighbouring step.
var ladders = map[string][]string{
	"net.tls.mode":             {"disabled", "allowTLS", "preferTLS", "requireTLS"},
	"security.clusterAuthMode": {"keyFile", "sendKeyFile", "sendX509", "x509"},
	"security.keyFile":         {"no logins", "optional logins", "required logins"},
}

// layout has the options that are fixed when the data directory is made, with their defaults.
var layout = settings{"storage.directoryPerDB": "false", "storage.wiredTiger.engineConfig.directoryForIndexes": "false", "storage.groupCollections": "false",
	"storage.engine": "wiredTiger", "security.enableEncryption": "false", "security.encryptionCipherMode": "AES256-CBC"}

const (
	setName     = "replication.replSetName"
	authorities = "net.tls.CAFile"
	ownEntry    = "it would not find itself in its replica set's configuration"
	moveHost    = "to move a member, change its host with rs.reconfig() first"
)

var agreements = []driver.Agreement{
	{Kind: record.HarmAgainstData, Settings: slices.Sorted(maps.Keys(layout)), Effect: "the server would not open its data",
		Way: "only an empty storage.dbPath can take it, into which a member copies the data of its replica set"},
	{Kind: record.HarmAgainstData, Settings: []string{"sharding.clusterRole"}, Effect: "the server would reject its replica set's configuration"},
	{Kind: record.HarmAgainstMembers, Settings: []string{setName}, Effect: "it would not rejoin its replica set"},
	{Kind: record.HarmAgainstMembers, Settings: []string{"net.port", "net.bindIp"}, Effect: ownEntry, Way: moveHost},
	{Kind: record.HarmAgainstMembers, Settings: []string{"net.tls.mode"}, Effect: "it could not talk to the other members",
		Way: "go through disabled, allowTLS, preferTLS and requireTLS, with one run for each step"},
	{Kind: record.HarmAgainstMembers, Settings: []string{"security.clusterAuthMode"}, Effect: "it could not talk to the other members",
		Way: "go through keyFile, sendKeyFile, sendX509 and x509, with one run for each step"},
	{Kind: record.HarmAgainstMembers, Settings: []string{"security.keyFile"}, Effect: "the logins between the members would fail",
		Way: "to turn logins on or off, first roll out security.transitionToAuth; to change the key, first roll out a file with both keys"},
	{Kind: record.HarmAgainstMembers, Settings: []string{authorities}, Effect: "it would not trust the present certificates",
		Way: "first roll out a file with both authorities, and then the new certificates"},
}

// The only member of a set has no others to agree with, but its data has the set's name and the member's address.
var ofOnlyMember = []driver.Agreement{
	{Kind: record.HarmAgainstData, Settings: []string{setName, "net.port", "net.bindIp"}, Effect: ownEntry},
}

// judgeAgreements adds the harms of the settings that must agree with the data or with the other members.
func (m *mongodb) judgeAgreements(ctx context.Context, t transit, p *driver.Prediction, l *needs.List) {
	started := t.now.started()
	dir, inUse := t.Next.Path(cmp.Or(t.next["storage.dbPath"], usualDir)), t.Now.Path(cmp.Or(started["storage.dbPath"], usualDir))
	marker, err := t.View.Stat(filepath.Join(dir, "WiredTiger"))
	used, _ := t.View.Stat(filepath.Join(inUse, "WiredTiger"))
	t.keepsData = err == nil && os.SameFile(marker, used)
	if t.facts.MemberID != "" && t.next.setName() != "" {
		t.losesAddress = m.checkOwnName(ctx, t, l)
	}
	if path := t.Next.Path(t.next["security.keyFile"]); len(t.facts.Members) > 1 && started.usesKey() && t.next.usesKey() &&
		(t.Edited(path) || path != t.Now.Path(started["security.keyFile"])) {
		text, _, _ := t.View.ReadFile(path) // the needs report a file without a key
		if t.losesKey, err = m.refusesAll(ctx, parseKeys(text)); err != nil {
			p.AddNotChecked("the key file has changed, and the server does not tell whether it knows a key in it")
			p.Undecided = append(p.Undecided, record.HarmAgainstMembers)
		}
	}
	// A member checks the others with this file when it connects to them. Their certificates are taken to have the issuer of its own.
	if path := t.Next.Path(t.next[authorities]); len(t.facts.Members) > 1 && slices.Index(ladders["net.tls.mode"], t.next.tlsMode()) > 1 && path != "" &&
		!t.next.on("net.tls.allowInvalidCertificates") && (t.Edited(path) || path != t.Now.Path(started[authorities])) {
		text, _, _ := t.View.ReadFile(path)
		t.losesTrust = slices.ContainsFunc(m.Certificates(ctx), func(now driver.Presented) bool { return driver.Distrusts(text, now.Chain) })
	}
	p.Harms = append(p.Harms, t.harms()...)
}

func (t transit) harms() []record.Harm {
	var p driver.Prediction
	note := func(name, before, after string) {
		if at := t.options.at(name); !sameValue(before, after) {
			p.Changes = append(p.Changes, record.SettingChange{Name: name, Before: before, After: after, Hidden: before == "", File: at.File, Line: at.Line})
		}
	}
	now, next, alone := t.now.started(), t.next, len(t.facts.Members) == 1
	maps.Copy(now, t.now.live)
	for _, name := range slices.Sorted(maps.Keys(layout)) {
		if t.keepsData {
			note(name, cmp.Or(now[name], layout[name]), cmp.Or(next[name], layout[name]))
		}
	}
	_, port, _ := net.SplitHostPort(t.facts.MemberID)
	if t.facts.MemberID != "" && (!alone || t.keepsData && next.setName() != "") {
		if next.setName() == "" {
			note(setName, now.setName(), "none")
		} else {
			note(setName, "", map[bool]string{true: "another"}[next.setName() != now.setName()]) // the file's text stays on the node
		}
		if port == now.port() && !sameValue(port, next.port()) {
			note("net.port", port, next.port())
		} else if t.losesAddress {
			note("net.bindIp", "", "another")
		}
		if (now.role() == "configsvr") != (next.role() == "configsvr") && t.keepsData && next.setName() != "" && !next.hasAny(skipsRoleCheck) && !t.options.partial {
			note("sharding.clusterRole", cmp.Or(now.role(), "none"), cmp.Or(next.role(), "none"))
		}
		for _, name := range slices.Sorted(maps.Keys(ladders)) {
			from, to := slices.Index(ladders[name], now.step(name)), slices.Index(ladders[name], next.step(name))
			mayBeRaised := t.now.parameters == nil && from > 0 && to > from // by a command that the driver cannot see
			if from >= 0 && to >= 0 && max(from-to, to-from) > 1 && !mayBeRaised {
				note(name, now.step(name), next.step(name))
			}
		}
		if t.losesKey {
			note("security.keyFile", "", "another")
		}
		if t.losesTrust {
			note(authorities, "", "another")
		}
	}
	if alone {
		p.JudgeAgreements(t.facts, slices.Concat(ofOnlyMember, agreements[:2])...)
	} else {
		p.JudgeAgreements(t.facts, agreements...)
	}
	return p.Harms
}

// step returns the mode on one of the ladders.
func (s settings) step(ladder string) string {
	switch {
	case ladder == "net.tls.mode":
		return s.tlsMode()
	case ladder == "security.clusterAuthMode":
		return s.memberLogin()
	case s.memberLogin() == "":
		return ladders[ladder][0]
	case s.on("security.transitionToAuth"):
		return ladders[ladder][1]
	}
	return ladders[ladder][2]
}

// refusesAll reports whether the running server knows none of the keys, and so neither do the other members. The server does not tell its
// keys, so the driver tries each as a member would. It asks only its own server, and SCRAM does not send the key.
func (m *mongodb) refusesAll(ctx context.Context, keys []string) (bool, error) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	for _, key := range keys {
		c := &client{config: m.config, address: m.config.Address, login: true}
		c.config.User, c.config.Password, c.config.Options = "__system", key, map[string]string{"auth_source": "local"}
		err := c.runOnce(ctx, nil, "ping", 1)
		c.close()
		if !hasCode(err, codeLoginFailed) {
			return false, err
		}
	}
	return len(keys) > 0, nil
}

// checkOwnName follows the name by which the replica set knows the member, as a starting member does to find itself. It adds a fault if
// the name no longer leads to the server, and reports whether it would not because of net.bindIp.
func (m *mongodb) checkOwnName(ctx context.Context, t transit, l *needs.List) (losesAddress bool) {
	const hostsFile = "/etc/hosts"
	host, port, err := net.SplitHostPort(t.facts.MemberID)
	if err != nil || machine.HasOtherRoot(t.PID) || machine.HasOtherNetwork(t.PID) { // a container has its own names
		return false
	}
	fault := needs.Fault{Place: needs.Place{Setting: "its host in the replica set"}, Proven: true,
		Advice: "let that name lead to this machine again, or change the member's host with rs.reconfig()"}
	ips, literal, err := needs.Resolve(ctx, host)
	if !literal && !t.View.Missing(hostsFile) {
		l.Want(needs.Place{Setting: hostsFile}, hostsFile, needs.Read) // so that the agent watches it
	}
	if err != nil {
		failure, certain := errors.AsType[*net.DNSError](err)
		machineName, _ := os.Hostname() // the C library may resolve that by itself
		if certain && failure.IsNotFound || t.Edited(hostsFile) && (certain || host != machineName) {
			fault.Cause, fault.Fatal = "its replica set knows it as "+t.facts.MemberID+", and that name does not resolve", certain && !failure.IsTimeout
			l.Faults = append(l.Faults, fault)
		}
		return false
	}
	local := slices.DeleteFunc(slices.Clone(ips), func(ip netip.Addr) bool { return !machine.HasAddress(t.PID, ip) })
	reaches := func(bound netip.Addr) bool {
		return bound.IsUnspecified() && len(local) > 0 || slices.Contains(local, bound)
	}
	for _, name := range t.next.hosts() {
		if bound, _, err := needs.Resolve(ctx, name); !filepath.IsAbs(name) && (err != nil || slices.ContainsFunc(bound, reaches)) {
			return false
		}
	}
	listens, _, _ := machine.Listeners(t.PID)
	if slices.ContainsFunc(listens, func(at netip.AddrPort) bool { return strconv.Itoa(int(at.Port())) == port && reaches(at.Addr()) }) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	conn, err := m.config.Connect(ctx, t.facts.MemberID) // a proxy or a translated address may lead to the server
	if err == nil {
		_ = conn.Close()
		return false
	}
	fault.Cause = "its replica set knows it as " + t.facts.MemberID + ", and it does not answer there"
	fault.Fatal = len(local) == len(ips) && driver.NothingListens(err) && slices.Equal(t.next.hosts(), t.now.started().hosts())
	l.Faults = append(l.Faults, fault)
	return false
}
