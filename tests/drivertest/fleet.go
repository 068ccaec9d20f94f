package drivertest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Main is the TestMain of a driver's tests. The test binary also serves as the agents' restart command: with the arguments "restart
// URL", it asks the running test to restart a server.
func Main(m *testing.M) {
	if len(os.Args) != 3 || os.Args[1] != "restart" {
		os.Exit(testenv.Main(m))
	}
	answer, err := http.Post(os.Args[2], "", nil)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	_, _ = io.Copy(os.Stdout, answer.Body)
	if answer.StatusCode != http.StatusOK {
		os.Exit(1)
	}
}

// Quick names a copy of builtin.restart that has shorter settle times.
const Quick = "quick-restart"

// ClusterID is the cluster of a fleet's nodes.
const ClusterID = "test"

// MaxLag is the max_lag of a fleet's agents.
const MaxLag = 3 * time.Second

// Fleet is a control plane with an agent for each server of a lab.
type Fleet struct {
	testenv.Installation
	Lab    *Lab
	Agents map[string]*cluster.Member // keyed by server name, which is also the node ID

	clusters []string
	manager  *httptest.Server
	timing   string // extra keys for each agent's datastore section, each preceded by a comma

	// hurried keeps the judge of the views from asking for a plan, which waits for frozen members longer than a paused primary does.
	hurried     bool
	advisedArgs []string                // see Arguments
	setUp       []record.ClusterFinding // see NoteSetUp
}

// Attach starts a control plane, and an agent for each server that has a Datastore. It returns when their nodes are known.
func (l *Lab) Attach() *Fleet {
	l.Helper()
	return l.AttachWith("")
}

// AttachWith is like Attach, and adds keys to the control plane's file.
func (l *Lab) AttachWith(replicaYAML string) *Fleet {
	l.Helper()
	thrifty := []string{"GOMAXPROCS=1", "GOGC=400"} // dozens of these mostly idle programs share the processors
	return l.attach(cluster.Config{Programs: testenv.Programs(l, "failpoints"), LeaseTTL: 10 * time.Second, Env: thrifty, ReplicaYAML: replicaYAML},
		fmt.Sprintf(", max_lag: %s, interval: 1s", MaxLag))
}

// AttachAsInstalled starts a control plane and agents as they run in production, for measurements. The programs have no failpoints
// and use the default timings. The agents dial out with TLS, as they do after repliagent join.
func (l *Lab) AttachAsInstalled() *Fleet {
	l.Helper()
	return l.attach(cluster.Config{TLS: true, NoPort: func(string, string) bool { return true }, LeaseTTL: 5 * time.Second}, "")
}

func (l *Lab) attach(config cluster.Config, timing string) *Fleet {
	l.Helper()
	config.Store, config.Cluster = testenv.SQLite, ClusterID
	f := &Fleet{Lab: l, Agents: map[string]*cluster.Member{}, Installation: testenv.Start(l.T, config), timing: timing}
	f.manager = httptest.NewServer(http.HandlerFunc(f.restart))
	l.Cleanup(f.manager.Close)
	sizes := map[string]int{ClusterID: 0}
	for _, s := range l.Servers {
		if s.Datastore != "" {
			f.StartAgentOf(s)
			sizes[cmp.Or(s.Cluster, ClusterID)]++
		}
	}
	f.clusters = slices.Sorted(maps.Keys(sizes))
	for id, size := range sizes {
		f.AwaitNodes(id, size)
	}
	f.CopyRestart(Quick, time.Second)
	return f
}

// CopyRestart stores a copy of builtin.restart with a different settle time.
func (f *Fleet) CopyRestart(name string, settle time.Duration) {
	f.T.Helper()
	for _, p := range builtin.All() {
		if p.Name == "builtin.restart" {
			f.Apply(strings.NewReplacer(p.Name, name, "default: 30s", "default: "+settle.String(), "default: 5s", "default: "+settle.String()).Replace(p.Text))
			return
		}
	}
}

// RestartCommand returns the command that an agent runs to restart the server s.
func (f *Fleet) RestartCommand(s *Server) []string {
	f.T.Helper()
	self, err := os.Executable()
	f.Must(err)
	return []string{self, "restart", f.manager.URL + "/" + s.Name}
}

// StartAgentOf starts an agent for s, with the current value of s.Datastore. If s already has an agent, that agent is killed first.
func (f *Fleet) StartAgentOf(s *Server) {
	f.T.Helper()
	if running := f.Agents[s.Name]; running != nil {
		running.Kill()
	}
	replace := ", replace: {restart: restart" + s.Replace + "}"
	if s.OwnRestart {
		replace = ""
	}
	if accepted := strings.TrimPrefix(acceptedHere()+s.Accept, ","); accepted != "" {
		replace += ", accept: [" + accepted + "]"
	}
	agent, err := f.StartAgent(f.T.Context(), cmp.Or(s.Cluster, ClusterID), s.Name, "a", fmt.Sprintf(
		"actions: {restart: {command: ['%s']}%s}\ndatastore: {%s%s, allow: [restart%s]%s}\n%s",
		strings.Join(f.RestartCommand(s), "', '"), s.Actions, s.Datastore, f.timing, s.Allow, replace, s.More))
	f.Must(err)
	f.Agents[s.Name] = agent
	f.Lab.Cleanup(func() {
		agent.Kill()
		if f.Lab.Failed() {
			f.Lab.Logf("$ tail %s.log\n%s", agent.Name, agent.LogTail())
		}
	})
}

func (f *Fleet) restart(w http.ResponseWriter, r *http.Request) {
	s := f.Server(strings.TrimPrefix(r.URL.Path, "/"))
	err := s.Stop()
	if err == nil {
		err = s.Start()
	}
	if err == nil && s.doomed.Load() {
		err = s.awaitExit(f.Lab.Context())
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// Server returns the server of a node.
func (f *Fleet) Server(node string) *Server {
	return f.Lab.Servers[slices.IndexFunc(f.Lab.Servers, func(s *Server) bool { return s.Name == node })]
}

// Node returns the control plane's record of a server's node.
func (f *Fleet) Node(s *Server) (n record.Node) {
	f.T.Helper()
	f.Read(&n, "node", "get", s.Name)
	return n
}

// Nodes returns the control plane's records of all nodes.
func (f *Fleet) Nodes() (all []record.Node) {
	f.T.Helper()
	for _, id := range f.clusters {
		nodes, err := f.Client.Nodes(f.T.Context(), id)
		f.Must(err)
		all = append(all, nodes...)
	}
	return all
}

// AwaitNode waits until the control plane's record of the server's node passes check, and returns the record.
func (f *Fleet) AwaitNode(s *Server, what string, check func(record.Node) bool) (n record.Node) {
	f.T.Helper()
	f.Timeout.For(f.T, s.Name+" "+what, func() error {
		nodes := f.Nodes()
		n = nodes[slices.IndexFunc(nodes, func(n record.Node) bool { return n.NodeID == s.Name })]
		if check(n) {
			return nil
		}
		encoded, _ := json.Marshal(n)
		return fmt.Errorf("it is %s", encoded)
	})
	return n
}

// AwaitHealthy waits until all nodes are HEALTHY.
func (f *Fleet) AwaitHealthy() {
	f.T.Helper()
	f.Timeout.For(f.T, "all nodes are HEALTHY", func() error {
		for _, n := range f.Nodes() {
			if n.Status != record.StatusHealthy {
				return fmt.Errorf("%s is %s: %s", n.NodeID, n.Status, n.StatusReason)
			}
		}
		return nil
	})
}

// awaitWatched waits until no agent delays a stop because it has just started. A fault could otherwise be over before a run meets it.
func (f *Fleet) awaitWatched() {
	f.T.Helper()
	f.Timeout.Until(f.T, "the agents have watched their servers", func() bool {
		return !slices.ContainsFunc(f.Nodes(), func(n record.Node) bool {
			return n.Upkeep != nil && strings.Contains(n.Upkeep.HandOverBlocked, "has just started")
		})
	})
}

// AwaitPrimaries waits until at least one server answers as a primary, and returns the primaries. Trials call it before their fault.
func (f *Fleet) AwaitPrimaries(c Cluster) (primaries []*Server) {
	f.T.Helper()
	f.Timeout.Until(f.T, "a primary answers", func() bool {
		ctx, cancel := context.WithTimeout(f.T.Context(), 30*time.Second)
		defer cancel()
		primaries = c.Primaries(ctx)
		return len(primaries) > 0
	})
	return primaries
}

// AwaitWrites waits until further writes have been acknowledged.
func (f *Fleet) AwaitWrites(w *Writer) {
	f.T.Helper()
	before := w.Count()
	f.Timeout.For(f.T, "writes are acknowledged", func() error {
		if errs := w.Errors(); w.Count() < before+20 {
			return fmt.Errorf("the last errors are %v", errs[max(0, len(errs)-2):])
		}
		return nil
	})
}

// Lost stops a writer, and returns its acknowledged writes that read() does not find.
func (f *Fleet) Lost(w *Writer, read func(context.Context) (map[int]bool, error)) []int {
	f.T.Helper()
	f.AwaitWrites(w)
	w.Stop()
	return f.missing(w, read)
}

func (f *Fleet) missing(w *Writer, read func(context.Context) (map[int]bool, error)) []int {
	f.T.Helper()
	var stored map[int]bool
	f.Timeout.For(f.T, "the writes can be read", func() (err error) {
		ctx, cancel := context.WithTimeout(f.T.Context(), 30*time.Second)
		defer cancel()
		stored, err = read(ctx)
		return err
	})
	return w.Lost(stored, never)
}

// WantNoErrors checks that the writer goes on, and that none of its writes has failed.
func (f *Fleet) WantNoErrors(w *Writer) {
	f.T.Helper()
	f.AwaitWrites(w)
	if errs := w.Errors(); len(errs) > 0 {
		f.T.Errorf("want no errors; got %d beside %d successes, and the first is: %v", len(errs), w.Count(), errs[0])
	}
}

// Check runs repliagent check with the config file of the server's agent. It returns the output, and whether the check passed.
func (f *Fleet) Check(s *Server) (printed string, ok bool) {
	ctx, cancel := context.WithTimeout(f.T.Context(), wait.Timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(f.Programs, "repliagent"), "check", "--config", filepath.Join(f.Dir, f.Agents[s.Name].Name+".yaml")).CombinedOutput()
	return string(out), err == nil
}

// AwaitDone waits for a run to end, and checks that it is DONE.
func (f *Fleet) AwaitDone(id string) {
	f.T.Helper()
	longer := f.Plane
	longer.Timeout = 2 * f.Timeout // long enough to restart all nodes
	longer.AwaitState(id, record.RunDone)
}

// ShowIfFailed logs the nodes and the last run if the test has failed. Call it with defer, because t.Cleanup runs too late.
func (f *Fleet) ShowIfFailed() {
	if f.T.Failed() {
		for _, args := range [][]string{{"node", "list"}, {"run", "get", "last"}, {"run", "events", "last"}} {
			f.T.Logf("$ replictl %s\n%s", strings.Join(args, " "), f.Try("", nil, args...).Stdout)
		}
	}
}

// RestartOnly starts a run that restarts one server.
func (f *Fleet) RestartOnly(s *Server) (runID string) {
	f.T.Helper()
	var run record.Run
	f.Read(&run, "run", "start", Quick, "--yes", "--node", s.Name)
	return run.ID
}

// Refuses checks that starting builtin.restart fails with a message that contains all the texts.
func (f *Fleet) Refuses(texts ...string) {
	f.T.Helper()
	printed := f.Try("", nil, "run", "start", "builtin.restart", "--yes")
	for _, text := range texts {
		if printed.Exit == 0 || !strings.Contains(printed.Stderr, text) {
			f.T.Fatalf("want the start refused with %q; got %+v", text, printed)
		}
	}
}
