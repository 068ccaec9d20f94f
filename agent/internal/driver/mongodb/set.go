package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// hello is what a server tells everybody, without a login.
type hello struct {
	Msg             string `bson:"msg"`
	SetName         string `bson:"setName"`
	WithoutConfig   bool   `bson:"isreplicaset"`
	ConfigServer    int    `bson:"configsvr"`
	Me              string `bson:"me"`
	Primary         string `bson:"primary"`
	Writable        bool   `bson:"isWritablePrimary"`
	Secondary       bool   `bson:"secondary"`
	Arbiter         bool   `bson:"arbiterOnly"`
	TopologyVersion struct {
		ProcessID bson.ObjectID `bson:"processId"`
	} `bson:"topologyVersion"`
	LastWrite struct {
		OpTime position `bson:"opTime"`
	} `bson:"lastWrite"`
}

func (h *hello) startID() string { return h.TopologyVersion.ProcessID.Hex() }

func (h *hello) standalone() bool { return h.SetName == "" && !h.WithoutConfig }

// leads is true from its election on, also while it takes no writes yet.
func (h *hello) leads() bool { return h.Primary != "" && h.Primary == h.Me }

func (h *hello) serves() bool { return h.Writable || h.Secondary || h.Arbiter }

// position is a place in the oplog.
type position struct {
	Time bson.Timestamp `bson:"ts"`
	Term int64          `bson:"t"`
}

// reaches compares the terms first: a former primary may have later writes that will be rolled back.
func (p position) reaches(other position) bool {
	return cmp.Or(cmp.Compare(p.Term, other.Term), p.Time.Compare(other.Time)) >= 0
}

// member is an entry of the replica set's configuration.
type member struct {
	Host      string  `bson:"host"`
	Arbiter   bool    `bson:"arbiterOnly"`
	Hidden    bool    `bson:"hidden"`
	Priority  float64 `bson:"priority"`
	Votes     int     `bson:"votes"`
	DelaySecs int64   `bson:"secondaryDelaySecs"`
	OldDelay  int64   `bson:"slaveDelay"` // its name before 5.0
}

func (m member) delay() time.Duration { return time.Duration(m.DelaySecs+m.OldDelay) * time.Second }

func (m member) votes() bool { return m.Votes > 0 }

func (m member) hasData() bool { return !m.Arbiter }

// acknowledges reports whether a write with w: majority can count on the member. A delayed one answers too late.
func (m member) acknowledges() bool { return m.votes() && m.hasData() && m.delay() == 0 }

func (m member) electable() bool { return m.Priority > 0 && m.hasData() }

// set is the configuration of a replica set, from the side of one member.
type set struct {
	all, others []member
	self        member
	id          bson.ObjectID // made when the set was initiated
}

func readSet(ctx context.Context, from *client, me string) (*set, error) {
	var answer struct {
		Config struct {
			Members  []member `bson:"members"`
			Settings struct {
				ID bson.ObjectID `bson:"replicaSetId"`
			} `bson:"settings"`
		} `bson:"config"`
	}
	if err := from.run(ctx, &answer, "replSetGetConfig", 1); err != nil {
		return nil, err
	}
	s := &set{all: answer.Config.Members, id: answer.Config.Settings.ID}
	s.self = s.find(me)
	if s.self.Host == "" {
		return nil, fmt.Errorf("%s is not in the configuration of the set", me)
	}
	s.others = slices.DeleteFunc(slices.Clone(s.all), func(m member) bool { return m.Host == me })
	return s, nil
}

// find returns a member, or the zero value.
func (s *set) find(host string) member {
	if at := slices.IndexFunc(s.all, func(m member) bool { return m.Host == host }); at >= 0 {
		return s.all[at]
	}
	return member{}
}

func count(members []member, matches func(member) bool) (n int) {
	for _, m := range members {
		if matches(m) {
			n++
		}
	}
	return n
}

// majority is how many votes a primary needs.
func (s *set) majority() int { return count(s.all, member.votes)/2 + 1 }

// writeMajority is how many members must have a write with w: majority.
func (s *set) writeMajority() int {
	return min(s.majority(), count(s.all, func(m member) bool { return m.votes() && m.hasData() }))
}

// outranks reports whether this member would take the role from another.
func (s *set) outranks(host string) bool { return s.self.Priority > s.find(host).Priority }

// The states of a member that hello does not tell apart.
const (
	stateInitialSync = 5
	stateRollback    = 9
)

// status is the answer to replSetGetStatus.
type status struct {
	State   int `bson:"myState"`
	Members []struct {
		Name       string `bson:"name"`
		State      int    `bson:"state"`
		SyncSource string `bson:"syncSourceHost"`
	} `bson:"members"`
}

func (m *mongodb) hello(ctx context.Context, address string) (*hello, error) {
	h := new(hello)
	return h, m.anonymous.Get(address).run(ctx, h, "hello", 1)
}

// ask returns the hello of another member, if that serves and knows a primary.
func (m *mongodb) ask(ctx context.Context, own *hello, host string) (*hello, error) {
	theirs, err := m.hello(ctx, host)
	switch {
	case err != nil:
	case theirs.SetName != own.SetName || theirs.Me != host:
		err = errors.New("it does not answer as that member of the set")
	case !theirs.serves():
		err = errors.New("it is recovering")
	case theirs.Primary == "":
		err = errors.New("it sees no primary")
	}
	return theirs, err
}

// askPrimary returns the hello of the primary that a member knows, if that takes writes.
func (m *mongodb) askPrimary(ctx context.Context, own *hello) (*hello, error) {
	switch {
	case own.Writable:
		return own, nil
	case own.leads():
		return nil, errors.New("it has been elected, and takes no writes yet")
	case own.Primary == "":
		return nil, errors.New("it sees no primary")
	}
	theirs, err := m.ask(ctx, own, own.Primary)
	if err == nil && !theirs.Writable {
		err = errors.New("it takes no writes")
	}
	if err != nil {
		return nil, fmt.Errorf("its primary %s is not well: %w", own.Primary, err)
	}
	return theirs, nil
}
