//go:build outside

package mysql

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// describe() prints these texts for the states of writes, and for a server without other work.
const writesUp, writesDown, writesUnknown, noWork = "writes=&{up", "writes=&{down", "writes=<nil>", "work=[]"

// blockedWrite starts a write. The returned function checks that the write still waits, calls release(), and awaits the write.
func (n *node) blockedWrite(number int) func(release func()) {
	done := make(chan error, 1)
	go func() {
		_, err := n.app.ExecContext(n.lab.Context(), "INSERT INTO shop.written VALUES (?)", number)
		done <- err
	}()
	return func(release func()) {
		n.lab.Helper()
		if len(done) > 0 {
			n.lab.Error("want the write to wait")
		}
		release()
		n.lab.Must(<-done)
	}
}

func TestStoppedWritesAndBackupsAreSeen(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		onPrimary, onReplica := f.semiSync(24 * time.Hour)
		l := replicated(in, f, true, onPrimary, onReplica)
		primary, replica := l.nodes[0], l.nodes[1]
		w, below := primary.watch(), replica.watch()

		l.Log("without the optional rights, only a commit proves that writes work")
		w.sees(healthy, writesUnknown, noWork)
		below.sees(healthy, writesUnknown)
		l.write()
		w.sees(writesUp)
		below.sees(writesUp)

		l.Log("the primary is read-only")
		primary.do("SET GLOBAL read_only = ON")
		w.sees(writesDown, "The primary is read-only")
		primary.followAdvice(`SET GLOBAL \w+ = \w+`, below.sees(writesDown, "The primary is read-only").Writes)
		l.write()

		l.Log("the only replica cannot log in, so commits wait")
		replica.do("STOP REPLICA; %s='a-wrong-one'; START REPLICA", f.choose("CHANGE MASTER TO MASTER_PASSWORD", "CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD"))
		if seen := describe(below.sees("error 1045", "refuses the replication login")); strings.Contains(seen, "a-wrong-one") {
			l.Errorf("want no password; got %s", seen)
		}
		finish := primary.blockedWrite(-1)
		w.sees(healthy, writesDown, "semi-synchronous acknowledgement")
		below.sees(writesDown, "semi-synchronous acknowledgement")
		finish(func() { replica.do("STOP REPLICA"); replica.follow(primary, true, "") })

		l.Log("the replica has logged in, but cannot request the log")
		primary.do(`SET GLOBAL init_connect = 'DO IF(USER() LIKE "copier%%", SLEEP(5), 0)'`)
		replica.do("STOP REPLICA; START REPLICA")
		wait.Until(l, "the replica has logged in", func() bool { return strings.HasPrefix(below.read().link()["replica_io_state"], "Checking") })
		if own := below.read(); strings.HasPrefix(own.link()["replica_io_state"], "Checking") && own.follows("1") {
			l.Error("want the replica not to follow yet")
		}
		primary.do("SET GLOBAL init_connect = ''")
		below.sees(healthy)

		l.Log("a global read lock blocks a write")
		primary.do("%s", strings.ReplaceAll(optionalRights, "ACCOUNT", "replicante"))
		w = primary.watch()
		w.sees(writesUp, noWork)
		release := primary.hold("FLUSH TABLES WITH READ LOCK")
		finish = primary.blockedWrite(-2)
		if work := w.sees(healthy, writesDown, "work=[writes are waiting for a global read lock").OtherWork(); work[0].Work != record.WorkLock {
			l.Errorf("want other work of the kind lock; got %+v", work)
		}
		finish(release)

		l.Log("locks that no write waits for")
		primary.do("%s", f.choose("INSTALL SONAME 'metadata_lock_info'", strings.ReplaceAll(mysqlLockRights, "ACCOUNT", "replicante")))
		w = primary.watch()
		release = primary.hold("FLUSH TABLES WITH READ LOCK")
		primary.followAdvice(`KILL \d+`, w.sees(writesDown, "holds a global read lock").OtherWork())
		w.sees(writesUp, noWork)
		release()
		release = primary.hold(f.choose("BACKUP STAGE START; BACKUP STAGE BLOCK_DDL", "LOCK INSTANCE FOR BACKUP"))
		w.sees(healthy, spare, writesUp, "holds a backup lock")
		l.write()
		release()

		l.Log("a dump whose output is not read")
		primary.do("CREATE TABLE shop.large AS SELECT REPEAT('x', 500000) AS text FROM information_schema.collations LIMIT 20")
		w.sees(noWork)
		dump := exec.CommandContext(l.Context(), testenv.Program(l, "galera", "mysqldump"), "--no-defaults", "-uroot", "--single-transaction",
			"-S", filepath.Join(l.Dir, primary.Name, "sock"), "shop")
		output, err := dump.StdoutPipe()
		l.Must(errors.Join(err, dump.Start()))
		w.sees(healthy, spare, writesUp, "is making a dump")
		_, err = io.Copy(io.Discard, output)
		l.Must(errors.Join(err, dump.Wait()))
		w.sees(noWork)

		l.Log("ordinary load is neither work nor an outage")
		writer := drivertest.StartWriter(l, time.Millisecond)
		for range 100 {
			if seen := describe(w.sees()); strings.Contains(seen, writesDown) || !strings.Contains(seen, noWork) {
				l.Errorf("want no outage and no work; got %s", seen)
			}
		}
		writer.Stop()

		l.Log("the primary is down")
		primary.Kill()
		below.sees(writesDown, primary.address()+" is down")
	})
}

func TestAGaleraClusterWithoutWritesIsSeen(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 2, "")
	first, second := l.nodes[0], l.nodes[1]
	first.do("%s INSTALL SONAME 'metadata_lock_info'", strings.ReplaceAll(optionalRights, "ACCOUNT", "replicante"))
	second.do("SELECT * FROM shop.written") // waits until the node has applied the grants
	w, other := first.watch(), second.watch()
	other.sees(healthy, writesUp, noWork)

	t.Log("a backup locks one node")
	release := l.Lag(second.Server)
	other.sees(writesUnknown, "holds a global read lock")
	w.sees(writesUp, noWork)
	release()
	other.sees(healthy, writesUp, noWork)

	t.Log("a node applies nothing, and pauses the cluster")
	release = second.hold("SET wsrep_on = OFF; LOCK TABLES shop.written READ")
	for n, err := 0, error(nil); err == nil; n++ {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		_, err = first.app.ExecContext(ctx, "INSERT INTO shop.written VALUES (?)", n)
		cancel()
	}
	w.sees(writesDown, "flow control")
	other.sees(writesDown, "flow control")
	release()
	w.sees(writesUp)

	t.Log("the cluster loses its majority")
	second.Kill()
	w.sees(writesDown, "is in a primary component")
}

func TestAReplicaNamesALimitOfItsAccount(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only")
		primary, replica := l.nodes[0], l.nodes[1]
		below := replica.watch()

		primary.do("ALTER USER copier WITH MAX_CONNECTIONS_PER_HOUR 1")
		replica.do("STOP REPLICA; START REPLICA") // uses the one login of this hour
		below.sees(healthy)
		replica.do("STOP REPLICA; START REPLICA")
		below.sees("error 1226", "the account has reached a limit")

		primary.do("ALTER USER copier WITH MAX_CONNECTIONS_PER_HOUR 0")
		replica.do("STOP REPLICA; START REPLICA")
		below.sees(healthy)
	})
}
