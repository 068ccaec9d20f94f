package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// answers holds everything that one status check has read from the servers.
type answers struct {
	Own       *hello
	Version   string           `json:",omitempty"`
	FCV       compatibility    `json:",omitzero"` // empty for an arbiter, and without the right to ask
	View      view             `json:",omitzero"`
	ViewError string           `json:",omitempty"` // why View is incomplete
	Removed   bool             `json:",omitempty"` // true if ViewError says that the member was removed from its replica set
	Listed    bool             `json:",omitempty"` // true for a standalone server that its former replica set still lists
	ViewDown  bool             `json:",omitempty"` // true if ViewError says that an arbiter's primary is down
	Primary   reply            `json:",omitzero"`  // empty unless another member is the primary
	OwnLag    measuredLag      `json:",omitzero"`  // measured only for a secondary without a delay
	Delayed   reply            `json:",omitzero"`  // for a delayed secondary: its response to a second hello, sent after the primary has responded
	Voters    map[string]reply `json:",omitempty"` // the other voters, by host
	ShardSets string           `json:",omitempty"` // set only on a config server
	Activity  activity         `json:",omitzero"`
	Oplog     oplog            `json:",omitzero"`

	Concern    concern          `json:",omitzero"`
	Confirmers map[string]reply `json:",omitempty"` // the other members on which Concern relies, by host
}

// view holds the responses that need a login. An arbiter has no users, so an arbiter's driver reads the view from the primary.
type view struct {
	ClusterRole string    `json:",omitempty"` // set only in a sharded cluster
	Status      status    `json:",omitzero"`
	Config      setConfig `json:",omitzero"`
}

// reply is the result of sending hello to a member.
type reply struct {
	Hello      *hello `json:",omitempty"` // nil if Error is set
	Error      string `json:",omitempty"`
	Refused    bool   `json:",omitempty"` // true if nothing listens at the member's address
	Silent     bool   `json:",omitempty"` // see driver.ErrNoAnswer
	LagProblem string `json:",omitempty"` // empty if the lag is within max_lag, or if the lag does not matter
}

func failedReply(err error) reply {
	silent := !isRefusal(err) && errors.Is(driver.Silence(err), driver.ErrNoAnswer) // a server can answer that a command has timed out
	return reply{Error: err.Error(), Refused: driver.NothingListens(err), Silent: silent}
}

func (r reply) down() bool { return r.Refused || r.Silent }

// askError is the error of a reply that has no response.
type askError struct{ reply reply }

func (e askError) Error() string {
	switch {
	case e.reply.Refused:
		return driver.ErrRefused.Error()
	case e.reply.Silent:
		return errNoAnswer.Error()
	}
	return e.reply.Error
}

// Is lets driver.Await recognize a try that its own deadline has cut short.
func (e askError) Is(target error) bool { return e.reply.Silent && target == context.DeadlineExceeded }

// measuredLag is a secondary's replication lag behind the primary.
type measuredLag struct {
	Lag     *agent.Lag `json:",omitempty"` // nil if unknown
	Problem string     `json:",omitempty"` // empty if the lag is within max_lag
}

// ask sends the requests of one status check. It returns an error only if this member cannot be asked.
func (m *mongodb) ask(ctx context.Context) (a answers, err error) {
	asked := time.Now()
	own, err := m.hello(ctx, m.config.Address)
	a.Own = own
	if err != nil || own.isRouter() {
		return a, err
	}

	peers, cancel := driver.PeerContext(ctx)
	defer cancel()
	switch {
	case own.Arbiter && own.Primary == "":
		err = errors.New("it sees no primary")
	case own.Arbiter:
		if a.View, err = readView(peers, m.loggedIn.Get(own.Primary), own); err != nil {
			failed := failedReply(err)
			a.ViewDown = failed.down()
			if a.ViewDown {
				err = askError{failed}
			}
			err = fmt.Errorf("its primary %s cannot be queried: %w", own.Primary, err)
		}
	case own.serves():
		if a.View, err = readView(ctx, m.own(), own); err != nil {
			return a, m.explainDelay(peers, own, err)
		}
	default:
		a.View, err = readView(peers, m.own(), own)
	}
	a.Version = m.version(peers, own)
	if err != nil {
		a.ViewError, a.Removed = err.Error(), hasCode(err, codeRemoved)
		return a, nil
	}
	// In a sharded cluster, only the routers apply the default write concern.
	if (own.Writable || own.Secondary) && a.View.ClusterRole == "" && count(a.View.Config.Members, member.hasData) > 1 {
		a.Concern = m.askConcern(peers, a.View.Config)
	}
	if own.Writable || own.Secondary {
		a.FCV = m.askCompatibility(peers)
	}
	if (own.Writable || own.Secondary) && a.View.ClusterRole == configServer {
		a.ShardSets = m.shardSets.read(peers, m.own())
	}
	if (own.Writable || own.Secondary) && count(a.View.Config.Members, member.hasData) > 1 {
		a.Oplog = m.oplog.read(peers, m.own(), own.startID())
	}
	var asking sync.WaitGroup // a hung member uses up all the time of askMembers
	asking.Go(func() { a.Activity = m.askActivity(peers, own, newSet(a.View.Config, own.Me)) })
	if own.standalone() {
		a.Listed = m.isStillListed(peers)
	} else {
		m.askMembers(peers, &a, asked)
	}
	asking.Wait()
	return a, nil
}

// explainDelay explains why a delayed member rejects the driver. Users, passwords and roles reach it as late as any other write, so only
// the primary can tell whether the login is right. Any other error is returned unchanged.
func (m *mongodb) explainDelay(ctx context.Context, own *hello, err error) error {
	if own.delay() == 0 || m.config.User == "" || !hasCode(err, codeLoginFailed, codeUnauthorized) {
		return err
	}
	if own.Primary != "" {
		if _, rejected := readView(ctx, m.loggedIn.Get(own.Primary), own); rejected == nil {
			return reason.Errorf("%w, because the member has a delay of %s", driver.ErrLoginDelayed, own.delay()).
				Advise("wait until that delay has passed since the user was created or changed")
		}
	}
	return fmt.Errorf("%w (a new or changed user reaches this member only after its delay of %s)", err, own.delay())
}

// version returns the server's version, or "" if buildInfo fails. Since MongoDB 8.1, buildInfo needs a login.
func (m *mongodb) version(ctx context.Context, own *hello) string {
	from := m.own()
	if own.Arbiter || !own.serves() {
		from = m.anonymous.Get(m.config.Address)
	}
	var build struct {
		Version string `bson:"version"`
	}
	_ = from.run(ctx, &build, "buildInfo", 1)
	return build.Version
}

// readView reads the view from a member. After an error, it returns the parts that it has read so far.
func readView(ctx context.Context, from *client, own *hello) (v view, err error) {
	var started struct {
		Parsed struct {
			Sharding struct {
				ClusterRole string `bson:"clusterRole"`
			} `bson:"sharding"`
		} `bson:"parsed"`
	}
	err = from.run(ctx, &started, "getCmdLineOpts", 1)
	v.ClusterRole = started.Parsed.Sharding.ClusterRole
	if err != nil || own.standalone() {
		return v, err
	}
	if err := from.run(ctx, &v.Status, "replSetGetStatus", 1); err != nil {
		return v, err
	}
	v.Config, err = readConfig(ctx, from, own.Me)
	return v, err
}

var errNotListed = errors.New("is not in the replica set's configuration")

// readConfig reads the replica set's configuration. It returns an error if the given host is not a member.
func readConfig(ctx context.Context, from *client, me string) (setConfig, error) {
	var answer struct {
		Config setConfig `bson:"config"`
	}
	if err := from.run(ctx, &answer, "replSetGetConfig", 1); err != nil {
		return setConfig{}, err
	}
	if newSet(answer.Config, me).self.Host == "" {
		return setConfig{}, fmt.Errorf("%s %w", me, errNotListed)
	}
	return answer.Config, nil
}

func readSet(ctx context.Context, from *client, me string) (*set, error) {
	config, err := readConfig(ctx, from, me)
	if err != nil {
		return nil, err
	}
	return newSet(config, me), nil
}

func (m *mongodb) hello(ctx context.Context, address string) (*hello, error) {
	h := new(hello)
	return h, m.anonymous.Get(address).run(ctx, h, "hello", 1)
}

func (m *mongodb) askMember(ctx context.Context, host string) reply {
	theirs, err := m.hello(ctx, host)
	if err != nil {
		return failedReply(err)
	}
	return reply{Hello: theirs}
}

// askPrimary sends hello to the primary. It returns an empty reply if this member is the primary or knows no primary.
func (m *mongodb) askPrimary(ctx context.Context, own *hello) reply {
	if own.Writable || own.leads() || own.Primary == "" {
		return reply{}
	}
	return m.askMember(ctx, own.Primary)
}

// askMembers queries the primary first, and then measures how far this member and the other voters lag behind it. The argument
// "asked" must be a time from before the hello request to this member.
func (m *mongodb) askMembers(ctx context.Context, a *answers, asked time.Time) {
	own, s := a.Own, newSet(a.View.Config, a.Own.Me)
	trackers := map[string]*driver.LagTracker[position]{}
	for _, listed := range s.all {
		trackers[listed.Host] = cmp.Or(m.trackers[listed.Host], new(driver.LagTracker[position]))
	}
	m.trackers = trackers

	a.Primary = m.askPrimary(ctx, own)
	primary, err := writablePrimary(own, a.Primary)
	switch {
	case err != nil && own.Primary != "":
		return
	case err != nil || own.Writable || !own.Secondary: // there is no lag to measure
	case s.self.delay() > 0:
		a.Delayed = m.askMember(ctx, m.config.Address)
	default:
		a.OwnLag = m.measure(ctx, s.self, primary, asked, func(ctx context.Context) (*hello, error) { return m.hello(ctx, m.config.Address) })
	}
	confirms := map[string]bool{}
	for _, other := range s.confirmers(a.Concern) {
		confirms[other.Host] = true
	}
	votes := func(other member) bool { return s.self.votes() && other.votes() }
	needed := filter(s.others, func(other member) bool { return votes(other) || confirms[other.Host] })
	a.Voters, a.Confirmers = map[string]reply{}, map[string]reply{}
	for i, r := range driver.Each(needed, func(other member) reply { return m.askOther(ctx, own, primary, other, asked) }) {
		if votes(needed[i]) {
			a.Voters[needed[i].Host] = r
		}
		if confirms[needed[i].Host] {
			a.Confirmers[needed[i].Host] = r
		}
	}
}

// askOther sends hello to another member, and measures its lag unless it is delayed. The primary may be nil.
func (m *mongodb) askOther(ctx context.Context, own, primary *hello, other member, asked time.Time) reply {
	r := m.askMember(ctx, other.Host)
	if r.check(own, other.Host) != nil || primary == nil || !r.Hello.Secondary || !other.undelayed() {
		return r
	}
	r.LagProblem = m.measure(ctx, other, primary, asked, func(ctx context.Context) (*hello, error) {
		if r.Hello.LastWrite.OpTime.reaches(primary.LastWrite.OpTime) {
			return r.Hello, nil
		}
		again := m.askMember(ctx, other.Host)
		return again.Hello, again.check(own, other.Host)
	}).Problem
	return r
}

// measure measures the lag of a secondary that has no delay. It calls read() to poll the secondary's position.
func (m *mongodb) measure(ctx context.Context, secondary member, primary *hello, asked time.Time, read func(context.Context) (*hello, error)) measuredLag {
	lag, behind, err := m.trackers[secondary.Host].Measure(ctx, m.config.MaxLag, driver.Measurement[position]{
		History: primary.SetName, Position: primary.LastWrite.OpTime, Asked: asked, Grace: m.config.LagGrace,
		Applied: func(ctx context.Context) (func(position) bool, error) {
			now, err := read(ctx)
			if err != nil {
				return nil, err
			}
			return now.LastWrite.OpTime.reaches, nil
		}})
	if err != nil {
		return measuredLag{Problem: err.Error()}
	}
	return measuredLag{lag, behind}
}
