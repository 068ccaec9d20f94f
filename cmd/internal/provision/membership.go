package provision

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/transport"
)

// answerTimeout bounds one call of etcd. A member that has never seen a majority accepts connections, but does not answer.
const answerTimeout = 5 * time.Second

// listed is a member as etcd or MongoDB lists it.
type listed struct {
	id      uint64 // only in etcd
	peerURL string // HOST:PORT in MongoDB
	started bool   // it may have voted
}

func anyStarted(members []listed) bool {
	return slices.ContainsFunc(members, func(l listed) bool { return l.started })
}

// change is what etcd or MongoDB needs before this machine's member can start.
type change struct {
	remove *listed
	add    bool
}

func (c change) describe(program, own string) string {
	if c.remove == nil {
		return "add " + own + " to " + program
	}
	return "remove the member " + c.remove.peerURL + " from " + program + ", and add " + own
}

// changeFor compares a program's members with the peer URLs that it should have. A member that has run and has lost its data has forgotten
// its votes, so it has to leave, and to join as a new member.
func changeFor(program string, members []listed, want []string, own string, hasData bool) (change, error) {
	c := change{add: true}
	staying := 0
	for _, found := range members {
		switch {
		case found.peerURL == own && (hasData || !found.started):
			c.add = false
		case found.peerURL != own && slices.Contains(want, found.peerURL):
			staying++
		default:
			c.remove = &found
		}
	}
	if staying == len(want)-1 && len(members) <= len(want) && (!hasData || !c.add) {
		return c, nil
	}
	var have []string
	for _, found := range members {
		have = append(have, found.peerURL)
	}
	return c, fmt.Errorf("%s has other members than the file names: %s\n"+
		"  Prepare a current file with --from. Replace one machine at a time, and apply the file on the new, empty machine first", program, strings.Join(have, ", "))
}

// ask calls do() with a client of the members on some hosts.
func (m *member) ask(ctx context.Context, hosts []string, do func(context.Context, *clientv3.Client) error) error {
	if !anyListens(ctx, hosts, m.machines.EtcdPort) {
		return fmt.Errorf("no connection to port %d of %s", m.machines.EtcdPort, strings.Join(hosts, " or "))
	}
	client, err := etcd.Dial(etcd.DialConfig{Endpoints: urlsOf(hosts, m.machines.EtcdPort), TLS: func() *tls.Config { return m.tls.Clone() }})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return do(ctx, client)
}

func anyListens(ctx context.Context, hosts []string, port int) bool {
	return slices.ContainsFunc(hosts, func(host string) bool {
		conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", address(host, port))
		return err == nil && conn.Close() == nil
	})
}

// list returns etcd's members. It fails unless one of the hosts belongs to a majority.
func (m *member) list(ctx context.Context, hosts ...string) (members []listed, err error) {
	err = m.ask(ctx, hosts, func(ctx context.Context, client *clientv3.Client) error {
		if _, err := client.Get(ctx, "health"); err != nil { // etcd 3.4 lists its members without a majority
			return err
		}
		answer, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, found := range answer.Members {
			members = append(members, listed{found.ID, strings.Join(found.PeerURLs, ","), len(found.ClientURLs) > 0})
		}
		return nil
	})
	return members, err
}

// plan asks the other members how this one can take part. It changes nothing.
func (m *member) plan(ctx context.Context) error {
	members, err := m.list(ctx, m.machines.others(m.host)...)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	m.formed = err == nil
	if m.rebuild || m.beganWithOtherHosts() {
		if err := m.judgeData(ctx, members); err != nil {
			return err
		}
	}
	if !m.formed {
		return m.checkWithoutMajority(err)
	}
	if m.change, err = m.changeFor(members); err != nil || m.hasRun() {
		return err
	}
	m.stale = m.stale || m.hasData() && (m.change.add || m.term > 0) // it has waited under an identity that may be outdated
	if err := m.checkVersion(ctx); err != nil || m.change.remove == nil {
		return err
	}
	lost, _ := splitURL(m.change.remove.peerURL)
	if !m.replace {
		return fmt.Errorf("etcd already has three members, and this machine does not have the data of %s\n"+
			"  If that machine or its data is lost for good, repeat this command with --replace", lost)
	}
	if _, err := m.list(ctx, lost); err == nil {
		return fmt.Errorf("the member of etcd on %s still works\n  To replace that machine, first run there: systemctl disable --now replicore %s", lost, etcdUnit)
	}
	// The removal leaves two members, and etcd then needs both.
	for _, host := range m.machines.others(m.host) {
		if _, err := m.list(ctx, host); err != nil {
			return fmt.Errorf("etcd does not answer on %s: %w\n  Both other machines have to run while you replace the third", host, err)
		}
	}
	return nil
}

// checkVersion refuses a program that cannot join the other members. A member may be one minor version ahead of the oldest.
func (m *member) checkVersion(ctx context.Context) error {
	var oldest string
	for _, host := range m.machines.others(m.host) {
		_ = m.ask(ctx, []string{host}, func(ctx context.Context, client *clientv3.Client) error { // the file may name a machine that is not set up yet
			status, err := client.Status(ctx, urlOf(host, m.machines.EtcdPort))
			if err == nil && (oldest == "" || release.Older(status.Version, oldest)) {
				oldest = status.Version
			}
			return err
		})
	}
	own, theirs := release.Numbers(m.version), release.Numbers(oldest)
	if len(own) < 2 || len(theirs) < 2 || own[0] == theirs[0] && (own[1] == theirs[1] || own[1] == theirs[1]+1) {
		return nil
	}
	return fmt.Errorf("this machine has etcd %s, which cannot join members with version %s\n  Install etcd %d.%d here", m.version, oldest, theirs[0], theirs[1])
}

// checkWithoutMajority refuses to start an empty member of a cluster that has run, unless it gets a new identity. With any one of the
// others, it would form a majority that lacks the latest writes.
func (m *member) checkWithoutMajority(why error) error {
	const ways = "\n  If both other machines can come back, wait until they run, and repeat this command with --replace.\n" +
		"  If etcd's data is lost for good on two machines, build a new etcd: apply the file with --rebuild on all three. The store keeps everything"
	switch {
	case m.rebuild:
		return nil
	case m.lostData():
		return fmt.Errorf("this machine's member of etcd has run, but its data in %s is gone, and the other machines have no majority: %w"+ways, m.dataDir(), why)
	case m.replace:
		return fmt.Errorf("etcd has no majority on the other machines: %w"+ways, why)
	case !m.hasRun() && m.term > 0:
		return fmt.Errorf("the store has had a leader, but etcd has no majority on the other machines: %w"+ways+
			".\n  For a new control plane, prepare the file with an unused --store-database", why)
	}
	return nil
}

func (m *member) changeFor(members []listed) (change, error) {
	return changeFor("etcd", members, urlsOf(m.machines.Hosts, m.machines.peerPort()), m.keys().PeerURL, m.hasRun())
}

// judgeData decides about data from a first start with other hosts. If the member has never worked, those hosts were a mistake, and
// the data is stale. Otherwise a machine has been replaced since, or the file is wrong. The data from before a rebuild is stale too.
// The members are those that the other machines list.
func (m *member) judgeData(ctx context.Context, members []listed) error {
	if m.formed {
		m.stale = m.hasData() && slices.ContainsFunc(members, func(l listed) bool { return l.peerURL == m.keys().PeerURL && !l.started })
		return nil
	}
	if m.rebuild {
		found, _ := readMemberKeys(m.place) // a new machine has none
		m.stale = found != m.keys() && setup.Exists(m.path(memberConfig))
		return nil
	}
	if known := m.remembered(ctx, m.host); anyStarted(known) {
		_, err := m.changeFor(known)
		return err
	}
	m.stale = m.term == 0
	return nil
}

// othersRun reports whether another member runs with which this one can form a majority. In a rebuild, a member of the former cluster
// may still run. Unlike a new one without a majority, it remembers members that have started.
func (m *member) othersRun(ctx context.Context) bool {
	return slices.ContainsFunc(m.machines.others(m.host), func(host string) bool {
		// Before a restore, the former etcd may still listen there. It has another authority.
		conn, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: 2 * time.Second}, Config: m.tls}).DialContext(ctx, "tcp", address(host, m.machines.peerPort()))
		if err != nil {
			return false
		}
		_ = conn.Close()
		if !m.rebuild || !anyStarted(m.remembered(ctx, host)) {
			return true
		}
		_, err = m.list(ctx, host) // the two may have formed the new majority just now
		return err == nil
	})
}

// remembered returns the members in the data of a host's member, or nil if it does not run. Only the port for peers answers without a majority.
func (m *member) remembered(ctx context.Context, host string) (members []listed) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, urlOf(host, m.machines.peerPort())+"/members", nil)
	if err != nil {
		return nil
	}
	client := transport.NewClient(transport.ClientConfig{Timeout: answerTimeout, Foreign: m.tls.Clone(), NewConnections: true})
	answer, err := client.Do(request)
	if err != nil {
		return nil
	}
	defer func() { _ = answer.Body.Close() }()
	var found []struct {
		ID                   uint64
		PeerURLs, ClientURLs []string
	}
	_ = json.NewDecoder(io.LimitReader(answer.Body, textfile.MaxSize)).Decode(&found) // an answer without a list says nothing
	for _, f := range found {
		members = append(members, listed{f.ID, strings.Join(f.PeerURLs, ","), len(f.ClientURLs) > 0})
	}
	return members
}

// join carries out the planned change. After a call whose result is unknown, it asks etcd again what is left to do.
func (m *member) join(ctx context.Context, e effects) error {
	if !m.change.add {
		return nil
	}
	return e.do(m.change.describe("etcd", m.keys().PeerURL), func() error {
		return await(ctx, func() error { return m.tryJoin(ctx, e.out) })
	})
}

func (m *member) tryJoin(ctx context.Context, out io.Writer) error {
	if err := m.plan(ctx); err != nil || !m.change.add {
		return err
	}
	if !m.formed {
		return errors.New("etcd no longer answers on the other machines")
	}
	return m.ask(ctx, m.machines.others(m.host), func(ctx context.Context, client *clientv3.Client) error {
		if lost := m.change.remove; lost != nil {
			if _, err := client.MemberRemove(ctx, lost.id); err != nil {
				return fmt.Errorf("remove the lost member from etcd: %w", err)
			}
			fmt.Fprintf(out, "removed the lost member %s from etcd\n", lost.peerURL)
		}
		if _, err := client.MemberAdd(ctx, []string{m.keys().PeerURL}); err != nil {
			return fmt.Errorf("add this machine to etcd: %w", err)
		}
		return nil
	})
}
