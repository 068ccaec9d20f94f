package traffic

import (
	"bufio"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/robustness/harm"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

// Datastores simulates each cluster's datastore in real time, using the model in package harm. Probes and commands send one-line
// requests to a TCP port. See answer() for the protocol.
type Datastores struct {
	listener net.Listener
	serving  sync.WaitGroup
	since    time.Time

	mu     sync.Mutex
	byNode map[string]*datastore
	taking map[string]func() // the callbacks that onTake has registered, keyed by node
}

type datastore struct {
	*harm.Datastore
	cluster string
	history harm.History
	coming  []harm.Event // future events, in chronological order
}

// startDatastores arranges each cluster's nodes in a ring, in which each node shares a shard with the next node. Every shard needs
// one of its two copies.
func startDatastores(config *cluster.Config) (*Datastores, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for the datastores: %w", err)
	}
	d := &Datastores{listener: listener, since: time.Now(), byNode: map[string]*datastore{}, taking: map[string]func(){}}
	members := map[string][]string{} // keyed by cluster
	for i := range config.Agents {
		name := ""
		if config.ClusterOf != nil {
			name = config.ClusterOf(i)
		}
		members[name] = append(members[name], cluster.NodeID(i))
	}
	for name, nodes := range members {
		layout := harm.Layout{Tick: 100 * time.Millisecond, Failover: 8 * time.Second}
		for i, node := range nodes {
			pair := []string{node, nodes[(i+1)%len(nodes)]}
			if i%2 == 1 { // so that every second node is not a primary
				slices.Reverse(pair)
			}
			layout.Shards = append(layout.Shards, harm.Shard{ID: fmt.Sprint("shard-", i), Nodes: slices.Compact(pair), Needs: 1})
		}
		store := &datastore{Datastore: harm.New(layout), cluster: name, history: harm.History{Layout: layout}}
		for _, node := range nodes {
			d.byNode[node] = store
		}
	}
	d.serving.Go(d.serve)
	return d, nil
}

// Close stops the datastores. Call it after the agents have ended.
func (d *Datastores) Close() {
	_ = d.listener.Close()
	d.serving.Wait()
}

func (d *Datastores) port() string { return strconv.Itoa(d.listener.Addr().(*net.TCPAddr).Port) }

// down reports whether a node's datastore is down.
func (d *Datastores) down(node string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byNode[node].catchUp(time.Since(d.since))
	return d.byNode[node].Probe(node).State != harm.Running
}

// onTake registers a callback that runs whenever a holder takes the node, until stop is called. It replaces the node's previous
// callback.
func (d *Datastores) onTake(node string, call func()) (stop func()) {
	set := func(call func()) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.taking[node] = call
	}
	set(call)
	return func() { set(nil) }
}

func (d *Datastores) serve() {
	for {
		conn, err := d.listener.Accept()
		if err != nil {
			return
		}
		d.serving.Go(func() {
			defer func() { _ = conn.Close() }()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			if line, err := bufio.NewReader(conn).ReadString('\n'); err == nil {
				_, _ = fmt.Fprintln(conn, d.answer(strings.Fields(line)))
			}
		})
	}
}

// answer handles one of these requests:
//
//	probe NODE STATUS               answers a status, and what the probe prints
//	restart NODE ACTION             answers how many seconds the command takes
//	take NODE RUN                   a holder restarts the node; answers how many seconds its work takes
//	give NODE RUN                   that work has ended
//	off|on NODE ACTION SWITCH       sets the cluster's switch failover, or the node's switch alerts
func (d *Datastores) answer(words []string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(words) < 3 || d.byNode[words[1]] == nil {
		return ""
	}
	node, store := words[1], d.byNode[words[1]]
	e := harm.Event{At: store.catchUp(time.Since(d.since)), Node: node, Run: words[2], Verb: harm.SwitchOn}
	switch words[0] {
	case "probe":
		return store.probe(node, words[2])
	case "restart":
		return fmt.Sprint(store.restart(e).Seconds())
	case "take":
		if call := d.taking[node]; call != nil {
			call()
		}
		return fmt.Sprint(store.take(e).Seconds())
	case "give":
		e.Verb = harm.Give
		store.happen(e)
		return ""
	case "off":
		e.Verb = harm.SwitchOff
	}
	e.Switch = switchOf(node, words[len(words)-1])
	store.happen(e)
	return ""
}

func switchOf(node, name string) string {
	if name == harm.Failover {
		return name
	}
	return name + " of " + node
}

// ApplyEvent applies a fault or a manual command to a node's datastore, at the current time.
func (d *Datastores) ApplyEvent(e harm.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	store := d.byNode[e.Node]
	e.At = store.catchUp(time.Since(d.since))
	store.happen(e)
}

func (s *datastore) catchUp(now time.Duration) time.Duration {
	for ; len(s.coming) > 0 && s.coming[0].At <= now; s.coming = s.coming[1:] {
		s.happen(s.coming[0])
	}
	s.Advance(now)
	return now
}

func (s *datastore) happen(e harm.Event) {
	s.Apply(e)
	s.history.Events = append(s.history.Events, e)
}

// restart simulates a restart, and returns the duration of its command. The action ID seeds the outcome. In 40% of cases, the
// restart begins up to 3.3 s after the command. In 20% the node dies within 7 s, and in 10% it enters a crash loop. These faults
// last 15 to 25 s.
func (s *datastore) restart(e harm.Event) time.Duration {
	random, between := diceOf(e.Run)
	e.Verb, e.Lasts = harm.Restart, between(200, 1200)
	kind := random.IntN(10)
	if kind < 4 {
		e.Delay = between(300, 3300)
	} else if kind > 6 {
		after := harm.Event{At: e.At + e.Lasts + between(1000, 7000), Verb: harm.Crash, Node: e.Node, Lasts: between(15000, 25000)}
		if kind == 9 {
			after.Verb = harm.CrashLoop
		}
		s.coming = append(s.coming, after)
		slices.SortFunc(s.coming, func(a, b harm.Event) int { return int(a.At - b.At) })
	}
	if s.happen(e); e.Delay > 0 {
		return 0
	}
	return e.Lasts
}

// take simulates a holder's work, and returns its duration. The node keeps serving for up to 1.5 s, and then stops for up to 3 s.
func (s *datastore) take(e harm.Event) time.Duration {
	_, between := diceOf(e.Run)
	e.Verb = harm.Take
	s.happen(e)
	e.Verb, e.Delay, e.Lasts = harm.Restart, between(0, 1500), between(500, 3000)
	s.happen(e)
	return e.Delay + e.Lasts
}

// diceOf returns a random generator that is seeded with id, and a function that draws a duration from a range of milliseconds.
func diceOf(id string) (*rand.Rand, func(least, most int) time.Duration) {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(id))
	random := rand.New(rand.NewPCG(hash.Sum64(), 0))
	return random, func(least, most int) time.Duration {
		return time.Duration(least+random.IntN(most-least)) * time.Millisecond
	}
}

func (s *datastore) probe(node, status string) string {
	r := s.Probe(node)
	if r.State == harm.Hung {
		return "UNKNOWN"
	} else if r.State != harm.Running {
		return "UNAVAILABLE"
	}
	var shards []map[string]any
	for _, c := range r.Copies {
		shards = append(shards, map[string]any{"id": c.Shard, "role": c.Role, "min_healthy_copies": c.Needs})
	}
	position := map[bool]string{false: "on", true: "off"}
	text, _ := json.Marshal(map[string]any{ // strings and numbers cannot fail to encode
		"status": status, "role": r.Role, "start_id": strconv.Itoa(r.Starts), "shards": shards,
		"attributes": map[string]string{"failover": position[s.Off(harm.Failover)], "alerts": position[s.Off(switchOf(node, "alerts"))]},
	})
	return status + " " + string(text)
}

// AddEvidence adds the history of the datastores to e.
func (d *Datastores) AddEvidence(e *validate.Evidence) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e.Datastores, e.DatastoresSince, e.Switches = map[string]harm.History{}, d.since, map[string][]validate.Flip{}
	for node, store := range d.byNode {
		for _, c := range store.Probe(node).Copies {
			e.Copies = append(e.Copies, validate.Copy{Node: node, Shard: c.Shard, Needed: c.Needs})
		}
		store.history.End = store.catchUp(time.Since(d.since))
		e.Datastores[store.cluster] = store.history
	}
	for name, history := range e.Datastores {
		for _, flip := range history.Events {
			if flip.Switch != "" {
				key := flip.Switch + " in " + name
				e.Switches[key] = append(e.Switches[key], validate.Flip{TS: d.since.Add(flip.At), Action: flip.Run, On: flip.Verb == harm.SwitchOn})
			}
		}
	}
}
