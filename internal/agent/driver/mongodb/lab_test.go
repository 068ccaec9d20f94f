//go:build outside

package mongodb

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

// electionTimeout is the lab's election timeout. MongoDB also waits this long before a priority takeover.
const electionTimeout = 5 * time.Second

var (
	root    = options.Credential{Username: "root", Password: "admin-password"}
	arbiter = bson.M{"arbiterOnly": true}
)

// lab is a group of MongoDB servers. Its own clients do not use the driver.
type lab struct {
	*drivertest.Lab
	addresses []string
	secured   []string // the flags for TLS and for the key file
	set       *mongo.Client
	preferred *drivertest.Server // the member with the highest priority; nil if the priorities are equal
}

func newLab(in *drivertest.Lab) *lab {
	certificate, err := os.ReadFile(in.TLS.CertFile)
	in.Must(err)
	key, err := os.ReadFile(in.TLS.KeyFile)
	in.Must(err)
	shared := in.WriteFile("members.key", "secretOfTheMembers")
	in.Must(os.Chmod(shared, 0o400))
	return &lab{Lab: in, secured: []string{"--tlsMode", "requireTLS", "--tlsCAFile", in.TLS.CAFile, "--keyFile", shared,
		"--tlsCertificateKeyFile", in.WriteFile("both.pem", string(certificate)+string(key))}}
}

// add starts a mongod.
func (l *lab) add(flags ...string) *drivertest.Server {
	dir := filepath.Dir(l.WriteFile(fmt.Sprintf("data-%d/keep", len(l.Servers)+1), ""))
	file := l.WriteFile(fmt.Sprintf("mongo-%d.conf", len(l.addresses)+1), "systemLog: {verbosity: 0}\n")
	return l.run(testenv.Mongod(l), append(flags, "--config", file, "--dbpath", dir, "--wiredTigerCacheSizeGB", "0.25", "--setParameter", "enableTestCommands=1",
		"--setParameter", "shutdownTimeoutMillisForSignaledShutdown=500")...)
}

func (l *lab) run(program string, flags ...string) *drivertest.Server {
	address := testenv.FreeAddress(l)
	_, port, _ := net.SplitHostPort(address)
	l.addresses = append(l.addresses, address)
	return l.Server(&drivertest.Server{Name: "mongo-" + strconv.Itoa(len(l.addresses)),
		Datastore: fmt.Sprintf("driver: mongodb, address: '%s', user: replicante, %s", address, l.Secured()),
		Command: slices.Concat([]string{program, "--port", port, "--bind_ip", "127.0.0.1", "--nounixsocket",
			"--setParameter", "diagnosticDataCollectionEnabled=false", "--setParameter", "scramSHA256IterationCount=5000"}, l.secured, flags)})
}

func (l *lab) address(s *drivertest.Server) string { return l.addresses[slices.Index(l.Servers, s)] }

func (l *lab) connect(settings *options.ClientOptions) *mongo.Client {
	client, err := mongo.Connect(settings.SetTLSConfig(l.ClientTLS()))
	l.Must(err)
	return client
}

func disconnect(client *mongo.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_ = client.Disconnect(ctx)
}

// try runs a command once on one server. It does not log in if the credential is nil.
func (l *lab) try(s *drivertest.Server, as *options.Credential, timeout time.Duration, command bson.D) (bson.Raw, error) {
	settings := options.Client().SetHosts([]string{l.address(s)}).SetDirect(true).SetServerSelectionTimeout(timeout)
	settings.Auth = as
	client := l.connect(settings)
	defer disconnect(client)
	ctx, cancel := context.WithTimeout(context.Background(), 10*timeout)
	defer cancel()
	return client.Database("admin").RunCommand(ctx, command).Raw()
}

// do runs a command until it succeeds.
func (l *lab) do(s *drivertest.Server, as *options.Credential, name string, value any, more bson.M) (answer bson.Raw) {
	l.Helper()
	command := bson.D{{Key: name, Value: value}}
	for key, value := range more {
		command = append(command, bson.E{Key: key, Value: value})
	}
	wait.For(l, name+" succeeds on "+s.Name, func() (err error) {
		answer, err = l.try(s, as, 5*time.Second, command)
		// On a busy machine, an earlier try may have failed only after it had taken effect. The first user ends the access without a login.
		const roleExists, userExists = 51002, 51003
		if name == "createUser" && as == nil && hasCode(err, codeUnauthorized) {
			answer, err = l.try(s, &root, 5*time.Second, command)
		}
		if hasCode(err, roleExists, userExists) {
			return nil
		}
		return err
	})
	return answer
}

// addUsers creates root and the driver's user. The driver's user gets only the rights that repliagent check prints.
func (l *lab) addUsers(s *drivertest.Server) {
	var least []string
	l.Must(json.Unmarshal([]byte(actions), &least))
	l.do(s, nil, "createUser", root.Username, bson.M{"pwd": root.Password, "roles": bson.A{"root"}})
	l.do(s, &root, "createRole", "replicante", bson.M{"roles": bson.A{}, "privileges": bson.A{bson.M{"resource": bson.M{"cluster": true}, "actions": least}}})
	l.do(s, &root, "createUser", "replicante", bson.M{"pwd": drivertest.Password, "roles": bson.A{"replicante"}})
}

// replicated starts a replica set with one member per entry of settings. The first member is the primary.
func replicated(in *drivertest.Lab, settings ...bson.M) *lab {
	l := newLab(in)
	var members bson.A
	for i, own := range settings {
		l.add("--replSet", "rs0", "--oplogSize", "64")
		member := bson.M{"_id": i, "host": l.addresses[i]}
		maps.Copy(member, own)
		members = append(members, member)
	}
	for _, s := range l.Servers {
		l.do(s, nil, "hello", 1, nil)
	}
	l.do(l.Servers[0], nil, "replSetInitiate", bson.M{"_id": "rs0", "members": members,
		"settings": bson.M{"electionTimeoutMillis": electionTimeout.Milliseconds(), "heartbeatIntervalMillis": 500}}, nil)
	var elected []*drivertest.Server
	wait.Until(l, "the set has a primary", func() bool {
		elected = l.Primaries(l.Context())
		return len(elected) == 1
	})
	l.addUsers(elected[0])
	if elected[0] != l.Servers[0] { // on a busy machine, another member can win the first election
		l.do(l.Servers[0], &root, "replSetStepUp", 1, nil)
	}
	if settings[0]["priority"] != nil {
		l.preferred = l.Servers[0]
	}
	l.set = l.connect(options.Client().SetHosts(slices.Clone(l.addresses)).SetReplicaSet("rs0").SetAuth(root).SetWriteConcern(writeconcern.Majority()))
	l.Cleanup(func() { disconnect(l.set) })
	return l
}

func (l *lab) numbers() *mongo.Collection { return l.set.Database("test").Collection("numbers") }

func (l *lab) Write(ctx context.Context, n int) error {
	_, err := l.numbers().InsertOne(ctx, bson.M{"_id": n})
	return err
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	var numbers []int
	err := l.numbers().Distinct(ctx, "_id", bson.M{}).Decode(&numbers)
	stored := map[int]bool{}
	for _, n := range numbers {
		stored[n] = true
	}
	return stored, err
}

func (l *lab) Primaries(context.Context) (primaries []*drivertest.Server) {
	for _, s := range l.Servers {
		if answer, err := l.try(s, nil, time.Second, bson.D{{Key: "hello", Value: 1}}); err == nil && answer.Lookup("isWritablePrimary").Boolean() {
			primaries = append(primaries, s)
		}
	}
	return primaries
}

func (l *lab) Elections(context.Context) (count int, err error) {
	for _, s := range l.Servers {
		count += strings.Count(s.Log(), "Election succeeded, assuming primary role")
	}
	return count, nil
}

// Lag takes an fsync lock on a secondary, as a file system backup would.
func (l *lab) Lag(replica *drivertest.Server) func() {
	client := l.connect(options.Client().SetHosts([]string{l.address(replica)}).SetDirect(true).SetAuth(root))
	l.Cleanup(func() { disconnect(client) })
	unlock := l.fsyncLock(client)
	return func() { _ = unlock() }
}

func (l *lab) fsyncLock(client *mongo.Client) (unlock func() error) {
	admin := client.Database("admin")
	wait.For(l, "the fsync lock", func() error { // a member refuses it for a moment after its initial sync
		return admin.RunCommand(l.Context(), bson.D{{Key: "fsync", Value: 1}, {Key: "lock", Value: true}}).Err()
	})
	return func() error { return admin.RunCommand(l.Context(), bson.D{{Key: "fsyncUnlock", Value: 1}}).Err() }
}

// Paused checks that the member with the highest priority becomes the primary. This detects a leftover freeze indirectly, because
// MongoDB does not report a freeze.
func (l *lab) Paused(ctx context.Context) error {
	for l.preferred != nil && !slices.Contains(l.Primaries(ctx), l.preferred) {
		if ctx.Err() != nil {
			return fmt.Errorf("%s has not taken the role back", l.preferred.Name)
		}
		time.Sleep(200 * time.Millisecond)
	}
	return nil
}
