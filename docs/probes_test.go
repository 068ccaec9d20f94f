package docs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// probe runs a command as an agent runs its probe.
func probe(t *testing.T, timeout time.Duration, argv ...string) agent.Info {
	t.Helper()
	info, err := agent.CommandProbe(argv, timeout, nil)(t.Context())
	if err != nil {
		return agent.Info{Status: wire.StatusUnknown, Reason: err.Error()}
	}
	return info
}

func TestProbesBecomeWhatTheDocumentSays(t *testing.T) {
	count := 0
	for line := range strings.Lines(section(t, "reference/probes.md", "## What becomes of it")) {
		cells := strings.Split(line, "|")
		if len(cells) < 5 || !strings.HasPrefix(cells[1], " `") {
			continue
		}
		count++
		script, status, reason := strings.Trim(cells[1], " `"), strings.Trim(cells[2], " `"), strings.TrimSpace(cells[3])
		timeout := 20 * time.Second
		if strings.HasPrefix(script, "sleep") {
			timeout = 50 * time.Millisecond
		}
		got, gotReason := served(t, script, timeout)
		if got != status || !strings.HasPrefix(gotReason, reason) || reason == "" && gotReason != "" {
			t.Errorf("%s gives %s (%s), and the document says %s (%s)", script, got, gotReason, status, reason)
		}
	}
	if count < 10 {
		t.Errorf("only %d probes were found", count)
	}
}

// served starts an agent with script as its probe, and returns the first status that the agent reports.
func served(t *testing.T, script string, timeout time.Duration) (status, reason string) {
	t.Helper()
	infos := make(chan agent.Info, 1)
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c", Probe: agent.CommandProbe([]string{"/bin/sh", "-c", script}, timeout, nil),
		OnInfo: func(info agent.Info) {
			select {
			case infos <- info:
			default:
			}
		}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	select {
	case err := <-ended:
		t.Fatalf("the agent ended: %v", err)
		return "", ""
	case info := <-infos:
		cancel()
		<-ended
		return info.Status, info.StatusReason()
	}
}

// The node states under test. For each state, testdata/probes contains recorded output from the datastores' tools.
const (
	primary = "primary"
	replica = "replica"
	behind  = "behind" // a replica, far behind
	broken  = "broken" // a replica that does not replicate
	down    = "down"
)

// stores are the datastores whose tools are recorded in testdata/probes.
var stores = []string{"redis", "postgresql", "mongodb", "etcd", "kafka"}

// needed lists the shards that each probe must report for a replica, as SHARD:MIN_HEALTHY_COPIES. 0 means no minimum.
var needed = map[string]string{
	"redis": "data:0", "postgresql": "data:0", "mongodb": "rs0:2", "etcd": "raft:2", // one of the four etcd members is a learner
	"kafka": "orders-0:2 orders-1:2 logs-0:1 __cluster_metadata-0:2",
}

// maxLag is the acceptable lag of each datastore, in the unit of its probe. The Kafka probe reports no lag.
var maxLag = map[string]float64{"redis": 1 << 20, "postgresql": 16 << 20, "mongodb": 10, "etcd": 1000}

// caughtUp reports whether a node is healthy and has an acceptable lag in all its shards.
func caughtUp(store string, info agent.Info) bool {
	limit, hasLag := maxLag[store]
	lags := func(s agent.Shard) bool { return hasLag && (s.Lag == nil || s.Lag.Value > limit) }
	return info.Status == wire.StatusHealthy && !slices.ContainsFunc(info.Shards, lags)
}

// copies formats the shards of a node as SHARD:MIN_HEALTHY_COPIES, separated by spaces.
func copies(info agent.Info) string {
	var all []string
	for _, shard := range info.Shards {
		all = append(all, fmt.Sprintf("%s:%d", shard.ID, shard.MinHealthyCopies))
	}
	return strings.Join(all, " ")
}

func TestTheProbesOfTheExamplesReportWhatTheToolsPrint(t *testing.T) {
	for _, store := range stores {
		for name, want := range map[string][]string{
			primary: {wire.StatusHealthy}, replica: {wire.StatusHealthy}, behind: {wire.StatusHealthy, wire.StatusUnhealthy},
			broken: {wire.StatusUnhealthy, wire.StatusHealthy}, down: {wire.StatusUnavailable},
		} {
			info, _ := observeRecorded(t, store, name)
			switch {
			case !slices.Contains(want, info.Status):
				t.Errorf("%s, %s: %s (%s), want %v", store, name, info.Status, info.StatusReason(), want)
			case caughtUp(store, info) != (name == primary || name == replica):
				t.Errorf("%s, %s: want only the primary and the replica to be caught up; got %+v", store, name, info)
			case len(info.Warnings) > 0:
				t.Errorf("%s, %s: %v", store, name, info.Warnings)
			case info.Status != wire.StatusHealthy && info.Reason == "":
				t.Errorf("%s, %s: %s without a reason", store, name, info.Status)
			case name == primary && info.Role != "PRIMARY", name == replica && info.Role != "SECONDARY":
				t.Errorf("%s, %s: has the role %q", store, name, info.Role)
			case info.Status == wire.StatusHealthy && (len(info.Shards) == 0 || info.StoreID == "" || info.StartID == ""):
				t.Errorf("%s, %s: %+v", store, name, info)
			case name == replica && copies(info) != needed[store]:
				t.Errorf("%s: the shards and the copies that they need are %s, want %s", store, copies(info), needed[store])
			}
		}
	}
}

// observeRecorded runs the probe of a datastore against the recorded output of its tools, and returns the facts.
func observeRecorded(t *testing.T, store, name string) (agent.Info, map[string]any) {
	t.Helper()
	script, err := filepath.Abs("../examples/probes/" + store + "-probe")
	if err != nil {
		t.Fatal(err)
	}
	tools := t.TempDir()
	recorded, err := filepath.Glob("testdata/probes/" + store + "/" + name + "/*")
	if err != nil || len(recorded) == 0 {
		t.Fatalf("nothing is recorded of %s %s: %v", store, name, err)
	}
	for _, from := range recorded {
		if err := os.WriteFile(filepath.Join(tools, filepath.Base(from)), []byte(read(t, from)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", tools+":"+systemPath)
	t.Setenv("KAFKA_NODE_ID", map[string]string{primary: "1", replica: "3", behind: "3", broken: "1", down: "1"}[name])
	return observe(t, name, script)
}

// observe runs a probe. It returns the facts twice: as the agent parses them, and as the variable "node" of an expression.
func observe(t *testing.T, id string, argv ...string) (agent.Info, map[string]any) {
	t.Helper()
	info := probe(t, 20*time.Second, argv...)
	facts := map[string]any{"id": id, "cluster": "orders", "status": info.Status, "attributes": map[string]any{}}
	out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).Output()
	if err != nil {
		return info, facts
	}
	var printed record.Document
	if err := json.Unmarshal(out, &printed); err != nil {
		t.Fatalf("%s: %v: %s", id, err, out)
	}
	maps.Copy(facts, printed)
	shards := []any{}
	for _, shard := range info.Shards {
		s := map[string]any{"id": shard.ID, "role": shard.Role}
		if shard.Lag != nil {
			s["lag"] = map[string]any{"value": shard.Lag.Value, "unit": shard.Lag.Unit}
		}
		shards = append(shards, s)
	}
	facts["shards"] = shards
	return info, facts
}

// kafkaProbe runs the probe of a broker with fake tools: kafka-topics.sh prints topics, and kafka-metadata-quorum.sh prints voters.
func kafkaProbe(t *testing.T, broker int, topics, voters string) (info agent.Info, printed []byte) {
	t.Helper()
	tools := t.TempDir()
	for name, text := range map[string]string{
		"kafka-topics.sh": topics, "kafka-metadata-quorum.sh": voters + "7\t9\t0\t90000\t90000\tObserver\t\n",
	} {
		if err := os.WriteFile(filepath.Join(tools, name+".out"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(tools, name), []byte("#!/bin/sh\ncat $0.out\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", tools+":"+systemPath)
	t.Setenv("KAFKA_NODE_ID", strconv.Itoa(broker))
	printed, err := exec.CommandContext(t.Context(), "../examples/probes/kafka-probe").Output()
	if err != nil {
		t.Fatal(err)
	}
	return probe(t, 20*time.Second, "../examples/probes/kafka-probe"), printed
}

func TestTheKafkaProbeReportsThePartitionsOfItsBroker(t *testing.T) {
	const (
		before39 = "1\t9\t0\t90000\t90000\tLeader  \t\n2\t9\t0\t90000\t90000\tFollower\t\n3\t9\t0\t90000\t90000\tFollower\t\n"
		since39  = "1\tAAA\t9\t0\t90000\t90000\tLeader  \t\n2\tAAA\t9\t0\t90000\t90000\tFollower\t\n5\tAAA\t2\t7\t20000\t20000\tFollower\t\n"
		settings = "Topic: a.b_c\tTopicId: x\tPartitionCount: 3\tReplicationFactor: 3\tConfigs: "
		topics   = "[2026-12-22 10:00:00,000] WARN The API is not supported (org.apache.kafka.clients.admin.KafkaAdminClient)\n" +
			settings + "cleanup.policy=compact,delete,min.insync.replicas=2\n" +
			"\tTopic: a.b_c\tPartition: 0\tLeader: 11\tReplicas: 11,12,13\tIsr: 11,12,13\tElr: N/A\tLastKnownElr: N/A\n" +
			"\tTopic: a.b_c\tPartition: 1\tLeader: none\tReplicas: 1,2,3\tIsr: \tElr: 1\tLastKnownElr: \n" +
			"\tTopic: a.b_c\tPartition: 2\tLeader: 2\tReplicas: 2,3,11,4\tIsr: 2,3,11\tAdding Replicas: 4\tRemoving Replicas: 3\tElr: \tLastKnownElr: \n"
	)
	for _, c := range []struct {
		broker         int
		voters, copies string
		status, role   string
	}{
		{1, before39, "a.b_c-1:2 __cluster_metadata-0:2", wire.StatusUnhealthy, "PRIMARY"},
		{2, since39, "a.b_c-1:2 a.b_c-2:2 __cluster_metadata-0:2", wire.StatusUnhealthy, "SECONDARY"},
		{5, since39, "__cluster_metadata-0:2", wire.StatusUnhealthy, "SECONDARY"}, // a controller that is down
		{4, since39, "", wire.StatusHealthy, "SECONDARY"},                         // a partition that is still being copied to the broker does not count
		{11, before39, "a.b_c-0:2 a.b_c-2:2", wire.StatusHealthy, "SECONDARY"},
		{7, since39, "", wire.StatusHealthy, "SECONDARY"},
	} {
		info, _ := kafkaProbe(t, c.broker, topics, c.voters)
		if copies(info) != c.copies || info.Status != c.status || info.Role != c.role || info.Shards == nil || len(info.Warnings) > 0 {
			t.Errorf("broker %d: %s, %+v", c.broker, copies(info), info)
		}
		if state := fmt.Sprintf("%v %v", info.Attributes["under_replicated"], info.Attributes["unavailable"]); state != "1 1" {
			t.Errorf("broker %d: %s partitions are under-replicated and unavailable", c.broker, state)
		}
	}
}

// The cluster has 10,000 partitions on 100 brokers.
func TestTheKafkaProbePrintsLittleOfALargeCluster(t *testing.T) {
	var topics strings.Builder
	for topic := range 200 {
		fmt.Fprintf(&topics, "Topic: orders-%d\tTopicId: x\tPartitionCount: 50\tReplicationFactor: 3\tConfigs: min.insync.replicas=%d\n", topic, 1+min(1, topic%10))
		for partition := range 50 {
			first := topic*50 + partition
			replicas := fmt.Sprintf("%d,%d,%d", first%100+1, (first+7)%100+1, (first+31)%100+1)
			fmt.Fprintf(&topics, "\tTopic: orders-%d\tPartition: %d\tLeader: 1\tReplicas: %s\tIsr: %s\tElr: \tLastKnownElr: \n", topic, partition, replicas, replicas)
		}
	}
	info, printed := kafkaProbe(t, 42, topics.String(), "")
	if len(info.Shards) != 300 || len(printed) > 8<<10 {
		t.Errorf("%d shards in %d bytes", len(info.Shards), len(printed))
	}
}

// systemPath lets the probes find ordinary tools such as sed and awk.
const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

func TestTheRedisRecipeTakesThePrimaryLastAndWaitsForReplicas(t *testing.T) {
	const store = "redis"
	spec := recipe(t)
	params, problems := spec.BindParams(record.Document{})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	nodes := map[string]map[string]any{}
	for _, name := range []string{primary, replica, behind, broken, down} {
		_, nodes[name] = observeRecorded(t, store, name)
	}
	vars := func(node string, others ...string) playbook.Vars {
		all := []any{}
		for _, name := range others {
			all = append(all, nodes[name])
		}
		return playbook.Vars{"params": params, "node": nodes[node], "nodes": all}
	}
	checkOrder(t, spec, vars)
	for i := range spec.Stages {
		health := spec.Stages[i].Health
		for _, other := range []string{replica, behind, broken, down} {
			healthy, err := holds(health.Check, vars(other, primary, other))
			if other == replica && (err != nil || !healthy) {
				t.Errorf("stage %s is not healthy with a healthy replica: %v", spec.Stages[i].Name, err)
			}
			if other != replica && err == nil && healthy {
				t.Errorf("stage %s is healthy with a replica that is %s", spec.Stages[i].Name, other)
			}
		}
	}
}

// holds reports whether all parts of a check are true.
func holds(check *playbook.Check, vars playbook.Vars) (bool, error) {
	for _, part := range check.Parts {
		if ok, err := part.Bool(vars); err != nil || !ok {
			return ok, err
		}
	}
	return true, nil
}

const probesPage = "../examples/probes/README.md"

// recipe returns the playbook for Redis from the probes' README.
func recipe(t *testing.T) *playbook.Spec {
	t.Helper()
	for _, b := range blocks(t, probesPage) {
		if strings.HasPrefix(b.text, "apiVersion:") {
			parsed, err := playbook.Parse(b.String(), []byte(b.text))
			if err != nil {
				t.Fatal(err)
			}
			return parsed[0].Spec
		}
	}
	t.Fatalf("%s has no playbook", probesPage)
	return nil
}

// checkOrder checks that the first stage targets the replica. If the stage also targets the primary, the replica must come first.
func checkOrder(t *testing.T, spec *playbook.Spec, vars func(string, ...string) playbook.Vars) {
	t.Helper()
	first := spec.Stages[0]
	takes := func(name string) bool {
		if first.Targets == nil {
			return true
		}
		taken, err := first.Targets.Bool(vars(name, primary, replica))
		if err != nil {
			t.Fatal(err)
		}
		return taken
	}
	if !takes(replica) {
		t.Error("the first stage does not take a replica")
	}
	if !takes(primary) {
		return
	}
	a, err := first.OrderBy.Value(vars(replica, primary, replica))
	if err != nil {
		t.Fatal(err)
	}
	b, err := first.OrderBy.Value(vars(primary, primary, replica))
	if err != nil {
		t.Fatal(err)
	}
	if by, err := playbook.Compare(a, b); err != nil || by >= 0 {
		t.Errorf("the first stage does not take the replica before the primary: %v", err)
	}
}
