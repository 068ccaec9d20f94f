package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/internal/installation"
)

// startTimeout bounds the start of a server on a busy machine.
const startTimeout = installation.StartTimeout

// NoMongod is the message to show if FindMongod finds nothing.
const NoMongod = "mongod is neither in $MONGOD nor on PATH"

// FindMongod returns the path of mongod, from $MONGOD or PATH. It returns "" if there is none.
func FindMongod() string {
	if path := os.Getenv("MONGOD"); path != "" {
		return path
	}
	path, _ := exec.LookPath("mongod")
	return path
}

// Mongod is one MongoDB server, which can be started again after it has ended.
type Mongod struct {
	Addr string // host:port

	program string
	dir     string
	args    []string
	user    string   // the credentials that withClient uses, in the form USER:PASSWORD@
	secured sync.Map // the open TLS connections, as net.Conn keys
	*Process
}

// StartMongod starts a server with args, a directory below dir and a free port. Without --replSet it is a standalone.
func StartMongod(program, dir string, args ...string) (*Mongod, error) {
	port, err := FreePort()
	if err != nil {
		return nil, err
	}
	m := &Mongod{Addr: "127.0.0.1:" + strconv.Itoa(port), program: program, dir: dir}
	m.args = append([]string{
		"--dbpath", filepath.Join(dir, "db"), "--port", strconv.Itoa(port), "--bind_ip", "127.0.0.1",
		"--setParameter", "ttlMonitorSleepSecs=1", "--wiredTigerCacheSizeGB", "1", // a smaller cache sometimes rejects large transactions
	}, args...)
	if err := os.MkdirAll(filepath.Join(dir, "db"), 0o700); err != nil {
		return nil, err
	}
	return m, m.Start()
}

// Start starts the server and waits until it answers.
func (m *Mongod) Start() error {
	process, err := StartProcess(filepath.Join(m.dir, "log"), nil, m.program, m.args...)
	if err != nil {
		return err
	}
	m.Process = process
	err = m.withClient(time.Second, func(ctx context.Context, client *mongo.Client) error {
		return process.Until(ctx, 50*time.Millisecond, func() error { return client.Ping(ctx, nil) })
	})
	if err != nil {
		process.Kill()
		return fmt.Errorf("mongod at %s: %w\n%s", m.Addr, err, process.LogTail())
	}
	return nil
}

// initiate creates a replica set on this member. It retries, because connecting can fail at first on a busy machine.
func (m *Mongod) initiate(set bson.D) error {
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := m.withClient(time.Second, func(ctx context.Context, client *mongo.Client) error {
			return client.Database("admin").RunCommand(ctx, bson.D{{Key: "replSetInitiate", Value: set}}).Err()
		})
		const alreadyInitialized = 23
		if failure := (mongo.CommandError{}); errors.As(err, &failure) && failure.Code == alreadyInitialized {
			return nil // an earlier try succeeded, but its response was lost
		} else if err == nil || failure.Code != 0 || time.Since(begun) > startTimeout {
			return err
		}
	}
}

// withClient calls do() with a direct connection to this server. The argument "wait" is the connection timeout.
func (m *Mongod) withClient(wait time.Duration, do func(context.Context, *mongo.Client) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	client, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + m.user + m.Addr + "/?directConnection=true").
		SetServerSelectionTimeout(wait))
	if err != nil {
		return err
	}
	defer func() { _ = client.Disconnect(ctx) }()
	return do(ctx, client)
}
