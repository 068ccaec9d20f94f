package join

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// node is a node of this machine.
type node struct {
	*config.Agent
	file  string
	place *setup.Place // nil unless the file is where a packaged unit reads it
	runs  bool         // true if its agent runs on this machine
}

func (n node) key() record.NodeKey { return record.NodeKey{Cluster: n.Node.Cluster, Node: n.Node.ID} }

func describe(key record.NodeKey) string { return "node " + key.Node + " of cluster " + key.Cluster }

// manages reports whether a server is that of the node.
func (n node) manages(server datastore.Found) bool {
	switch d := n.Datastore; {
	case d == nil:
		return false
	case d.Container != nil && server.Container != nil:
		return d.Container.Name == server.Container.Name && d.Container.Engine == server.Container.Engine
	case d.Driver == service:
		return strings.TrimSuffix(machine.Service(server.PID), ".service") == strings.TrimSuffix(d.Unit, ".service")
	default:
		return server.IsAt(d.Address)
	}
}

// findNodes returns the nodes whose agents root runs, or whose files are in a standard place or named by an entry. Those in the standard
// places come first. It skips files that cannot be loaded, and finds nothing for other users than root.
func findNodes(ctx context.Context) (nodes []node) {
	if os.Geteuid() != 0 {
		return nil
	}
	running := runningNodes()
	add := func(n node) {
		if at := slices.IndexFunc(running, func(r node) bool { return r.file == n.file }); n.Agent == nil && at >= 0 {
			n.Agent, n.runs = running[at].Agent, true
		} else if n.Agent == nil {
			c, err := config.LoadAgent(n.file, nil)
			if err != nil {
				return
			}
			n.Agent, n.runs = &c, n.place != nil && setup.Running(ctx, n.place.Unit()) // the unit may have another user
		}
		if !slices.ContainsFunc(nodes, func(known node) bool { return known.file == n.file && known.key() == n.key() }) {
			nodes = append(nodes, n)
		}
	}
	for _, place := range setup.AgentPlaces() {
		add(node{file: place.File(), place: &place})
	}
	for _, n := range running {
		add(n)
	}
	listed, _ := entries.System.Read() // pairing reports the error
	for _, e := range listed {
		add(node{file: e.File})
	}
	return nodes
}

// runningNodes returns the nodes of root's agent processes, except those in containers.
func runningNodes() (nodes []node) {
	for _, pid := range machine.Named("repliagent", "repliagent-linu") { // the kernel shortens repliagent-linux-amd64
		user, err := machine.UserOf(pid)
		if err != nil || user.UID != 0 || machine.HasOtherRoot(pid) || machine.HasOtherNetwork(pid) {
			continue
		}
		args, _ := machine.CommandLine(pid)
		variables, _ := machine.Environment(pid) // fails if the process has just ended
		if n, isAgent := nodeOfProcess(args[1:], variables, machine.WorkingDirectory(pid)); isAgent {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// nodeOfProcess loads the configuration as a process of repliagent has done. A command such as "hold" is no agent.
func nodeOfProcess(args []string, variables map[string]string, dir string) (n node, isAgent bool) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	config.AgentFlags(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		if value := variables["REPLIAGENT_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))]; value != "" {
			_ = flags.Set(f.Name, value) // the agent would not run with a bad value
		}
	})
	file := flags.String("config", "", "")
	if err := flags.Parse(args); err != nil || flags.NArg() > 0 || *file == "" {
		return node{}, false
	}
	if !filepath.IsAbs(*file) {
		*file = filepath.Join(dir, *file)
	}
	c, err := config.LoadAgent(*file, flags)
	return node{Agent: &c, file: filepath.Clean(*file), runs: true}, err == nil
}

// lockMachine waits until no other join or pair runs on this machine. Two joins would otherwise choose the same place.
func lockMachine(ctx context.Context, t *prompt.Terminal) (unlock func(), err error) {
	lock, err := os.OpenFile("/run/replicante-join.lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = lock.Close() }
	for first := true; ; first = false {
		err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return unlock, nil
		}
		if first {
			t.Say("waiting for another repliagent join on this machine")
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || !retry.Sleep(ctx, 200*time.Millisecond) {
			unlock()
			return nil, fmt.Errorf("lock %s: %w", lock.Name(), err)
		}
	}
}

// pairing brings a folder of entries up to date.
type pairing struct {
	*prompt.Terminal
	dir   entries.Dir
	nodes []node // all that were found
}

// update writes the entries of the named nodes, removes the stale entries, and adds those of the other nodes that are in use here.
// It returns the nodes whose entries it has written.
func (p pairing) update(ctx context.Context, named, others []node) (written []node, err error) {
	before, err := p.dir.Read()
	if err != nil {
		p.Say("warning: %v\n  Remove that file.", err)
	}
	var stale []record.NodeKey
	for _, e := range before {
		why := p.whyStale(e)
		if why == "" || slices.ContainsFunc(named, func(n node) bool { return n.key() == e.Key() }) {
			continue
		}
		if err := p.dir.Remove(e.Key()); err != nil {
			return written, err
		}
		p.Say("removed the entry of %s, because %s", describe(e.Key()), why)
		stale = append(stale, e.Key())
		if place := setup.AgentPlace(filepath.Base(filepath.Dir(e.File))); place.File() == e.File && !setup.Exists(e.File) && setup.Running(ctx, place.Unit()) {
			p.Say("  Its agent still runs. To stop it, run: systemctl disable --now %s", place.Unit())
		}
	}
	// A file alone proves nothing, because a cloned disk may have brought it along.
	others = slices.DeleteFunc(slices.Clone(others), func(n node) bool {
		return !n.runs && (n.place == nil || slices.Contains(stale, n.key()) || setup.Run(ctx, "systemctl", "is-enabled", n.place.Unit()+".service") != nil)
	})
	var done []record.NodeKey
	for _, n := range slices.Concat(named, others) {
		e, repeated := entries.Of(n.file, n.Agent), slices.Contains(done, n.key())
		done = append(done, n.key())
		if len(e.Packages) == 0 {
			e.Packages = nil // as in an entry that was read
		}
		if repeated || slices.ContainsFunc(before, func(old entries.Entry) bool { return reflect.DeepEqual(old, e) }) {
			continue
		}
		if err := p.dir.Write(e); err != nil {
			return written, fmt.Errorf("write the entry of %s: %w", describe(n.key()), err)
		}
		written = append(written, n)
	}
	return written, nil
}

// whyStale says why an entry does not belong to this machine, or returns "". A file that has an error keeps its entry.
func (p pairing) whyStale(e entries.Entry) string {
	host, _ := os.Hostname() // an empty name differs from that of each entry
	loaded := slices.DeleteFunc(slices.Clone(p.nodes), func(n node) bool { return n.file != e.File })
	own := slices.IndexFunc(loaded, func(n node) bool { return n.key() == e.Key() })
	switch {
	case !setup.Exists(e.File):
		return e.File + " is gone"
	case own < 0 && len(loaded) > 0:
		return e.File + " is now for " + describe(loaded[0].key())
	case e.Host != host && (own < 0 || !loaded[own].runs):
		return "it was written on the host " + e.Host + ", and its agent does not run here"
	}
	return ""
}

// warnOfUnpaired names the nodes that have no entry.
func (p pairing) warnOfUnpaired() {
	for _, n := range p.nodes {
		switch {
		case setup.Exists(p.dir.Path(n.key())):
		case n.runs:
			p.Say("warning: %s runs on this machine, and is not paired\n  To pair it, run: repliagent pair", describe(n.key()))
		default:
			p.Say("warning: %s is not paired, because its agent does not run\n  If it belongs to this machine, run: %s",
				describe(n.key()), escape.Shell("repliagent", "pair", n.file))
		}
	}
}

// Pair writes the entries of the agents that have the given files. Without files, it takes the agents that it finds.
func Pair(ctx context.Context, files []string, out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("only root can pair the nodes of a machine; run this with sudo")
	}
	var named, others []node
	for _, file := range files {
		c, err := config.LoadAgent(file, nil)
		if err != nil {
			return err
		}
		named = append(named, node{Agent: &c, file: file})
	}
	p := pairing{Terminal: &prompt.Terminal{Out: out}, dir: entries.System}
	unlock, err := lockMachine(ctx, p.Terminal)
	if err != nil {
		return err
	}
	defer unlock()
	p.nodes = findNodes(ctx)
	if len(files) == 0 {
		others = p.nodes
	}
	written, err := p.update(ctx, named, others)
	for _, n := range written {
		p.Say("wrote %s", p.dir.Path(n.key()))
	}
	if err != nil {
		return err
	}
	p.warnOfUnpaired()
	all, _ := p.dir.Read() // update has reported the error
	switch len(all) {
	case 0:
		return errors.New("found no agent on this machine\n  Start the agents, or name their files: repliagent pair FILE")
	case 1:
		p.Say("this machine has one node:")
	default:
		p.Say("these %d nodes are paired:", len(all))
	}
	for _, e := range all {
		p.Say("  %s, in %s", describe(e.Key()), e.File)
	}
	return nil
}

// pair writes the entries of the joined node, and of the other nodes in the standard places.
func (j *joiner) pair(ctx context.Context) error {
	c, err := config.LoadAgent(j.place.File(), nil)
	if err != nil {
		return err
	}
	own := node{Agent: &c, file: j.place.File(), place: &j.place}
	j.nodes = append(slices.DeleteFunc(j.nodes, func(n node) bool { return n.file == own.file }), own)
	p := pairing{Terminal: j.Terminal, dir: entries.System, nodes: j.nodes}
	if _, err := p.update(ctx, []node{own}, slices.DeleteFunc(slices.Clone(j.nodes), func(n node) bool { return n.place == nil })); err != nil {
		return err
	}
	p.warnOfUnpaired()
	return nil
}

// describeMachine names the neighbours of the joined node, and the servers that have not joined.
func (j *joiner) describeMachine(joined record.JoinAnswer) {
	neighbours, _ := entries.System.Beside(record.NodeKey{Cluster: joined.Cluster, Node: joined.Node}) // pair has reported the error
	for _, e := range neighbours {
		j.Say("it shares this machine with %s", describe(e.Key()))
	}
	if j.place.Instance != "" {
		j.Say("For this node, give repliagent check, hold and release the flag --config %s", j.place.File())
	}
	unjoined := j.unjoined(j.servers)
	if len(unjoined) > 0 {
		j.Say("These servers of this machine have not joined. For each, run replictl node invite -c CLUSTER, and add its flags to the printed command:")
	}
	for _, server := range unjoined {
		j.Say("  --driver %s --address %s", server.Driver, escape.Shell(server.Address))
	}
}

// unjoined returns the servers that no node of this machine manages.
func (j *joiner) unjoined(servers []datastore.Found) []datastore.Found {
	return slices.DeleteFunc(slices.Clone(servers), func(server datastore.Found) bool {
		return slices.ContainsFunc(j.nodes, func(n node) bool { return n.manages(server) })
	})
}
