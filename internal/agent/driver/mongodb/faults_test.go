//go:build outside

package mongodb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// directLab is a set of three members with a client for each member.
type directLab struct {
	*lab
	clients map[*drivertest.Server]*mongo.Client
}

func startDirect(in *drivertest.Lab) drivertest.Direct {
	l := directLab{replicated(in, nil, nil, nil), map[*drivertest.Server]*mongo.Client{}}
	for _, s := range l.Servers {
		l.clients[s] = l.connect(options.Client().SetHosts([]string{l.address(s)}).SetDirect(true).SetAuth(root).SetWriteConcern(writeconcern.Majority()).
			SetRetryWrites(false)) // on a secondary, the library would retry without a pause
		l.Cleanup(func() { disconnect(l.clients[s]) })
	}
	return l
}

// startForDumps also grants the optional right, and stores more data than fits into a pipe or a cursor's first batch.
func startForDumps(in *drivertest.Lab) drivertest.Direct {
	testenv.Program(in, "mongodump", "mongodump")
	l := startDirect(in).(directLab)
	l.do(l.Servers[0], &root, "grantPrivilegesToRole", "replicante", privilege("inprog"))
	var documents []bson.M
	for range 500 {
		documents = append(documents, bson.M{"text": strings.Repeat("x", 10_000)})
	}
	_, err := l.set.Database("test").Collection("large").InsertMany(l.Context(), documents)
	l.Must(err)
	return l
}

func privilege(action string) bson.M {
	return bson.M{"privileges": bson.A{bson.M{"resource": bson.M{"cluster": true}, "actions": bson.A{action}}}}
}

func (l directLab) WriteOn(ctx context.Context, s *drivertest.Server, n int) error {
	_, err := l.clients[s].Database("test").Collection("numbers").InsertOne(ctx, bson.M{"_id": n})
	return err
}

func (l directLab) command(s *drivertest.Server, name string, value any, more ...bson.E) error {
	return l.clients[s].Database("admin").RunCommand(l.Context(), append(bson.D{{Key: name, Value: value}}, more...)).Err()
}

// lock takes an fsync lock. The unlock fails if the server has restarted.
func (l directLab) lock(s *drivertest.Server) (unlock func() error) {
	return l.fsyncLock(l.clients[s])
}

// dump starts mongodump, and does not read its output until finish() is called.
func (l directLab) dump(s *drivertest.Server) (finish func() error) {
	dump := exec.CommandContext(l.Context(), "mongodump", "--host", l.address(s), "-u", root.Username, "-p", root.Password, "--authenticationDatabase", "admin",
		"--ssl", "--sslCAFile", l.TLS.CAFile, "--sslPEMKeyFile", l.Dir+"/both.pem", "-d", "test", "-c", "large", "-o", "-")
	var log strings.Builder
	dump.Stderr = &log
	output, err := dump.StdoutPipe()
	l.Must(errors.Join(err, dump.Start()))
	_, _ = output.Read(make([]byte, 1)) // Wait reports a dump that has failed
	return sync.OnceValue(func() error {
		_, err := io.Copy(io.Discard, output)
		if err := errors.Join(err, dump.Wait()); err != nil {
			return fmt.Errorf("%w: %s", err, &log)
		}
		return nil
	})
}

const grantPattern = `[Gg]rant the action (\w+) to its`

var grantAction = drivertest.Advice{Pattern: grantPattern, Follow: func(f *drivertest.Fleet, c drivertest.Cluster, parts []string) {
	c.(directLab).do(f.AwaitPrimaries(c)[0], &root, "grantPrivilegesToRole", "replicante", privilege(parts[0]))
}}

var unlockPrimary = drivertest.Advice{Pattern: `run db\.(\w+)\(\) on the locked server until its (\w+) is 0`,
	Follow: func(f *drivertest.Fleet, c drivertest.Cluster, parts []string) {
		admin := c.(directLab).clients[f.Lab.Servers[0]].Database("admin")
		f.Timeout.Until(f.T, "no lock is left", func() bool {
			answer, err := admin.RunCommand(f.T.Context(), bson.D{{Key: parts[0], Value: 1}}).Raw()
			f.Must(err)
			return answer.Lookup(parts[1]).AsInt64() == 0
		})
	}}

func TestAMemberWithAnotherKeyFileOrABadSettingHasANamedCause(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, bson.M{"priority": 0}, bson.M{"priority": 0})
	f, s := l.Attach(), l.Servers[2]
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	original := s.Command
	restartWith := func(flag, value, cause string) {
		l.Must(s.Stop())
		s.Command = slices.Clone(original)
		s.Command[slices.Index(s.Command, flag)+1] = value
		l.Must(s.Start())
		f.AwaitNode(s, "names "+cause, func(n record.Node) bool { return strings.Contains(n.StatusReason, cause) })
	}
	other := l.WriteFile("other.key", "anotherSecret")
	restartWith("--keyFile", other, "its log reports a file or directory whose permissions are too open")
	restartWith("--config", l.WriteFile("bad.conf", "systemLog: {typo: 1}\n"), "its log reports a bad setting")
	l.Must(os.Chmod(other, 0o400))
	restartWith("--keyFile", other, "its login as a member is refused by "+l.Servers[0].Name)
	if n := f.Node(s); strings.Contains(n.StatusReason, "its log reports") || !n.Upkeep.Explained {
		t.Errorf("want only what the server tells; got %q and %+v", n.StatusReason, n.Upkeep)
	}
}

func TestMongoDBFaultsAreSeenAndLoseNothing(t *testing.T) {
	t.Parallel()
	const beforeStepDown, afterStepDown = 1, 2
	type trial = drivertest.FaultTrial
	primary := func(tr *trial) []*drivertest.Server { return []*drivertest.Server{tr.Primary} }
	secondaries := func(tr *trial) []*drivertest.Server { return tr.Lab.Servers[1:] }
	drivertest.RunFaults(t, []drivertest.Fault{
		{Name: "control with a dump that ends", Start: startForDumps, Control: true, Inject: func(tr *trial) func() error {
			finish := tr.Cluster.(directLab).dump(tr.Lab.Servers[1])
			time.AfterFunc(5*time.Second, func() { _ = finish() }) // the second call returns the same error
			return finish
		}},
		{Name: "step-down denied", Start: startDirect, Advice: []drivertest.Advice{grantAction}, Inject: func(tr *trial) func() error {
			tr.Cluster.(directLab).do(tr.Primary, &root, "revokePrivilegesFromRole", "replicante", privilege("replSetStateChange"))
			return nil
		}},
		{Name: "no secondary stands for election", Start: startDirect, Names: []string{"replSetFreeze"}, Inject: func(tr *trial) func() error {
			freeze := func(seconds int) (err error) {
				for _, s := range secondaries(tr) {
					err = errors.Join(err, tr.Cluster.(directLab).command(s, "replSetFreeze", seconds))
				}
				time.Sleep(2 * time.Second) // no command shows when a heartbeat has told the primary
				return err
			}
			tr.Must(freeze(600))
			return func() error { return freeze(0) }
		}},
		{Name: "primary and agent hang before the step-down", Start: startDirect, Phase: beforeStepDown, FreezeAgent: true, Inject: drivertest.Freezing(primary)},
		{Name: "secondaries hang before the step-down", Start: startDirect, Phase: beforeStepDown, Inject: drivertest.Freezing(secondaries),
			Names: []string{"does not answer"}},
		{Name: "secondaries hang after the step-down", Start: startDirect, Phase: afterStepDown, Inject: drivertest.Freezing(secondaries),
			Names: []string{"does not answer"}},
		{Name: "primary locked", Start: startDirect, Work: record.WorkLock, Names: []string{"fsyncLock"}, Advice: []drivertest.Advice{unlockPrimary},
			Inject: func(tr *trial) func() error {
				tr.Cluster.(directLab).lock(tr.Primary) // locks add up
				return tr.Cluster.(directLab).lock(tr.Primary)
			}},
		{Name: "secondary locked and behind", Start: startDirect, Work: record.WorkLock, Names: []string{"fsyncLock"}, Inject: func(tr *trial) func() error {
			l, s := tr.Cluster.(directLab), tr.Lab.Servers[2]
			l.Must(l.command(tr.Lab.Servers[1], "replSetSyncFrom", l.address(tr.Primary)))
			unlock := l.lock(s)
			tr.AwaitNode(s, "lags", func(n record.Node) bool { return n.Status == record.StatusUnhealthy })
			return unlock
		}},
		{Name: "mongodump", Start: startForDumps, Work: record.WorkBackup, Names: []string{"mongodump"},
			Inject: func(tr *trial) func() error { return tr.Cluster.(directLab).dump(tr.Primary) }},
	}...)
}
