package agent_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/tests/wait"
)

func probe(script string) func(context.Context) (agent.Info, error) {
	return probeWithin(time.Minute, script)
}

func probeWithin(timeout time.Duration, script string) func(context.Context) (agent.Info, error) {
	return agent.CommandProbe([]string{"/bin/sh", "-c", script}, timeout, nil)
}

func TestNodeWithoutAProbeIsHealthy(t *testing.T) {
	s := serve(t, agent.Config{Attributes: map[string]any{"zone": "a"}, Version: wire.AgentVersion{Number: "1.2.3"}})
	info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
	if err != nil {
		t.Fatal(err)
	}
	if string(info.NodeStatus) != `"HEALTHY"` || info.Attributes["zone"] != "a" || info.NodeID != "n1" || info.ClusterID != "c1" ||
		info.JournalID != s.agent.JournalID() || info.AgentVersion.Number != "1.2.3" {
		t.Errorf("want a HEALTHY node with its names, zone, journal and version; got %+v", info)
	}
	if shards, err := s.ShardsInfo(t.Context(), wire.Agent{URL: s.url}); err != nil || len(shards.Shards) != 0 {
		t.Error(shards, err)
	}
}

func TestTheOutputOfAProbeIsServedInThePublishedForm(t *testing.T) {
	s := serve(t, agent.Config{Attributes: map[string]any{"zone": "a", "kept": true}, Probe: probe(`echo '{"store_id": "redis",
		"store_version": "7.0.1", "status": "JOINING", "attributes": {"zone": "b", "n": 1},
		"shards": [{"id": "s0", "role": "SECONDARY", "lag": {"value": 3, "unit": "seconds"}}, {"id": "s1", "role": "SECONDARY"}]}'`)})
	_, node := s.raw("/info/node")
	for _, want := range []string{`"node_status":"JOINING_CLUSTER"`, `"store_id":"redis"`, `"store_version":{"number":"7.0.1"}`,
		`"attributes":{"kept":true,"n":1,"zone":"b"}`, `"role":"SECONDARY"`} {
		if !strings.Contains(node, want) {
			t.Errorf("/info/node lacks %s: %s", want, node)
		}
	}
	_, shards := s.raw("/info/shards")
	want := `{"shards":[{"id":"s0","role":"Secondary","commit_offset":{"unit":{"unit":"unknown"},"value":0},"lag":{"unit":"seconds","value":3}},` +
		`{"id":"s1","role":"Secondary","commit_offset":{"unit":{"unit":"unknown"},"value":0},"lag":null}]}`
	if diff := cmp.Diff(want, shards); diff != "" {
		t.Error(diff)
	}
	if _, store := s.raw("/info/store"); !strings.Contains(store, `"cluster_id":"c1"`) {
		t.Error(store)
	}
}

func TestANodeWhoseProbeFailsIsUnavailableOrUnknown(t *testing.T) {
	cases := map[string]struct{ script, status, reason string }{
		"exit status":    {"echo no connection >&2; exit 1", wire.StatusUnavailable, ""},
		"no JSON":        {"echo fine", wire.StatusUnknown, "not a JSON object: fine"},
		"not valid JSON": {`echo '{"status": HEALTHY}'`, wire.StatusUnknown, "line 1, column 12 at status: invalid character 'H'"},
		"no value":       {`printf 'warning\n{"status": "HEALTHY", "shards": [\n "a",\n {"id": "é", "lag": {"value": , "unit": "s"}}]}'`, wire.StatusUnknown, "line 4, column 31 at shards[1].lag.value: invalid character ','"},
		"half an output": {`printf '{"status": "HEALTHY",\n"shards": [{"id": "s"}'`, wire.StatusUnknown, "line 2, column 23 at shards[1]: unexpected EOF"},
		"a wrong line":   {`printf 'warning\n{"status": "HEALTHY", "shards": [\n "a", "b",\n\n ["c"]]}'`, wire.StatusUnknown, `line 5: shards[2] must be an object or an id`},
		"a wrong value":  {`printf '{"status": "HEALTHY",\n"role":\n{}}'`, wire.StatusUnknown, `line 2: role must be a text, not {}`},
		"an unknown key": {`echo '{"sttus": "HEALTHY"}'`, wire.StatusUnknown, `the unknown key "sttus" is ignored`},
		"a wrong type":   {`echo '{"status": "HEALTHY", "shards": [{"id": "s", "lag": {"value": "3"}}]}'`, wire.StatusUnknown, `shards[0].lag.value must be a number, not "3"`},
		"NUL":            {`echo '{"status": "HEALTHY", "attributes": {"a\u0000b": 1}}'`, wire.StatusUnknown, "NUL"},
		"no status":      {`echo '{}'`, wire.StatusUnknown, "no status"},
		"no such status": {`echo '{"status": "FINE"}'`, wire.StatusUnknown, "FINE"},
		"nothing":        {`true`, wire.StatusUnknown, "printed nothing"},
		"a key twice":    {`echo '{"status": "HEALTHY", "shards": [{"id": "s", "lag": {"value":99999,"value":1,"unit":"s"}}]}'`, wire.StatusUnknown, `the key "shards[0].lag.value" is given twice`},
		"shards twice":   {`echo '{"status": "HEALTHY", "shards": [], "shards": [{"id": "s"}]}'`, wire.StatusUnknown, `the key "shards" is given twice`},
		"a long start":   {`printf '{"status": "HEALTHY", "start_id": "%01025d"}' 1`, wire.StatusUnknown, "start_id must be at most 1024 bytes long, not "},
		"half a copy":    {`echo '{"status": "HEALTHY", "min_healthy_copies": 1.5}'`, wire.StatusUnknown, "min_healthy_copies must be a whole number from 1 to 100000, not 1.5"},
		"no copy":        {`echo '{"status": "HEALTHY", "shards": ["a", {"id": "b", "min_healthy_copies": 0}]}'`, wire.StatusUnknown, "shards[1].min_healthy_copies must be a whole number from 1 to 100000, not 0"},
		"copies as text": {`echo '{"status": "HEALTHY", "min_healthy_copies": "2"}'`, wire.StatusUnknown, `min_healthy_copies must be a whole number from 1 to 100000, not "2"`},
		"a bad shard":    {`echo '{"status": "HEALTHY", "shards": ["a", ["b"]]}'`, wire.StatusUnknown, `shards[1] must be an object or an id, not ["b"]`},
		"two":            {`echo '{"status": "HEALTHY"} {"status": "HEALTHY"}'`, wire.StatusUnknown, "more than one"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serve(t, agent.Config{Probe: probe(c.script)})
			info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
			if err != nil {
				t.Fatal(err)
			}
			if status, _ := wire.ParseStatus(info.NodeStatus); status != c.status || !strings.Contains(info.StatusReason, c.reason) {
				t.Errorf("%s, %q; want %s, %q", status, info.StatusReason, c.status, c.reason)
			}
			if _, answer := s.raw("/info/shards"); answer != "{}" || info.Shards != nil {
				t.Errorf("shards that are not known: %s, %v", answer, info.Shards)
			}
		})
	}
}

func TestAProbeThatIsTooSlowIsStopped(t *testing.T) {
	s := serve(t, agent.Config{Probe: probeWithin(100*time.Millisecond, "sleep 1000 & sleep 1000")})
	info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
	if status, _ := wire.ParseStatus(info.NodeStatus); err != nil || status != wire.StatusUnknown || !strings.Contains(info.StatusReason, "did not end within 100ms") {
		t.Errorf("want UNKNOWN because of the timeout; got %s, %q, %v", status, info.StatusReason, err)
	}
}

func TestAProbeThatIsStoppedLeavesNoClientBehind(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	ctx, stop := context.WithCancel(t.Context())
	var probing sync.WaitGroup
	probing.Go(func() { _, _ = probe(`timeout 100 sh -c 'echo $$ >` + file + `; exec sleep 100'; true`)(ctx) })
	wait.Until(t, "the client runs in a process group of its own", fileHolds(file, "\n"))
	stop()
	probing.Wait()
	wait.Until(t, "the client has ended", func() bool { return !alive(pids(t, file)[0]) })
}

func TestWhatAProbeLeavesInTheBackgroundEndsAtItsTimeout(t *testing.T) {
	for name, start := range map[string]string{
		"it keeps the output open":    "sleep 1000 &",
		"it has closed the output":    "sleep 1000 >/dev/null 2>&1 &",
		"it has a group of its own":   "timeout 1000 sleep 1000 >/dev/null 2>&1 &",
		"the probe ends with failure": "trap 'exit 1' EXIT; sleep 1000 >/dev/null 2>&1 &",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "pid")
			wait.Until(t, "the probe has started its client in time", func() bool {
				_, _ = probeWithin(700*time.Millisecond, start+" echo $! >"+file+"; echo {}")(t.Context())
				return fileHolds(file, "\n")()
			})
			wait.Until(t, "the client has ended", func() bool { return !alive(pids(t, file)[0]) })
		})
	}
}

func TestWhatAProbeLeavesInTheBackgroundMayWorkUntilItsTimeout(t *testing.T) {
	dir := t.TempDir()
	script := "cd " + dir + "; (until [ -e ended ]; do sleep 0.01; done; echo fresh >cache) >/dev/null 2>&1 & echo {}"
	if _, err := probe(script)(t.Context()); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "ended"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the work is done", fileHolds(filepath.Join(dir, "cache"), "fresh"))
}

func TestAByteOrderMarkBeforeTheOutputOfAProbeIsIgnored(t *testing.T) {
	for name, script := range map[string]string{
		"alone":             `printf '\357\273\277{"status": "HEALTHY"}'`,
		"before a line":     `printf '\357\273\277warning\n{"status": "HEALTHY"}'`,
		"behind a line":     `printf 'warning\n\357\273\277{"status": "HEALTHY"}'`,
		"behind whitespace": `printf '\n \357\273\277\n{"status": "HEALTHY"}'`,
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, agent.Config{Probe: probe(script)})
			info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
			if status, _ := wire.ParseStatus(info.NodeStatus); err != nil || status != wire.StatusHealthy || strings.Contains(info.StatusReason, "\uFEFF") {
				t.Errorf("want HEALTHY without the mark; got %s, %q, %v", status, info.StatusReason, err)
			}
		})
	}
}

func TestOneProbeAtATimeServesAllCallers(t *testing.T) {
	var running, most, calls atomic.Int32
	gate := make(chan struct{})
	s := serve(t, agent.Config{Probe: func(context.Context) (agent.Info, error) {
		calls.Add(1)
		most.Store(max(most.Load(), running.Add(1)))
		<-gate
		running.Add(-1)
		return agent.Info{Status: wire.StatusHealthy}, nil
	}})
	var asks sync.WaitGroup
	for range 30 {
		asks.Go(func() {
			if _, err := s.NodeInfo(context.Background(), wire.Agent{URL: s.url}); err != nil {
				t.Error(err)
			}
		})
	}
	wait.Until(t, "the probe is called", func() bool { return calls.Load() == 1 })
	close(gate)
	asks.Wait()
	if most.Load() != 1 || calls.Load() > 5 {
		t.Errorf("%d at once, %d in all", most.Load(), calls.Load())
	}
}

func TestFactsFromBeforeTheEndOfAnActionAreNotReturnedAfterIt(t *testing.T) {
	state := filepath.Join(t.TempDir(), "state")
	s := serve(t, agent.Config{DataDir: t.TempDir(), Probe: probe(`cat ` + state),
		Actions: map[string]agent.Command{"set": sh(`echo "{\"status\": \"$REPLICANTE_ARG_STATUS\"}" >` + state)}})
	for range 3 {
		for _, want := range []string{wire.StatusUnhealthy, wire.StatusHealthy} {
			s.end(s.post(external+"set", fmt.Sprintf(`{"status": %q}`, want), nil))
			info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
			if err != nil {
				t.Fatal(err)
			}
			if status, _ := wire.ParseStatus(info.NodeStatus); status != want {
				t.Fatalf("right after the action the node is %s, want %s", status, want)
			}
		}
	}
}

func TestAChangeIsPublishedOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state")
	write := func(status string) {
		if err := os.WriteFile(file+".new", []byte(`{"status": "`+status+`"}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	write("HEALTHY")
	published := make(chan string, 100)
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c", Probe: probe("cat " + file), ProbeInterval: 10 * time.Millisecond,
		OnInfo: func(i agent.Info) { published <- i.Status }})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	for _, status := range []string{"HEALTHY", "UNHEALTHY", "HEALTHY"} {
		write(status)
		if got := <-published; got != status {
			t.Errorf("published of %s, want %s", got, status)
		}
	}
	cancel()
	if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if len(published) != 0 {
		t.Errorf("published of %d more changes", len(published))
	}
}

func TestTheFactsOfAProbeThatWasStoppedAreNotPublished(t *testing.T) {
	began := make(chan struct{}, 1)
	published := make(chan agent.Info, 1)
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c",
		Probe: func(ctx context.Context) (agent.Info, error) {
			began <- struct{}{}
			<-ctx.Done()
			return agent.Info{}, ctx.Err()
		},
		OnInfo: func(i agent.Info) { published <- i }})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	<-began
	cancel()
	if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	select {
	case info := <-published:
		t.Errorf("published of %+v although the agent only closed", info)
	default:
	}
}

func TestWhatAProbePrintsMayBeWrittenInSeveralForms(t *testing.T) {
	s := serve(t, agent.Config{Probe: probe(`echo '(warning: a client said something)'
		echo '{"status": "HEALTHY", "store_version": 7.20, "store_id": 12, "role": "master", "colour": "red",
		"attributes": {"n": 9007199254740993, "x": 7.10},
		"shards": [{"id": 0, "role": "slave", "lag": {"value": 0.25, "unit": "seconds", "more": 1}}, {"id": "b", "lag": {"value": 3.0}}, {"id": "c", "lag": null}]}'`)})
	info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
	if err != nil {
		t.Fatal(err)
	}
	if status, _ := wire.ParseStatus(info.NodeStatus); status != wire.StatusHealthy || info.StoreVersion.Number != "7.20" || info.StoreID != "12" ||
		info.Role != "master" || fmt.Sprint(info.Attributes) != "map[n:9007199254740993 x:7.10]" {
		t.Errorf("want numbers kept as they were written; got %+v", info)
	}
	if len(info.Shards) != 3 || info.Shards[0].ID != "0" || wire.ParseRole(info.Shards[0].Role) != "slave" || info.Shards[0].Lag.Value != 0.25 ||
		info.Shards[1].Lag.Value != 3 || info.Shards[2].Lag != nil {
		t.Errorf("want three shards, two of them with a lag; got %+v", info.Shards)
	}
	for _, want := range []string{`"colour"`, `"shards[0].lag.more"`, "warning: a client said something"} {
		if !strings.Contains(info.StatusReason, want) {
			t.Errorf("the reason %q lacks %q", info.StatusReason, want)
		}
	}
}

func TestAProbeReportsTheStartOfTheDatastoreAndTheCopiesThatShardsNeed(t *testing.T) {
	s := serve(t, agent.Config{Probe: probe(`echo '{"status": "HEALTHY", "start_id": 1797933600.25, "min_healthy_copies": 2,
		"shards": ["orders-0", 7, {"id": "orders-1", "min_healthy_copies": 3.0}, {"id": "orders-2", "min_healthy_copies": null}]}'`)})
	info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
	if err != nil || info.StartID != "1797933600.25" || info.StatusReason != "" || info.NoProbe {
		t.Errorf("want the start id of the probe, and no reason; got %+v, %v", info, err)
	}
	copies := ""
	for _, shard := range info.Shards {
		copies += fmt.Sprintf("%s:%d ", shard.ID, shard.MinHealthyCopies)
	}
	if copies != "orders-0:2 7:2 orders-1:3 orders-2:2 " {
		t.Error(copies)
	}
}

func TestOneStatusCheckRunsASlowProbeOnce(t *testing.T) {
	runs := filepath.Join(t.TempDir(), "runs")
	s := serve(t, agent.Config{Probe: probe(`echo >>` + runs + `; n=$(wc -l <` + runs + `); sleep 0.3
		echo "{\"status\": \"HEALTHY\", \"attributes\": {\"n\": $n}, \"shards\": [{\"id\": \"$n\"}]}"`)})
	for n := 1; n <= 2; n++ {
		want := fmt.Sprint(n)
		info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
		if err != nil {
			t.Fatal(err)
		}
		store, err := s.StoreInfo(t.Context(), wire.Agent{URL: s.url})
		if err != nil {
			t.Fatal(err)
		}
		shards, err := s.ShardsInfo(t.Context(), wire.Agent{URL: s.url})
		if err != nil {
			t.Fatal(err)
		}
		if !info.OneProbe || fmt.Sprint(info.Attributes["n"]) != want || info.Shards[0].ID != want || fmt.Sprint(store.Attributes["n"]) != want || shards.Shards[0].ID != want {
			t.Errorf("status check %d: %v %v, %v, %v", n, info.Attributes, info.Shards, store, shards)
		}
	}
}

func TestANodeSaysThatItsFactsAreTooLargeForAnAnswer(t *testing.T) {
	for what, info := range map[string]agent.Info{
		"shards: 60000": {Status: wire.StatusHealthy, Shards: make([]agent.Shard, 60_000)},
		"attributes: 1": {Status: wire.StatusHealthy, Attributes: map[string]any{"a": strings.Repeat("<", 900_000)}},
	} {
		s := serve(t, agent.Config{Probe: func(context.Context) (agent.Info, error) { return info, nil }})
		got, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
		if err != nil || !strings.Contains(string(got.NodeStatus), wire.StatusUnknown) || !strings.Contains(got.StatusReason, what) {
			t.Errorf("%s: %s, %v", what, got.NodeStatus, err)
		}
	}
}

func TestARoleLosesWhatIsInvisibleAroundIt(t *testing.T) {
	info, err := probe(`printf %s '{"status": "HEALTHY", "role": "\u200bPRIMARY\r"}'`)(t.Context())
	if err != nil || info.Role != "PRIMARY" {
		t.Errorf("role %q, %v", info.Role, err)
	}
}

func TestAProbeCanObjectToAStopAndStateTheNeedOfTheCluster(t *testing.T) {
	for output, want := range map[string]string{
		`"unsafe_to_stop": " a backup runs\nsince noon"`:       "a backup runs, 0",
		`"unsafe_to_stop": "` + strings.Repeat("a", 999) + `"`: strings.Repeat("a", 200) + "…, 0",
		`"unsafe_to_stop": true`:                               "the probe gives no reason, 0",
		`"unsafe_to_stop": false, "min_healthy_copies": 2`:     ", 2",
		`"min_healthy_copies": 2, "shards": ["a"]`:             ", 0",
		`"min_healthy_copies": 2, "shards": []`:                ", 0",
	} {
		s := serve(t, agent.Config{Probe: probe(`printf %s '{"status": "HEALTHY", ` + output + `}'`)})
		info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
		if got := fmt.Sprintf("%s, %d", info.UnsafeToStop, info.MinHealthyCopies); err != nil || got != want || info.StatusReason != "" {
			t.Errorf("%s: want %q; got %q, %q, %v", output, want, got, info.StatusReason, err)
		}
	}
}

func TestANodeHangsWhileItsLastTwoProbesHaveTimedOut(t *testing.T) {
	slow, broken := probeWithin(time.Millisecond, "exec sleep 1000"), probe("true")
	var next atomic.Value
	s := serve(t, agent.Config{Probe: func(ctx context.Context) (agent.Info, error) {
		return next.Load().(func(context.Context) (agent.Info, error))(ctx)
	}})
	for i, c := range []struct {
		probe func(context.Context) (agent.Info, error)
		hangs bool
	}{{slow, false}, {broken, false}, {slow, false}, {slow, true}, {slow, true}, {broken, false}} {
		next.Store(c.probe)
		s.end(s.post(wire.KindSuccess, "", nil)) // after an action, the probe runs again
		info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
		if status, _ := wire.ParseStatus(info.NodeStatus); err != nil || status != wire.StatusUnknown || info.Hangs != c.hangs {
			t.Errorf("probe %d: want UNKNOWN, and hangs %v; got %s, %v, %v", i, c.hangs, status, info.Hangs, err)
		}
	}
}
