//go:build integration && soak

package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/figures"
	programs "github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	// unsettled names a copy of builtin.restart with "settle: 0s". Like the Ansible play, it continues as soon as a node is healthy.
	unsettled = "restart-without-settle"
	// comeback is how long a killed process stays down. It equals RestartSec in deploy/systemd. A killed play is rerun just as quickly.
	comeback = 2 * time.Second
	// started is the log message that Redis prints once per start.
	started = "Ready to accept connections"
)

// bench is a Redis Cluster that can be restarted either by its agents or by Ansible.
type bench struct {
	*drivertest.Fleet
	redis     *lab
	ansible   string
	inventory string
	keys      []string // one key of each shard
}

func TestFiguresOfARedisClusterBesideAnsible(t *testing.T) {
	figures.Wanted(t)
	b := startBench(t, 3, 10, shortNodeTimeout)
	defer b.ShowIfFailed()

	var ours, theirs outcomes
	for pair := range figures.Pairs {
		b.measure(&ours, fmt.Sprintf("pair %d, run", pair+1), func() { b.AwaitDone(b.startRun(unsettled)) })
		b.measure(&theirs, fmt.Sprintf("pair %d, play", pair+1), func() { b.awaitPlay(b.startPlay()) })
	}
	figures.Add(t,
		figures.Compared("restart of a Redis Cluster of 6 nodes, without `settle`, compared with Ansible", "s", ours.seconds, theirs.seconds),
		figures.Compared("longest pause of writes to a shard during the restart", "ms", ours.pauses, theirs.pauses),
		figures.Row{What: "acknowledged writes lost during the restart", Ours: ours.losses(), Other: theirs.losses()})

	ours, theirs = outcomes{}, outcomes{}
	b.measure(&ours, "run, killed", b.killRun)
	b.measure(&theirs, "play, killed", b.killPlay)
	killed := func(how string, o outcomes) string {
		return fmt.Sprintf("%s: %d restarts, %s, %s writes lost", how, o.restarts, figures.Spread("s", o.seconds...), o.losses())
	}
	figures.Add(t, figures.Row{What: "Redis restart with `kill -9` of the controlling process after 3 nodes, measured once",
		Ours: killed("continues by itself", ours), Other: killed("is run again", theirs)})
}

func TestFiguresOfFifteenShardsBesideAnsible(t *testing.T) {
	figures.Wanted(t)
	// Use Redis's default instead of the lab's short timeout. 14 servers that start together make about 600 TLS handshakes. If those
	// take longer than half the timeout, as they do on two cores, the servers drop their links and begin again.
	b := startBench(t, 15, 1, 15*time.Second)
	defer b.ShowIfFailed()

	var ours, theirs, together, yielding outcomes
	request := record.RunRequest{Playbook: "builtin.restart", Cluster: drivertest.ClusterID, Params: record.Document{"batch": int64(15), "first_settle": "5s"}}
	for pair := range 3 {
		b.measure(&ours, fmt.Sprintf("pair %d, run", pair+1), func() { b.AwaitDone(b.StartRun(request).ID) })
		b.measure(&theirs, fmt.Sprintf("pair %d, play", pair+1), func() { b.awaitPlay(b.startPlay("--extra-vars", "settle=5")) })
		b.measure(&together, fmt.Sprintf("pair %d, by hand", pair+1), func() { b.restartSecondariesTogether() })
		b.measure(&yielding, fmt.Sprintf("pair %d, with nice", pair+1), func() { b.restartSecondariesTogether("nice", "-n", "19") })
	}
	figures.Add(t,
		figures.Compared("restart of a Redis Cluster of 30 nodes with `batch=15` and 5 s of `settle`, compared with Ansible", "s", ours.seconds, theirs.seconds),
		figures.Compared("longest pause of writes to one of its 15 shards", "ms", ours.pauses, theirs.pauses),
		figures.Compared("the same pause, compared with restarting only the 15 secondaries together by hand", "ms", ours.pauses, together.pauses),
		figures.Compared("that restart by hand under `nice -n 19`, compared with Ansible", "ms", yielding.pauses, theirs.pauses),
		figures.Row{What: "acknowledged writes lost in its 15 shards", Ours: ours.losses(), Other: theirs.losses()})
}

// restartSecondariesTogether shows what simultaneous starts cost the primaries on the same cores. As in a run, there are two waves of them.
func (b *bench) restartSecondariesTogether(wrapper ...string) {
	primaries := b.redis.Primaries(b.T.Context())
	for range 2 {
		var wave errgroup.Group
		for _, s := range b.redis.servers {
			if !slices.Contains(primaries, s) {
				wave.Go(func() error {
					command := s.Command
					defer func() { s.Command = command }()
					s.Command = slices.Concat(wrapper, command)
					return errors.Join(s.Stop(), s.Start())
				})
			}
		}
		b.Must(wave.Wait())
		time.Sleep(5 * time.Second) // the run's settle time
		b.AwaitHealthy()
	}
}

func TestFiguresOfTheWaitBetweenNodesAndOfIdleAgents(t *testing.T) {
	figures.Wanted(t)
	b := startBench(t, 3, 10, shortNodeTimeout)
	defer b.ShowIfFailed()

	var ours outcomes
	var delays []float64
	for range 2 {
		b.measure(&ours, "builtin.restart", func() { b.AwaitDone(b.startRun("builtin.restart")) })
		delays = append(delays, b.delays()...)
	}
	figures.Add(t,
		figures.Row{What: "Redis restart by the unmodified `builtin.restart`, including 55 s of `settle`",
			Ours: figures.Spread("s", ours.seconds...) + ", " + ours.losses() + " writes lost"},
		figures.Row{What: "wait from a node becoming healthy to the next action, excluding `settle`", Ours: figures.Spread("ms", delays...)})

	figures.Add(t, b.idle()...)
}

// startBench starts a cluster with one replica for each shard, and fills each shard with that many times 50,000 keys.
func startBench(t *testing.T, shards, fills int, nodeTimeout time.Duration) *bench {
	b := &bench{ansible: testenv.Program(t, "ansible", "ansible-playbook")}
	l := drivertest.NewLab(t)
	b.redis = sharded(l, testenv.Redis(t), shards, nodeTimeout, make([]string, shards)...)
	for key := 0; len(b.keys) < shards; key++ {
		slot, err := b.redis.clients[0].ClusterKeySlot(t.Context(), strconv.Itoa(key)).Result()
		l.Must(err)
		if shard := len(b.keys); firstSlot(shard, shards) <= int(slot) && int(slot) < firstSlot(shard+1, shards) {
			b.keys = append(b.keys, strconv.Itoa(key))
		}
	}
	// Fill the servers with data. An empty server would already be healthy at the first status check after a restart, so the check
	// interval would not show in the results. The script is short, because a long script would cause a failover.
	const fill = "for i = 1, 50000 do redis.call('SET', '{' .. KEYS[1] .. '}' .. ARGV[1] .. ':' .. i, i) end return 0"
	for i, key := range slices.Repeat(b.keys, fills) {
		l.Must(b.redis.slots.Eval(t.Context(), fill, []string{key}, i).Err())
	}
	b.Fleet = l.AttachAsInstalled()
	b.CopyRestart(unsettled, 0)
	hosts := "[redis]\n"
	for i, s := range l.Servers {
		hosts += fmt.Sprintf("%s redis_port=%d restart_command=%q\n", s.Name, b.redis.ports[i], strings.Join(b.RestartCommand(s), " "))
	}
	b.inventory = l.WriteFile("hosts", hosts+fmt.Sprintf(`[redis:vars]
ansible_connection=local
ansible_python_interpreter=/usr/bin/python3
redis_options=--user replicante --tls --cacert %s --cert %s --key %s
redis_password_file=%s
`, l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, l.PasswordFile))
	return b
}

func (b *bench) startRun(playbook string) string {
	return b.StartRun(record.RunRequest{Playbook: playbook, Cluster: drivertest.ClusterID}).ID
}

func (b *bench) startPlay(args ...string) *programs.Process {
	play, err := programs.StartProcess(filepath.Join(b.T.TempDir(), "play.log"), []string{"ANSIBLE_HOME=" + b.Lab.Dir, "ANSIBLE_PIPELINING=1", "LC_ALL=C.UTF-8"},
		b.ansible, append(args, "--inventory", b.inventory, "testdata/ansible/restart.yml")...)
	b.Must(err)
	b.T.Cleanup(play.Kill)
	return play
}

func (b *bench) awaitPlay(play *programs.Process) {
	wait.Within(30*time.Minute).Until(b.T, "the play has ended", func() bool { return !play.Running() })
	if play.ExitCode() != 0 {
		b.T.Fatalf("want the play to succeed; got:\n%s", play.LogTail())
	}
}

// killRun starts a run, and kills the control plane halfway. The run has to finish without any further command.
func (b *bench) killRun() {
	before, run := b.starts(), b.startRun(unsettled)
	b.killHalfWay(before, b.Replicas[0].Kill)
	b.Must(b.Replicas[0].Start(b.T.Context()))
	b.AwaitDone(run)
}

func (b *bench) killPlay() {
	b.killHalfWay(b.starts(), b.startPlay().Kill)
	b.awaitPlay(b.startPlay())
}

// killHalfWay calls kill() halfway through a rolling restart, and blocks until it is time to start the killed process again.
func (b *bench) killHalfWay(startsBefore int, kill func()) {
	wait.Until(b.T, "half of the servers have restarted", func() bool { return b.starts()-startsBefore >= len(b.redis.servers)/2 })
	kill()
	time.Sleep(comeback)
}

// starts counts the server starts in the servers' logs.
func (b *bench) starts() (count int) {
	for _, s := range b.redis.servers {
		count += strings.Count(s.Log(), started)
	}
	return count
}

// outcomes collects the measurements for one kind of rolling restart.
type outcomes struct {
	seconds, pauses        []float64 // one value for each rolling restart; pauses are in milliseconds
	restarts, lost, writes int       // totals over all rolling restarts
}

func (o *outcomes) losses() string { return fmt.Sprintf("%d of %d", o.lost, o.writes) }

// shard writes numbers to a set in one shard. With a single writer for all shards, writes to other shards would hide a shard's pause.
type shard struct {
	*lab
	key string
}

func (s shard) Write(ctx context.Context, n int) error {
	err := s.slots.SAdd(ctx, s.key, n).Err()
	if err != nil {
		s.slots.ReloadState(ctx)
	}
	return err
}

// measure runs a rolling restart while one writer writes to each shard, and adds the results to the outcomes.
func (b *bench) measure(to *outcomes, name string, restart func()) {
	b.AwaitHealthy()
	ctx, writers := b.T.Context(), map[string]*drivertest.Writer{}
	for _, key := range b.keys {
		b.Must(b.redis.slots.Del(ctx, key).Err())
		writers[key] = drivertest.StartWriter(shard{b.redis, key}, time.Duration(len(b.keys)/3)*10*time.Millisecond) // the same total load at each size
		defer writers[key].Stop()
	}
	writeOn := func() { // a pause is measured only if there is a write before and after it
		for _, w := range writers {
			count := w.Count()
			wait.Until(b.T, "a shard takes writes", func() bool { return w.Count() > count+10 })
		}
	}
	writeOn()
	before, began := b.starts(), time.Now()
	restart()
	took, restarts, pause := time.Since(began), b.starts()-before, time.Duration(0)
	writeOn()
	for key, w := range writers {
		w.Stop()
		var numbers []int
		b.Must(b.redis.slots.SMembers(ctx, key).ScanSlice(&numbers))
		stored := map[int]bool{}
		for _, n := range numbers {
			stored[n] = true
		}
		to.lost, to.writes, pause = to.lost+len(w.Lost(stored, func(time.Time) bool { return false })), to.writes+w.Count(), max(pause, w.LongestPause())
	}
	to.seconds, to.pauses, to.restarts = append(to.seconds, took.Seconds()), append(to.pauses, pause.Seconds()*1000), to.restarts+restarts
	b.T.Logf("%s: %d restarts in %.1f s; longest pause %d ms", name, restarts, took.Seconds(), pause.Milliseconds())
	if restarts < len(b.redis.servers) {
		b.T.Fatalf("want each server restarted; got %d restarts", restarts)
	}
}

// delays evaluates a finished run of builtin.restart. For each node but the last, it returns the milliseconds between the node becoming
// healthy and the next action, minus the settle time. Both times come from logs. Polling would notice the healthy node late, and so
// make the delay seem shorter.
func (b *bench) delays() (delays []float64) {
	var healthyAt, actions []time.Time
	for _, s := range b.redis.servers {
		log := s.Log()
		first := func(message string) time.Time {
			return b.logged(log[strings.LastIndex(log, started):], `\d+:\w (.*?) [*#] `+message, "02 Jan 2006 15:04:05.000")[0]
		}
		synced, joined := first("MASTER <-> REPLICA sync: (Finished with success|Master accepted a Partial)"), first("Cluster state changed: ok")
		healthyAt = append(healthyAt, slices.MaxFunc([]time.Time{synced, joined}, time.Time.Compare))
		log, err := b.Agents[s.Name].Output()
		b.Must(err)
		actions = append(actions, b.logged(log, `(\S+) .*: action starts:`, "2006-01-02T15:04:05.000Z0700")...)
	}
	slices.SortFunc(healthyAt, time.Time.Compare)
	slices.SortFunc(actions, time.Time.Compare)
	settle := 30 * time.Second
	for _, healthy := range healthyAt[:len(healthyAt)-1] {
		next := actions[slices.IndexFunc(actions, healthy.Before)]
		delays, settle = append(delays, (next.Sub(healthy)-settle).Seconds()*1000), 5*time.Second
	}
	b.T.Logf("from healthy to the next action: %.0f ms", delays)
	return delays
}

// logged returns the times of the log lines that begin with pattern. The pattern's first group is the time. At least one line must match.
func (b *bench) logged(log, pattern, layout string) (times []time.Time) {
	for _, line := range regexp.MustCompile("(?m)^"+pattern).FindAllStringSubmatch(log, -1) {
		at, err := time.ParseInLocation(layout, line[1], time.Local)
		b.Must(err)
		times = append(times, at)
	}
	if len(times) == 0 {
		b.T.Fatalf("want a line like %q; got:\n%s", pattern, log)
	}
	return times
}

// idle measures the processor time and memory of idle agents. The agents have run actions before, so they are not freshly started.
func (b *bench) idle() []figures.Row {
	const window = 2 * time.Minute // Go collects garbage at least this often
	b.T.Logf("leaving the agents idle for %s", window)
	const onCore, resident, anonymous = `^(\d+)`, `VmRSS:\s+(\d+)`, `RssAnon:\s+(\d+)` // in ns, KiB and KiB
	before := map[string]float64{}
	for name, agent := range b.Agents {
		before[name] = b.sumOfProc(agent, "task/*/schedstat", onCore)
	}
	time.Sleep(window)
	var shares, all, own []float64
	for name, agent := range b.Agents {
		shares = append(shares, 100*(b.sumOfProc(agent, "task/*/schedstat", onCore)-before[name])/float64(window))
		all, own = append(all, b.sumOfProc(agent, "status", resident)/1024), append(own, b.sumOfProc(agent, "status", anonymous)/1024)
	}
	return []figures.Row{
		{What: "an idle agent with the driver `redis`: share of a core", Ours: figures.Spread("%", shares...)},
		{What: "resident memory of an idle agent", Ours: figures.Spread("MiB", all...)},
		{What: "anonymous memory of an idle agent (the rest is the mapped program file)", Ours: figures.Spread("MiB", own...)},
	}
}

// sumOfProc finds a number by pattern in each matching file under /proc/PID, and returns the sum.
func (b *bench) sumOfProc(m *programs.Member, files, pattern string) (sum float64) {
	paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/%s", m.Pid(), files)) // the pattern is valid
	if len(paths) == 0 {
		b.T.Fatalf("want %s of %s in /proc; got none", files, m.Name)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		b.Must(err)
		n, err := strconv.ParseFloat(regexp.MustCompile(pattern).FindStringSubmatch(string(text))[1], 64)
		b.Must(err)
		sum += n
	}
	return sum
}
