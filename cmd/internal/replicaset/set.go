// Package replicaset manages the MongoDB replica set that replicore apply sets up. It logs in with the key that the members share, so
// the set needs neither an administrator nor the localhost exception. It never forces a reconfiguration.
package replicaset

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

const (
	// Name is the name of the set.
	Name = "replicore"
	user = "replicante"
	// WaitingName replaces the host in the certificate of a member that must not vote yet. The other members then do not talk to it.
	WaitingName = "waiting.invalid"

	// dialTimeout bounds the connection to a member, and callTimeout all that is asked of it then.
	dialTimeout = 5 * time.Second
	callTimeout = 30 * time.Second

	codeAlreadyInitialized = 23
	codeUserExists         = 51003
)

// clientOptions let a client give up on a dead member at about the time when the set does. See settings.
const clientOptions = "replicaSet=" + Name + "&tls=true&connectTimeoutMS=4000&heartbeatFrequencyMS=1000"

// Set is a client of the replica set.
type Set struct {
	Addresses []string // HOST:PORT of the members that the set should have
	Key       string   // the content of the members' key file
	TLS       *tls.Config
}

// URL returns the URL for replicore, whose user may only read and write its database.
func (s *Set) URL() string { return s.url(user+":"+s.password(), "admin") }

// OwnersURL returns a URL with all rights. Unlike the user of URL, it works as soon as the set has a primary.
func (s *Set) OwnersURL() string { return s.url("__system:"+s.Key, "local") }

func (s *Set) url(login, source string) string {
	return fmt.Sprintf("mongodb://%s@%s/?%s&authSource=%s", login, strings.Join(s.Addresses, ","), clientOptions, source)
}

// password is derived from the key, so that there is one secret to keep. It does not reveal the key.
func (s *Set) password() string {
	mac := hmac.New(sha256.New, []byte(s.Key))
	mac.Write([]byte("user " + user))
	return fmt.Sprintf("%x", mac.Sum(nil)[:20])
}

// connect returns the TLS settings that a member's certificate satisfies. It also finds out why a member does not answer: the driver
// would try again until its timeout, and then hide the cause in a long message.
func (s *Set) connect(ctx context.Context, address string) (*tls.Config, error) {
	config := s.TLS.Clone()
	dial := func() error {
		conn, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: config}).DialContext(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		return err
	}
	err := dial()
	if other, ok := errors.AsType[x509.HostnameError](err); ok && other.Certificate.VerifyHostname(WaitingName) == nil {
		config.ServerName = WaitingName
		err = dial()
	}
	return config, err
}

// with calls do() with a client of one member.
func (s *Set) with(ctx context.Context, address string, do func(context.Context, *mongo.Client) error) error {
	if address == "" {
		return errors.New("MongoDB has no primary")
	}
	config, err := s.connect(ctx, address)
	if err != nil {
		return err
	}
	return s.withTLS(ctx, address, config, do)
}

func (s *Set) withTLS(ctx context.Context, address string, config *tls.Config, do func(context.Context, *mongo.Client) error) error {
	client, err := mongo.Connect(options.Client().SetHosts([]string{address}).SetDirect(true).SetTLSConfig(config).SetServerSelectionTimeout(dialTimeout).
		SetHeartbeatInterval(time.Second).SetAuth(options.Credential{AuthMechanism: "SCRAM-SHA-256", AuthSource: "local", Username: "__system", Password: s.Key}))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer func() { _ = client.Disconnect(ctx) }()
	return do(ctx, client)
}

func command(ctx context.Context, client *mongo.Client, name string, value any, more ...bson.E) *mongo.SingleResult {
	return client.Database("admin").RunCommand(ctx, append(bson.D{{Key: name, Value: value}}, more...))
}

func hasCode(err error, code int) bool {
	var server mongo.ServerError
	return errors.As(err, &server) && server.HasErrorCode(code)
}

// Member is what a mongod says about itself.
type Member struct {
	Address string
	Err     error // why it does not answer as a member of this set

	Version   string
	Initiated bool // it has the configuration of a set
	Waiting   bool // see WaitingName

	Primary   bool   `bson:"isWritablePrimary"`
	Secondary bool   `bson:"secondary"`
	Follows   string `bson:"primary"` // the address of the primary that it knows
}

// Serves reports whether the member has all its data, and can take part in a majority.
func (m Member) Serves() bool { return m.Primary || m.Secondary }

// TakesPart reports whether the member answers, and talks to the other members.
func (m Member) TakesPart() bool { return m.Err == nil && !m.Waiting }

// Empty reports whether the member answers, and has never belonged to a set.
func (m Member) Empty() bool { return m.Err == nil && !m.Initiated }

// Ask asks one mongod.
func (s *Set) Ask(ctx context.Context, address string) (m Member) {
	config, err := s.connect(ctx, address)
	if err != nil {
		return Member{Address: address, Err: err}
	}
	err = s.withTLS(ctx, address, config, func(ctx context.Context, client *mongo.Client) error {
		var build struct{ Version string }
		if err := errors.Join(command(ctx, client, "hello", 1).Decode(&m), command(ctx, client, "buildInfo", 1).Decode(&build)); err != nil {
			return err
		}
		// While a member starts, replSetGetConfig says that it has no configuration.
		err := client.Database("local").Collection("system.replset").FindOne(ctx, bson.D{}).Err()
		m.Version, m.Initiated = build.Version, err == nil
		if errors.Is(err, mongo.ErrNoDocuments) {
			return nil
		}
		return err
	})
	if err != nil {
		return Member{Address: address, Err: err}
	}
	m.Address, m.Waiting = address, config.ServerName == WaitingName
	return m
}

// Members has an answer for each of Set.Addresses, in that order.
type Members []Member

// AskAll asks the members that the set should have.
func (s *Set) AskAll(ctx context.Context) Members {
	members := make(Members, len(s.Addresses))
	var asking sync.WaitGroup
	for i, address := range s.Addresses {
		asking.Go(func() { members[i] = s.Ask(ctx, address) })
	}
	asking.Wait()
	return members
}

// Initiated reports whether a member knows of a set.
func (all Members) Initiated() bool {
	return slices.ContainsFunc(all, func(m Member) bool { return m.Initiated })
}

// Where returns the members that match.
func (all Members) Where(match func(Member) bool) Members {
	return slices.DeleteFunc(slices.Clone(all), func(m Member) bool { return !match(m) })
}

// Primary returns the address of the primary, or "". The primary may be a member that the set should no longer have.
func (all Members) Primary() string {
	asked := func(address string) bool {
		return slices.ContainsFunc(all, func(m Member) bool { return m.Address == address })
	}
	for _, m := range all {
		if m.Primary || m.Follows != "" && !asked(m.Follows) {
			return m.Follows
		}
	}
	return ""
}

// String says of each member whether it serves.
func (all Members) String() string {
	var lines []string
	for _, m := range all {
		state := "is starting, or copying the data"
		switch {
		case m.Err != nil:
			state = "does not answer: " + m.Err.Error()
		case m.Serves():
			state = "runs"
		case m.Waiting:
			state = "is empty, and waits for the other machines"
		case m.Empty():
			state = "is empty"
		}
		lines = append(lines, m.Address+" "+state)
	}
	return strings.Join(lines, "\n  ")
}

// AllowUser creates the user of URL if it is missing, and lets it use a database.
func (s *Set) AllowUser(ctx context.Context, primary, database string) error {
	roles := bson.E{Key: "roles", Value: bson.A{bson.M{"role": "readWrite", "db": database}}}
	majority := bson.E{Key: "writeConcern", Value: bson.M{"w": "majority"}}
	return s.with(ctx, primary, func(ctx context.Context, client *mongo.Client) error {
		err := command(ctx, client, "createUser", user, bson.E{Key: "pwd", Value: s.password()}, roles, majority).Err()
		if hasCode(err, codeUserExists) {
			err = command(ctx, client, "grantRolesToUser", user, roles, majority).Err()
		}
		return err
	})
}

// ReloadCertificate makes a member read its key and certificate again.
func (s *Set) ReloadCertificate(ctx context.Context, address string) error {
	return s.with(ctx, address, func(ctx context.Context, client *mongo.Client) error {
		return command(ctx, client, "rotateCertificates", 1).Err()
	})
}
