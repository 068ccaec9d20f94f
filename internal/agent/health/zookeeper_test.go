//go:build outside

package health

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// ensemble is a ZooKeeper cluster that the test accesses as a client.
type ensemble struct {
	drivertest.Cluster // the writer needs only Write
	lab                *drivertest.Lab
	clients, admins    []string // addresses
}

// startEnsemble starts three voters, whose agents use the configuration from the manual. The test manages the servers itself, so it
// replaces the systemd unit with a PID file.
func startEnsemble(t *testing.T) *ensemble {
	testenv.Program(t, "zookeeper", "/usr/share/zookeeper/bin/zkServer.sh")
	datastore, health := fromPage(t, "zookeeper")
	e, members := &ensemble{lab: drivertest.NewLab(t)}, ""
	for id := 1; id <= 3; id++ {
		members += fmt.Sprintf("server.%d=127.0.0.1:%d:%d\n", id, e.lab.Port(), e.lab.Port())
	}
	for id := 1; id <= 3; id++ {
		name, client, admin := fmt.Sprint("zk-", id), e.lab.Port(), e.lab.Port()
		e.clients, e.admins = append(e.clients, fmt.Sprint("127.0.0.1:", client)), append(e.admins, fmt.Sprint("127.0.0.1:", admin))
		e.lab.WriteFile(name+"/myid", strconv.Itoa(id))
		file := e.lab.WriteFile(name+".cfg", fmt.Sprintf("tickTime=1000\ninitLimit=20\nsyncLimit=10\ndataDir=%s/%s\nclientPortAddress=127.0.0.1\nclientPort=%d\n"+
			"maxClientCnxns=0\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=%d\n%s", e.lab.Dir, name, client, admin, members))
		e.lab.Server(&drivertest.Server{Name: name, Datastore: datastore,
			More: withPID(health, file+".pid", "127.0.0.1:8080", e.admins[id-1]),
			Command: []string{"sh", "-c", `echo $$ >"$0.pid"; exec java -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC ` +
				`-cp /usr/share/java/zookeeper.jar:/usr/share/java/servlet-api.jar org.apache.zookeeper.server.quorum.QuorumPeerMain "$0"`, file}})
	}
	return e
}

// call opens a session, sends one request, and returns the response without its header.
func (e *ensemble) call(ctx context.Context, member int, operation int32, request ...any) (answer []byte, err error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", e.clients[member])
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	connect := []any{int32(0), int64(0), int32(2000), int64(0), string(make([]byte, 16))}
	for _, fields := range [][]any{connect, append([]any{int32(1), operation}, request...)} {
		var size int32
		if _, err := conn.Write(encode(string(encode(fields...)))); err != nil {
			return nil, err
		}
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			return nil, err
		}
		answer = make([]byte, size)
		if _, err := io.ReadFull(conn, answer); err != nil {
			return nil, err
		}
	}
	if code := int32(binary.BigEndian.Uint32(answer[12:])); code != 0 {
		return nil, fmt.Errorf("ZooKeeper answers with the error %d", code)
	}
	return answer[16:], nil
}

func encode(fields ...any) []byte {
	var b bytes.Buffer
	for _, field := range fields {
		if text, is := field.(string); is {
			_ = binary.Write(&b, binary.BigEndian, int32(len(text)))
			b.WriteString(text)
		} else {
			_ = binary.Write(&b, binary.BigEndian, field)
		}
	}
	return b.Bytes()
}

func (e *ensemble) Write(ctx context.Context, n int) error {
	const create, allRights = 1, int32(31)
	_, err := e.call(ctx, n%3, create, fmt.Sprint("/", n), "", int32(1), allRights, "world", "anyone", int32(0))
	return err
}

func (e *ensemble) written(member int) (map[int]bool, error) {
	const getChildren = 8
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	answer, err := e.call(ctx, member, getChildren, "/", false)
	if err != nil {
		return nil, err
	}
	numbers := map[int]bool{}
	for rest := answer[4:]; len(rest) > 0; {
		end := 4 + binary.BigEndian.Uint32(rest)
		n, _ := strconv.Atoi(string(rest[4:end]))
		numbers[n], rest = true, rest[end:]
	}
	return numbers, nil
}

// epoch returns the ensemble's epoch, which grows by one with each new leader.
func (e *ensemble) epoch() int {
	var state struct {
		Epoch int `json:"zab_epoch"`
	}
	answer, err := http.Get("http://" + e.admins[0] + "/commands/zabstate")
	e.lab.Must(err)
	e.lab.Must(errors.Join(json.NewDecoder(answer.Body).Decode(&state), answer.Body.Close()))
	return state.Epoch
}

func TestZooKeeperIsRestartedWithTheConfigurationOfItsPage(t *testing.T) {
	t.Parallel()
	e := startEnsemble(t)
	f := e.lab.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	var leader *drivertest.Server
	var followers []*drivertest.Server
	for _, n := range f.Nodes() {
		if n.Role == record.RolePrimary {
			leader = f.Server(n.NodeID)
		} else {
			followers = append(followers, f.Server(n.NodeID))
		}
		printed, ok := f.Check(f.Server(n.NodeID))
		if !ok || !strings.Contains(printed, "Reading zab:") || n.MinHealthyCopies != 2 || !strings.HasPrefix(n.StoreVersion, "3.") || n.Attributes["znodes"] == nil {
			t.Fatalf("want a quorum of 2, a version, znodes and a check that passes; got %+v\n%s", n, printed)
		}
	}
	writer := drivertest.StartWriter(e, 50*time.Millisecond)
	defer writer.Stop()
	awaitWrites := func() {
		before := writer.Count()
		f.Timeout.Until(t, "writes are acknowledged", func() bool { return writer.Count() >= before+20 })
	}
	awaitWrites()
	epoch := e.epoch()

	// With one follower down, neither of the others may stop.
	followers[0].Kill()
	f.AwaitNode(followers[0], "is down", func(n record.Node) bool { return n.Status == record.StatusUnavailable })
	f.AwaitNode(leader, "is unsafe to stop", func(n record.Node) bool { return strings.Contains(n.UnsafeToStop, "no quorum") })
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{followers[1].Name},
		Override: []record.Rule{record.RuleLimit}, Reason: "only the quorum is to protect it"})
	f.Timeout.For(t, "the run waits for the copies", func() error {
		if waiting := fmt.Sprint(f.Run(run.ID).Waiting); !strings.Contains(waiting, record.CauseCopies) {
			return errors.New("it waits for " + waiting)
		}
		return nil
	})
	awaitWrites()
	must(t, followers[0].Start())
	f.AwaitDone(run.ID)

	f.AwaitHealthy()
	starts := map[string]string{}
	for _, n := range f.Nodes() {
		starts[n.NodeID] = n.StartID
	}
	f.AwaitDone(f.StartRun(record.RunRequest{Playbook: "builtin.restart", Cluster: drivertest.ClusterID}).ID)
	awaitWrites()
	writer.Stop()
	if now := e.epoch(); now != epoch+1 {
		t.Errorf("want one election; got the epoch %d after %d", now, epoch)
	}
	for member, s := range e.lab.Servers {
		f.AwaitNode(s, "has restarted", func(n record.Node) bool { return n.StartID != starts[s.Name] })
		f.Timeout.For(t, s.Name+" has all acknowledged writes", func() error {
			stored, err := e.written(member)
			if lost := writer.Lost(stored, func(time.Time) bool { return false }); len(lost) > 0 {
				return errors.Join(err, fmt.Errorf("it lacks %v", lost))
			}
			return nil
		})
	}
	t.Logf("%d writes; their longest pause was %s", writer.Count(), writer.LongestPause())
}
