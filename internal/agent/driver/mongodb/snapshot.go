package mongodb

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// The facts of a snapshot. Their value is "true", and a fact is missing unless it is certain.
const (
	factHasData      = "has_data"      // the server has data on disk
	factStartedEmpty = "started_empty" // the member has needed an initial sync, or the standalone server has no database
)

// factDatabases is the number of a standalone server's own databases.
const factDatabases = "databases"

// startAnswers holds the responses for a snapshot. A response is empty if the server has refused the command.
type startAnswers struct {
	own     *hello
	options struct {
		Parsed bson.D `bson:"parsed"`
	}
	parameters bson.D
	progress   struct {
		State       int      `bson:"myState"`
		InitialSync bson.Raw `bson:"initialSyncStatus"`
	}
	serverStatus bson.Raw
	listed       struct {
		Databases []database `bson:"databases"`
	}
	refused []string // the commands that the server has refused; each needs the action of the same name
}

type database struct {
	Name string `bson:"name"`
}

var errStarting = errors.New("the member has not rejoined its replica set yet")

// Snapshot implements driver.Snapshotter. It never returns ErrLoading, because MongoDB recovers its data before it listens.
func (m *mongodb) Snapshot(ctx context.Context) (none driver.Snapshot, err error) {
	var a startAnswers
	if a.own, err = m.hello(ctx, m.config.Address); err != nil {
		return none, err
	}
	if a.own.WithoutConfig {
		return none, errStarting
	}
	// A refused command closes its connection, so the snapshot must not share a client with the status checks.
	from := &client{config: m.config, address: m.config.Address, login: !a.own.Arbiter}
	defer from.close()
	ask := func(answer any, name string, value any, more ...bson.E) {
		if err != nil {
			return
		}
		if err = from.run(ctx, answer, name, value, more...); hasCode(err, codeUnauthorized) || a.own.Arbiter && isRefusal(err) {
			a.refused, err = append(a.refused, name), nil
		}
	}
	if !a.own.serves() {
		ask(&a.progress, "replSetGetStatus", 1)
		// Every start passes through stateInitialSync. The state is unknown while an empty member copies the users and roles.
		if (a.progress.State == 0 || a.progress.State == stateInitialSync) && a.progress.InitialSync == nil {
			return none, errStarting
		}
	}
	ask(&a.options, "getCmdLineOpts", 1)
	ask(&a.parameters, "getParameter", "*")
	switch {
	case a.own.standalone():
		ask(&a.listed, "listDatabases", 1, bson.E{Key: "nameOnly", Value: true}, bson.E{Key: "authorizedDatabases", Value: false})
	case !a.own.Arbiter:
		ask(&a.serverStatus, "serverStatus", 1)
	}
	return a.snapshot(), err
}

var (
	// notSettings matches the fields of getParameter's response that are not parameters, or that change without a restart.
	notSettings = regexp.MustCompile(`^(ok|\$.*|operationTime|lastCommittedOpTime|featureCompatibilityVersion|authSchemaVersion|failpoint\..*|` +
		`\w+Concurrent(Read|Write)\w*Transactions)$`)
	// enumerations matches the strings that are enumerations or addresses.
	enumerations = regexp.MustCompile(`^(net\.(bindIp|tls\.mode|compression\.compressors)|operationProfiling\.mode|` +
		`security\.(authorization|clusterAuthMode)|storage\.(engine|wiredTiger\..*Compressor)|systemLog\.(destination|logRotate)|tlsMode|clusterAuthMode)$`)
)

func (a *startAnswers) snapshot() driver.Snapshot {
	s := driver.Snapshot{Options: driver.Settings{}, Settings: driver.Settings{}, Facts: map[string]string{}}
	flatten(s.Options, a.options.Parsed)
	flatten(s.Settings, a.parameters)
	switch {
	case len(a.refused) > 0 && a.own.Arbiter:
		s.NotChecked = "the arbiter refuses " + strings.Join(a.refused, " and ")
	case len(a.refused) > 0:
		s.NotChecked = "the driver's user lacks the optional right to run " + strings.Join(a.refused, " and ")
	}

	hasData := a.own.Writable || a.own.Secondary
	syncs, _ := a.serverStatus.Lookup("metrics", "repl", "initialSync", "completed").AsInt64OK()
	empty := a.progress.InitialSync != nil || syncs > 0
	if a.own.standalone() {
		own := slices.DeleteFunc(slices.Clone(a.listed.Databases), func(d database) bool { return slices.Contains([]string{"admin", "config", "local"}, d.Name) })
		hasData, s.Facts[factDatabases] = len(own) > 0, strconv.Itoa(len(own))
		empty = len(a.listed.Databases) > 0 && !hasData
	}
	if hasData && s.Options["storage.engine"].Text != "inMemory" {
		s.Facts[factHasData] = "true"
	}
	if empty {
		s.Facts[factStartedEmpty] = "true"
	}
	return s
}

// flatten adds the fields of a document as settings.
func flatten(into driver.Settings, document bson.D) {
	eachField("", document, func(name string, value any, public bool) {
		into[name] = driver.Private(fmt.Sprint(value))
		if public {
			into[name] = driver.Public(fmt.Sprint(value))
		}
	})
}

// eachField visits the fields of a document under dotted names, such as net.port. MongoDB gives each field the BSON type of its setting,
// so a password is a string even if it looks like a number.
func eachField(prefix string, document bson.D, visit func(name string, value any, public bool)) {
	for _, field := range document {
		name := prefix + field.Key
		if notSettings.MatchString(name) {
			continue
		}
		switch value := field.Value.(type) {
		case bson.D:
			eachField(name+".", value, visit)
		case bool, int32, int64, float64:
			visit(name, value, true)
		case string:
			visit(name, value, enumerations.MatchString(name))
		default:
			visit(name, value, false)
		}
	}
}

// Review implements driver.Snapshotter.
func (*mongodb) Review(before, after driver.Snapshot) []record.Harm {
	was, _ := strconv.Atoi(before.Facts[factDatabases]) // a missing number is 0
	is, _ := strconv.Atoi(after.Facts[factDatabases])
	cause := "The server had data on disk before the stop, but has started empty."
	switch {
	case before.Facts[factHasData] == "":
		return nil
	case is > 0 && 2*is < was:
		cause = fmt.Sprintf("The server has started with %d of its %d databases.", is, was)
	case after.Facts[factStartedEmpty] == "":
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Setting: "storage.dbPath", Cause: cause,
		Advice: "Check storage.dbPath in its configuration, and check that the data volume is mounted."}}
}
