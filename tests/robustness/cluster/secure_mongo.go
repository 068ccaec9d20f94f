package cluster

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// TLSFiles names a server's certificate and key. If Clients is set, it names the CA file that verifies the required client
// certificates. The files are reloaded for each connection.
type TLSFiles struct{ Certificate, Key, Clients string }

func (f TLSFiles) config(*tls.ClientHelloInfo) (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(f.Certificate, f.Key)
	config := &tls.Config{Certificates: []tls.Certificate{pair}}
	if err != nil || f.Clients == "" {
		return config, err
	}
	roots, err := os.ReadFile(f.Clients)
	config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
	config.ClientCAs.AppendCertsFromPEM(roots)
	return config, err
}

// StartSecureReplicaSet starts a replica set with TLS and authentication. It starts one member per address (HOST:PORT), or by
// default one member on loopback. The given user can read and write the given database. The user "root" has the same password,
// and full access.
// The caller must stop the returned set, even on error.
func StartSecureReplicaSet(program, dir string, files TLSFiles, database, user, password string, addresses ...string) (*ReplicaSet, error) {
	if len(addresses) == 0 {
		addresses = []string{"127.0.0.1:0"}
	}
	set := &ReplicaSet{Members: make([]*Mongod, len(addresses))}
	key := filepath.Join(dir, "key")
	if err := os.WriteFile(key, []byte(rand.Text()), 0o400); err != nil {
		return set, err
	}
	errs := make([]error, len(addresses))
	var starting sync.WaitGroup
	for i := range addresses {
		starting.Go(func() {
			if set.Members[i], errs[i] = StartMongod(program, filepath.Join(dir, strconv.Itoa(i)), "--replSet", "rs0", "--keyFile", key); errs[i] == nil {
				addresses[i], errs[i] = set.Members[i].acceptTLS(addresses[i], files)
			}
		})
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		return set, err
	}
	set.URL = "mongodb://" + user + ":" + password + "@" + strings.Join(addresses, ",") + "/?replicaSet=rs0&tls=true"
	members := make(bson.A, len(addresses))
	for i, address := range addresses {
		members[i] = bson.D{{Key: "_id", Value: i}, {Key: "host", Value: address}}
	}
	if err := set.Members[0].initiate(bson.D{{Key: "_id", Value: "rs0"}, {Key: "members", Value: members}}); err != nil {
		return set, fmt.Errorf("initiate the replica set: %w", err)
	}
	primary, err := set.Primary()
	if err != nil {
		return set, err
	}
	if err := set.createUser(primary, "root", password, "root"); err != nil { // creating the first user needs no login
		return set, err
	}
	for _, m := range set.Members {
		m.user = "root:" + password + "@"
	}
	return set, set.createUser(primary, user, password, bson.D{{Key: "role", Value: "readWrite"}, {Key: "db", Value: database}})
}

// AddUser creates a user with roles on all databases. The replica set must have authentication enabled.
func (s *ReplicaSet) AddUser(name, password string, roles ...any) error {
	primary, err := s.Primary()
	if err != nil {
		return err
	}
	return s.createUser(primary, name, password, roles...)
}

func (s *ReplicaSet) createUser(primary int, name, password string, roles ...any) error {
	return s.Members[primary].withClient(startTimeout, func(ctx context.Context, client *mongo.Client) error {
		return client.Database("admin").RunCommand(ctx, bson.D{{Key: "createUser", Value: name}, {Key: "pwd", Value: password}, {Key: "roles", Value: roles}}).Err()
	})
}

// acceptTLS runs a TLS proxy in front of the server, because the tests' mongod cannot do TLS itself. The proxy also accepts plain
// connections, which the members use to reach each other, and it stops when the server exits. acceptTLS returns the proxy's address.
func (m *Mongod) acceptTLS(at string, files TLSFiles) (address string, err error) {
	listener, err := net.Listen("tcp", at)
	if err != nil {
		return "", err
	}
	go func() {
		<-m.Done()
		_ = listener.Close()
	}()
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go m.relay(client, &tls.Config{GetConfigForClient: files.config})
		}
	}()
	host, _, err := net.SplitHostPort(at)
	_, port, _ := strings.Cut(listener.Addr().String(), ":")
	return net.JoinHostPort(host, port), err
}

// CutTLS closes all TLS connections.
func (m *Mongod) CutTLS() {
	m.secured.Range(func(client, _ any) bool {
		_ = client.(net.Conn).Close()
		return true
	})
}

// peeked is a connection whose first bytes were read ahead.
type peeked struct {
	net.Conn
	reader *bufio.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.reader.Read(b) }

func (m *Mongod) relay(client net.Conn, config *tls.Config) {
	defer client.Close()
	server, err := net.Dial("tcp", m.Addr)
	if err != nil {
		return
	}
	defer server.Close()
	ahead := peeked{client, bufio.NewReader(client)}
	var plain net.Conn = ahead
	const handshake = 22 // the type of the first TLS record
	if first, err := ahead.reader.Peek(1); err != nil {
		return
	} else if first[0] == handshake {
		plain = tls.Server(ahead, config)
		m.secured.Store(client, nil)
		defer m.secured.Delete(client)
	}
	var copying sync.WaitGroup
	for _, way := range [][2]net.Conn{{plain, server}, {server, plain}} {
		copying.Go(func() {
			_, _ = io.Copy(way[0], way[1])
			_ = errors.Join(client.Close(), server.Close()) // stops the copy in the other direction
		})
	}
	copying.Wait()
}
