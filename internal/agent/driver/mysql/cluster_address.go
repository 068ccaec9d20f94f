package mysql

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// The options that decide whether a Galera node joins its cluster or bootstraps a new cluster.
const (
	clusterAddress = "wsrep_cluster_address"
	newCluster     = "wsrep_new_cluster"
)

const providerSetting = "wsrep_provider_options"

// galeraOptions holds the options with which a Galera node would start.
type galeraOptions struct {
	address    *option
	newCluster *option // nil unless a file turns the option on
	// bootstrappedByHand is true if the command line has --wsrep-new-cluster, and the flag does not come from galera_new_cluster.
	// That script passes the flag to a single start. Any other way of starting the server might repeat the flag.
	bootstrappedByHand bool
}

func readGaleraOptions(p process, release string) (galeraOptions, error) {
	var g galeraOptions
	if err := readOptions(p, p.optionGroups(true, release), g.set); err != nil {
		return galeraOptions{}, err
	}
	if g.address == nil {
		return galeraOptions{}, errors.New("the agent cannot find the setting in any option file")
	}
	g.bootstrappedByHand = g.bootstrappedByHand && p.env["_WSREP_NEW_CLUSTER"] == ""
	return g, nil
}

// otherGaleraSpelling matches rare spellings of the two options, such as an abbreviation or the prefix "skip".
var otherGaleraSpelling = regexp.MustCompile(`(?i)wsrep_(cluster_a|ne)`)

func (g *galeraOptions) set(name string, o option) error {
	switch on, known := o.flagValue(); {
	case name == clusterAddress && !strings.ContainsAny(o.value, `"'\`):
		g.address = &o
	case name == newCluster && on && o.file == "":
		g.bootstrappedByHand = true
	case name == newCluster && on:
		g.newCluster = &o
	case name == newCluster && known:
		g.newCluster = nil
	case otherGaleraSpelling.MatchString(name):
		return o.unclear()
	}
	return nil
}

// listener caches the process that listens at the server's address, because finding it is slow.
type listener struct {
	startID string
	pid     int
}

// adoptNextAddress is for the node that has bootstrapped a Galera cluster, which runs with an empty gcomm:// until its next start. If
// its options list nodes by now, that list replaces the running value, because the list decides what the next start does.
func (m *mysql) adoptNextAddress(ctx context.Context, own *server) {
	if !own.isGalera() || own.listedNodes() > 0 {
		return
	}
	known := m.listener.Load()
	if known == nil || known.startID != own.startID() {
		pid, _ := m.config.Listener(m.config.Address) // after an error the PID is 0, which is no process
		known = &listener{own.startID(), pid}
		m.listener.Store(known)
	}
	var next galeraOptions
	_, p, err := m.findProcess(ctx, known.pid)
	if err == nil {
		next, err = readGaleraOptions(p, driver.Release(own.version()))
	}
	switch {
	case err != nil || next.address.file == "":
	case countNodes(next.address.value) > 0:
		own.Variables[clusterAddress] = next.address.value
	default:
		own.EmptyAddressAt = next.address.place()
	}
}

// adviseClusterAddress says how to fix a wsrep_cluster_address that lists no nodes, so that the agent no longer refuses the restart.
func (s *server) adviseClusterAddress() string {
	if s.EmptyAddressAt != "" {
		return "list all nodes in " + s.EmptyAddressAt
	}
	return "list all nodes there, and restart it by hand, because the agent cannot see that edit"
}
