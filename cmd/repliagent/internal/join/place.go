package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/record"
)

// choosePlace decides which node the call is for, and returns the place of its files. On a machine that has nodes already, that
// includes the choice of the server, which it adds to the flags.
func (j *joiner) choosePlace(ctx context.Context) (setup.Place, error) {
	if !j.usesSystem() {
		if j.Node == "" { // the invitation may name the node, and the directory may depend on that name
			if invited, err := j.plane.CheckJoin(ctx, j.asked); err == nil {
				j.asked.Node = invited.Node
			}
		}
		return setup.PlaceOf("repliagent", j.Dir, setup.AgentData, j.asked.Node)
	}
	j.servers, _, _ = datastore.Find(ctx) // the interview reports the error, if it needs the servers
	first := setup.AgentPlace("")
	hasFirst := setup.Exists(first.File())
	if hasFirst && !slices.ContainsFunc(j.nodes, func(n node) bool { return n.file == first.File() }) {
		return first, nil // the file has an error, so nothing says which server has joined
	}
	cluster, refusal := j.readInvitation(ctx)
	repeated, servers := j.candidates(cluster)
	switch {
	case repeated != nil && len(servers) == 0:
		return *repeated.place, nil
	case refusal != nil && !hasFirst && repeated == nil:
		return first, nil // it may have the certificate of an earlier join
	case refusal != nil && repeated != nil && admitsNoMore(refusal):
		return first, fmt.Errorf("%w\n  To repeat the join of %s instead, add --node %s", refusal, describe(repeated.key()), repeated.Node.ID)
	case refusal != nil:
		return first, explain(refusal)
	}
	j.sibling = repeated
	if len(j.nodes) > 0 {
		server, err := j.chooseServer(ctx, cluster, servers)
		if err != nil {
			return first, fmt.Errorf("%w\n%s", err, nothingDone)
		}
		j.chooseName(cluster, server)
	}
	if own := setup.AgentPlace(cluster + "-" + j.asked.Node); hasFirst || setup.Exists(own.Data) {
		return own, nil
	}
	return first, nil
}

// readInvitation returns the invitation's cluster. If the invitation names a node, that name takes the place of a missing --node.
func (j *joiner) readInvitation(ctx context.Context) (cluster string, refusal error) {
	asked := j.asked
	asked.Node = "join-" + asked.Machine // no node has this name, so the cluster's nodes cause no refusal
	invited, refusal := j.plane.CheckJoin(ctx, asked)
	if refusal == nil && invited.Node != asked.Node {
		j.Node = cmp.Or(j.Node, invited.Node)
		j.asked.Node = j.Node
	}
	if !admitsNoMore(refusal) {
		return invited.Cluster, refusal
	}
	// An invitation that is used up still admits the nodes that have used it.
	names := []string{j.asked.Node}
	if j.Node == "" {
		for _, n := range j.nodes {
			names = append(names, n.Node.ID)
		}
		for _, server := range j.unjoined(j.servers) {
			names = append(names, longName(j.asked.Node, server))
		}
	}
	for _, asked.Node = range slices.Compact(names) {
		if invited, err := j.plane.CheckJoin(ctx, asked); err == nil {
			return invited.Cluster, nil
		}
	}
	return "", refusal
}

// candidates returns the node whose join the call could repeat, or nil, and the servers that it could join. The cluster is empty if
// it is unknown.
func (j *joiner) candidates(cluster string) (repeated *node, servers []datastore.Found) {
	nodes := slices.DeleteFunc(slices.Clone(j.nodes), func(n node) bool {
		return n.place == nil || cmp.Or(cluster, n.Node.Cluster) != n.Node.Cluster || cmp.Or(j.Node, n.Node.ID) != n.Node.ID
	})
	at := slices.IndexFunc(nodes, j.fits)
	if j.Node != "" && len(nodes) > 0 && (at >= 0 || cluster != "") {
		return &nodes[max(at, 0)], nil
	}
	servers = j.unjoined(j.matching())
	if at < 0 {
		return nil, servers
	}
	repeated = &nodes[at]
	if cluster != "" { // the nodes of a cluster have one driver
		servers = slices.DeleteFunc(servers, func(f datastore.Found) bool {
			return repeated.Datastore == nil || f.Driver != repeated.Datastore.Driver
		})
	}
	return repeated, servers
}

// matching returns the machine's servers that agree with the flags.
func (j *joiner) matching() []datastore.Found {
	return slices.DeleteFunc(slices.Clone(j.servers), func(f datastore.Found) bool {
		return cmp.Or(j.Driver, f.Driver) != f.Driver || j.Address != "" && !f.IsAt(j.Address)
	})
}

// fits reports whether the flags may mean the server of a node, even if that server is down.
func (j *joiner) fits(n node) bool {
	switch d := n.Datastore; {
	case j.Driver == none || j.Driver+j.Address == "":
		return true
	case d == nil || cmp.Or(j.Driver, d.Driver) != d.Driver:
		return false
	case d.Driver == service && j.Unit != "":
		return strings.TrimSuffix(j.Unit, ".service") == strings.TrimSuffix(d.Unit, ".service")
	default:
		return cmp.Or(j.Address, d.Address) == d.Address || slices.ContainsFunc(j.matching(), n.manages)
	}
}

// chooseServer adds one of the servers to the flags. If there is none, it fails unless the flags name a server that has no node.
func (j *joiner) chooseServer(ctx context.Context, cluster string, servers []datastore.Found) (server datastore.Found, err error) {
	if len(servers) == 0 {
		var list strings.Builder
		named := j.Address != "" || j.Driver == service && j.Unit != ""
		for _, n := range j.nodes {
			if j.Driver != none && (named && j.fits(n) || slices.ContainsFunc(j.matching(), n.manages)) {
				fmt.Fprintf(&list, "\n  %s is %s, in %s", cmp.Or(n.Datastore.Address, n.Datastore.Unit), describe(n.key()), n.file)
			}
		}
		if list.Len() > 0 {
			err = errors.New("found no server that has not joined yet" + list.String() +
				"\n  To join another server, start it. To configure one of these again, move its file away and repeat this command.")
		}
		return datastore.Found{Address: j.Address}, err
	}
	chosen := 0
	if len(servers) > 1 {
		if chosen, err = askWhich(ctx, j.Terminal, &j.Options, servers, "Which one joins cluster "+cluster+"?"); err != nil {
			return server, err
		}
	}
	server = servers[chosen]
	j.Driver, j.Address = server.Driver, cmp.Or(j.Address, server.Address)
	return server, nil
}

// chooseName gives the node a longer name than the host's, if another node of this machine has that name in the cluster.
func (j *joiner) chooseName(cluster string, server datastore.Found) {
	host := j.asked.Node
	taken := func(name string) bool {
		return slices.ContainsFunc(j.nodes, func(n node) bool { return n.key() == record.NodeKey{Cluster: cluster, Node: name} })
	}
	if j.Node != "" || !taken(host) {
		return
	}
	name := longName(host, server)
	for number := 2; taken(name); number++ {
		name = host + "-" + strconv.Itoa(number)
	}
	j.Node, j.asked.Node = name, name
	j.renamed = fmt.Sprintf("the node is named %s, because another server of this machine is node %s", name, host)
}

// longName returns the host's name with the server's container or port, such as db-1-6380. Without either, it returns the host's name.
func longName(host string, server datastore.Found) string {
	if server.Container != nil {
		return host + "-" + server.Container.Name
	}
	if _, port, err := net.SplitHostPort(server.Address); err == nil {
		return host + "-" + port
	}
	return host
}

// isForeign reports whether the server that was tried belongs to another datastore than the sibling's. A repeated join must not take
// such a server, which may be a local cache, for the second node of the cluster.
func (j *joiner) isForeign(ctx context.Context) bool {
	theirs, _, _ := login.Try(ctx, *j.sibling.Datastore, j.Secret) // a server that is down has no marks
	own := &record.Upkeep{Driver: j.Driver, Marks: j.trial.Marks}
	return j.trial.Alone && len(own.Marks) == 0 || own.Foreign(&record.Upkeep{Driver: j.Driver, Marks: theirs.Marks})
}
