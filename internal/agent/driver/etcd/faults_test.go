//go:build outside

package etcd

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// direct is a lab with a client for each member.
type direct struct {
	*lab
	clients map[*drivertest.Server]*clientv3.Client
}

func startDirect(in *drivertest.Lab, program string, voters int) direct {
	d := direct{start(in, program, voters, "--election-timeout", "1500"), map[*drivertest.Server]*clientv3.Client{}}
	for i, s := range d.Servers {
		d.clients[s] = d.newClient("root", d.addresses[i])
	}
	return d
}

func (d direct) WriteOn(ctx context.Context, s *drivertest.Server, n int) error {
	_, err := d.clients[s].Put(ctx, "n/"+strconv.Itoa(n), "")
	return err
}

// Write tries the members in turn, so that a frozen member does not hold the client up.
func (d direct) Write(ctx context.Context, n int) (err error) {
	for _, s := range d.Servers {
		soon, cancel := context.WithTimeout(ctx, 600*time.Millisecond)
		err = d.WriteOn(soon, s, n)
		cancel()
		if err == nil {
			break
		}
	}
	return err
}

// beginSnapshot starts a download that is too large for the connection's buffers, and stalls until finish() is called.
func (d direct) beginSnapshot(s *drivertest.Server) (finish func() error) {
	for range 24 {
		_, err := d.admin.Put(d.Context(), "large", strings.Repeat("x", 1<<20))
		d.Must(err)
	}
	snapshot, err := d.newClient("root", d.addresses[slices.Index(d.Servers, s)]).Snapshot(d.Context())
	d.Must(err)
	d.await(d.open(s), "the snapshot shows", func(f driver.Facts) bool { return len(f.OtherWork()) == 1 })
	return func() error {
		defer snapshot.Close()
		_, err := io.Copy(io.Discard, snapshot)
		return err
	}
}

func TestEtcdFaultsAreSeenAndLoseNothing(t *testing.T) {
	t.Parallel()
	type trial = drivertest.FaultTrial
	debian := func(l *drivertest.Lab) drivertest.Direct {
		return startDirect(l, testenv.Program(l, "etcd", "etcd"), 3)
	}
	newest := func(l *drivertest.Lab) drivertest.Direct { return startDirect(l, newestProgram(l.T), 3) }
	drivertest.RunFaults(t,
		drivertest.Fault{Name: "control", Start: newest, Control: true},
		drivertest.Fault{Name: "move denied", Start: newest, Phase: 1, Names: []string{"permission denied"},
			Inject: func(tr *trial) func() error {
				tr.Cluster.(direct).control("user revoke-role replicante root")
				return nil
			},
			Advice: []drivertest.Advice{{Pattern: `[Rr]un etcdctl (user [\w-]+ \w+ \w+)`,
				Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) { c.(direct).control(parts[0]) }}}},
		drivertest.Fault{Name: "followers frozen before the request", Start: debian, Phase: 1, Names: []string{"has no leader"},
			Inject: drivertest.Freezing(func(tr *trial) []*drivertest.Server {
				_, others := tr.Cluster.(direct).roles()
				return others
			})},
		drivertest.Fault{Name: "leader frozen before the request", Start: debian, Phase: 1,
			Inject: drivertest.Freezing(func(tr *trial) []*drivertest.Server { return []*drivertest.Server{tr.Primary} })},
		drivertest.Fault{Name: "snapshot", Start: debian, Work: record.WorkBackup, Names: []string{"snapshot"},
			Inject: func(tr *trial) func() error { return tr.Cluster.(direct).beginSnapshot(tr.Primary) }},
	)
}

func TestASnapshotIsOtherWorkWhileItIsDownloaded(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		d := startDirect(drivertest.NewLab(t), program, 1)
		d.Must(d.beginSnapshot(d.Servers[0])())
		d.await(d.open(d.Servers[0]), "the work has ended", func(f driver.Facts) bool { return len(f.OtherWork()) == 0 })
	})
}

// reader is a cluster whose client only reads. A linearizable read needs a quorum, and works despite a full quota.
type reader struct{ *lab }

func (r reader) Write(ctx context.Context, _ int) error {
	_, err := r.admin.Get(ctx, "n/0")
	return err
}

func TestThePrintedAdviceCuresAFullQuota(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 3, "--quota-backend-bytes", "2000000")
		f := l.Attach()
		defer f.ShowIfFailed()
		f.AwaitHealthy()
		put := func() error {
			_, err := l.admin.Put(t.Context(), "large", strings.Repeat("x", 1<<20))
			return err
		}
		wait.Until(t, "the quota is used up", func() bool { return put() != nil })
		starts := map[string]string{}
		for _, s := range l.Servers {
			starts[s.Name] = f.AwaitNode(s, "has the alarm", func(n record.Node) bool { return strings.Contains(n.StatusReason, "NOSPACE") }).StartID
		}
		f.Follow(drivertest.Advice{Pattern: `restarted with a larger ([\w-]+)`, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			for _, s := range l.Servers {
				s.Command = append(s.Command, "--"+parts[0], "100000000")
			}
		}}, nil, "node", "get", l.Servers[0].Name)
		reads := drivertest.StartWriter(reader{l}, 50*time.Millisecond)
		defer reads.Stop()
		id := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID}).ID
		f.Follow(drivertest.Replictl(`run resume \S+ --override \S+ --reason WHY`), nil, "run", "get", id)
		f.AwaitDone(id)
		reads.Stop()
		t.Logf("the longest time without a read was %s", reads.LongestPause())
		if elections, _ := l.Elections(t.Context()); elections != 2 || reads.Count() == 0 {
			t.Errorf("want reads, and no election besides the first and the hand-over; got %d reads and %d elections", reads.Count(), elections)
		}

		f.Follow(drivertest.Advice{Pattern: `run etcdctl (alarm \w+)\.`,
			Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) { l.control(parts[0]) }}, nil, "run", "get", id)
		wait.For(t, "a large write succeeds", put)
		f.AwaitHealthy()
		for _, n := range f.Nodes() {
			if n.StartID == starts[n.NodeID] {
				t.Errorf("want %s restarted", n.NodeID)
			}
		}
	})
}

func TestAWipedMemberThatFoundsAClusterIsASplit(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), testenv.Program(t, "etcd", "etcd"), 3)
	f, stray := l.Attach(), l.Servers[2]
	f.AwaitHealthy()
	id, command := f.Node(stray).StoreID, stray.Command
	startEmpty := func(dir string, flags ...string) {
		stray.Command = slices.Concat(command, []string{"--data-dir", filepath.Join(l.Dir, dir)}, flags)
		l.Must(stray.Start())
	}
	l.Must(stray.Stop())
	startEmpty("wiped", "--initial-cluster", stray.Name+"="+l.peerURLs[2])
	f.AwaitNode(l.Servers[0], "does not count the stray's vote", func(n record.Node) bool { return strings.Contains(n.UnsafeToStop, "another cluster") })
	f.JudgeAdvisedSplit(stray, drivertest.Advice{Pattern: `move its data directory away, and run etcdctl (member \w+) and (member \w+) on the other side`,
		Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			l.Must(stray.Stop())
			l.control(parts[0] + " " + id)
			printed := l.control(parts[1] + " " + stray.Name + " --peer-urls " + l.peerURLs[2])
			var flags []string
			for _, setting := range regexp.MustCompile(`ETCD_(\w+)="(.*)"`).FindAllStringSubmatch(printed, -1) {
				flags = append(flags, "--"+strings.ToLower(strings.ReplaceAll(setting[1], "_", "-")), setting[2])
			}
			startEmpty("joined", flags...)
		}})
}

func TestAMemberThatDoesNotComeBackHasANamedCause(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 3)
		f := l.Attach()
		defer f.ShowIfFailed()
		f.AwaitHealthy()
		_, followers := l.roles()
		s := followers[0]
		original := s.Command
		for cause, flags := range map[string][]string{
			"a bad setting":                     {"--election-timeout", "5"},
			"an address that is already in use": {"--listen-peer-urls", l.peerURLs[0]},
		} {
			l.Must(s.Stop())
			s.Command = slices.Concat(original, flags)
			l.Must(s.Start())
			f.AwaitNode(s, "names "+cause, func(n record.Node) bool { return strings.HasPrefix(n.StatusReason, record.LogReports+cause) })
		}
		s.Command = original
		l.Must(s.Start())
		f.AwaitNode(s, "is healthy, without a cause", func(n record.Node) bool { return n.Status == record.StatusHealthy && n.StatusReason == "" })
	})
}

func TestAnExpiredPeerCertificateIsNamedAfterARestart(t *testing.T) {
	t.Parallel()
	f, issue := startVerifyingPeers(t)
	defer f.ShowIfFailed()
	issue(time.Now().Add(-time.Hour)) // etcd reads the files for each new connection, and the open connections go on
	var run record.Run
	f.Read(&run, "run", "start", drivertest.Quick, "--yes", "--override", record.CodeBadStart, "--reason", "to see the harm")
	id := run.ID
	f.Timeout.For(t, "the run names the expiry", func() error {
		screen := strings.Join(strings.Fields(f.Do("run", "get", id)), " ")
		if !strings.Contains(screen, "log reports a certificate that has expired") || strings.Contains(screen, "datastore.timeout") || strings.Contains(screen, "x509") {
			return errors.New(screen)
		}
		return nil
	})
	issue(time.Now().Add(time.Hour))
	f.AwaitDone(id)
}
