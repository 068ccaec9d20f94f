package mongo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/topology"

	"github.com/replicante-io/playbooks/store"
)

const (
	minMajorVersion = 6
	probeTimeout    = 2 * time.Second
	standalone      = "this mongod is a standalone, which has no transactions: start it with --replSet rs0 and run rs.initiate() once; a set of one member is enough for a trial"
)

// requiredActions are the privileges on the database that this program uses; readWrite grants them.
var requiredActions = []string{"find", "insert", "update", "remove", "createCollection", "createIndex", "listIndexes", "changeStream"}

// Check implements store.Store. It returns an error if the checks cannot be run. If possible, the error includes a remedy.
func (s *database) Check(ctx context.Context) ([]string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	wrong, err := s.checkServer(ctx)
	if err == nil && len(wrong) == 0 { // the remaining checks need a usable server
		wrong, err = s.checkSchema(ctx)
		err = translate(err)
	}
	if err != nil {
		return nil, fmt.Errorf("check the store: %w", err)
	}
	return wrong, nil
}

// RequireServer fails with the first problem that makes the server unusable.
func (s *database) RequireServer(ctx context.Context) error {
	wrong, err := s.checkServer(ctx)
	if err == nil && len(wrong) > 0 {
		return fmt.Errorf("%w: %s", store.ErrUnusable, wrong[0])
	}
	return err
}

// checkServer lists the problems that make the server unusable.
func (s *database) checkServer(ctx context.Context) ([]string, error) {
	admin := s.client.Database("admin")
	var hello memberHello
	tries := backoff()
	for {
		err := admin.RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}).Decode(&hello)
		if err == nil {
			break
		}
		// An error about a cleared connection pool hides the real cause. Retry to get that cause.
		var cleared driver.RetryablePoolError
		if !errors.As(err, &cleared) || !tries.Wait(ctx) {
			return nil, s.unreachable(ctx, err)
		}
	}
	var wrong []string
	switch {
	case hello.Message == "isdbgrid":
		wrong = append(wrong, "this is a sharded cluster (mongos): name the members of a replica set instead")
	case hello.Set == "":
		wrong = append(wrong, standalone)
	case !hello.Primary:
		wrong = append(wrong, "the member that the URL names is not the primary: remove directConnection, or name the primary")
	}
	var build struct {
		Version string  `bson:"version"`
		Parts   []int32 `bson:"versionArray"`
	}
	// Recent servers reveal their version only to authenticated users. missingPrivileges reports a missing user.
	if err := admin.RunCommand(ctx, bson.D{{Key: "buildInfo", Value: 1}}).Decode(&build); err != nil && !hasCode(err, codeUnauthorized) {
		return nil, translate(err)
	}
	if len(build.Parts) > 0 && build.Parts[0] < minMajorVersion {
		wrong = append(wrong, fmt.Sprintf("MongoDB is version %s: %d.0 or later is needed, upgrade it", build.Version, minMajorVersion))
	}
	missing, err := s.missingPrivileges(ctx, admin)
	if err != nil {
		return nil, translate(err)
	}
	return append(wrong, missing...), nil
}

// missingPrivileges lists the privileges that the user lacks. Every user is allowed to query their own privileges.
func (s *database) missingPrivileges(ctx context.Context, admin *mongo.Database) ([]string, error) {
	var status struct {
		Info struct {
			Users []struct {
				User string `bson:"user"`
				DB   string `bson:"db"`
			} `bson:"authenticatedUsers"`
			Privileges []struct {
				Resource struct {
					DB         *string `bson:"db"`
					Collection *string `bson:"collection"`
					Any        bool    `bson:"anyResource"`
				} `bson:"resource"`
				Actions []string `bson:"actions"`
			} `bson:"authenticatedUserPrivileges"`
		} `bson:"authInfo"`
	}
	err := admin.RunCommand(ctx, bson.D{{Key: "connectionStatus", Value: 1}, {Key: "showPrivileges", Value: true}}).Decode(&status)
	if err != nil {
		return nil, err
	}
	if len(status.Info.Users) == 0 {
		// The connection has no user. Try a read to find out whether the server requires authentication.
		err := s.terms.FindOne(ctx, byID(termsID)).Err()
		if hasCode(err, codeUnauthorized) {
			return []string{fmt.Sprintf("MongoDB requires a user: put one with the role readWrite on database %s into store.url, mongodb://USER:PASSWORD@…", s.config.Database)}, nil
		}
		return nil, nil
	}
	granted := map[string]bool{}
	for _, privilege := range status.Info.Privileges {
		r := privilege.Resource
		if r.Any || r.DB != nil && (*r.DB == s.config.Database || *r.DB == "") && r.Collection != nil && *r.Collection == "" {
			for _, action := range privilege.Actions {
				granted[action] = true
			}
		}
	}
	missing := slices.DeleteFunc(slices.Clone(requiredActions), func(action string) bool { return granted[action] || granted["anyAction"] })
	if len(missing) == 0 {
		return nil, nil
	}
	user := status.Info.Users[0]
	return []string{fmt.Sprintf("user %s may not %s in database %s: as an administrator, in database %s, db.grantRolesToUser(%q, [{role: \"readWrite\", db: %q}])",
		user.User, strings.Join(missing, ", "), s.config.Database, user.DB, user.User, s.config.Database)}, nil
}

// checkSchema lists what Init would create or change.
func (s *database) checkSchema(ctx context.Context) ([]string, error) {
	doc, err := s.readTerms(ctx)
	if errors.Is(err, store.ErrNotFound) {
		return []string{fmt.Sprintf("database %s is not set up: run `replicore store init`", s.config.Database)}, nil
	}
	if errors.Is(err, store.ErrUnusable) {
		return []string{err.Error()}, nil
	}
	if err != nil {
		return nil, err
	}
	names, err := s.db.ListCollectionNames(ctx, bson.D{})
	if err != nil {
		return nil, err
	}
	var wrong []string
	for _, want := range s.schema(doc.Term) {
		if !slices.Contains(names, want.collection.Name()) {
			wrong = append(wrong, fmt.Sprintf("collection %s is missing: run `replicore store init`", want.collection.Name()))
			continue
		}
		differences, err := s.compare(ctx, want)
		if err != nil {
			return nil, err
		}
		for _, d := range differences {
			wrong = append(wrong, d.text)
		}
	}
	return wrong, nil
}

// unreachable explains why no primary was found. It asks each member for its state.
func (s *database) unreachable(ctx context.Context, err error) error {
	var selection topology.ServerSelectionError
	if known := translate(err); !errors.As(err, &selection) && !errors.Is(known, store.ErrUnavailable) || errors.Is(known, store.ErrUnusable) {
		return known
	}
	wanted := ""
	if s.options.ReplicaSet != nil {
		wanted = *s.options.ReplicaSet
	}
	var reports []string
	for _, host := range s.options.Hosts {
		hello, probeErr := s.probe(context.WithoutCancel(ctx), host)
		switch set := hello.Set; {
		case hasCode(probeErr, codeAuthenticationFailed):
			return translate(probeErr)
		case probeErr != nil:
			reports = append(reports, fmt.Sprintf("%s does not answer (%v)", host, probeErr))
		case set == "":
			return fmt.Errorf("%w: %s: %s: %w", store.ErrUnusable, host, standalone, err)
		case wanted != "" && set != wanted:
			return fmt.Errorf("%w: %s belongs to replica set %q and store.url has replicaSet=%s: correct it: %w", store.ErrUnusable, host, set, wanted, err)
		default:
			reports = append(reports, fmt.Sprintf("%s answers", host))
		}
	}
	advice := "check that mongod runs on these hosts and that the network lets this one reach them"
	if slices.ContainsFunc(reports, func(s string) bool { return strings.HasSuffix(s, " answers") }) {
		advice = "the set has no primary, or its members have host names (rs.conf()) that this host cannot reach"
	}
	return fmt.Errorf("%w: %s: %s", store.ErrUnavailable, strings.Join(reports, ", "), advice)
}

// probe asks one host for its replica set and its state. It uses the store's certificates and credentials.
func (s *database) probe(ctx context.Context, host string) (hello memberHello, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	connection, err := new(net.Dialer).DialContext(ctx, "tcp", host)
	if err != nil { // fail fast, because the driver would retry until the timeout
		return hello, err
	}
	connection.Close()
	client, err := s.connectTo(host)
	if err != nil {
		return hello, err
	}
	defer func() { _ = client.Disconnect(ctx) }()
	err = client.Database("admin").RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}).Decode(&hello)
	return hello, err
}

// connectTo returns a client of one host.
func (s *database) connectTo(host string) (*mongo.Client, error) {
	// Do not apply the URL again: the driver refuses a direct connection with mongodb+srv.
	opts := options.Client().SetHosts([]string{host}).SetDirect(true).SetServerSelectionTimeout(probeTimeout).SetHeartbeatInterval(probeTimeout / 4).
		SetRegistry(registry).SetBSONOptions(bsonOptions)
	opts.Auth, opts.TLSConfig, opts.Dialer = s.options.Auth, s.options.TLSConfig, s.options.Dialer
	return mongo.Connect(opts)
}
