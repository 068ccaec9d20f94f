package mongodb

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// hello is the response to the hello command, which needs no login. The json tags in this file keep the test recordings small.
type hello struct {
	Msg             string `bson:"msg" json:",omitzero"`
	SetName         string `bson:"setName" json:",omitzero"`
	WithoutConfig   bool   `bson:"isreplicaset" json:",omitzero"`
	Me              string `bson:"me" json:",omitzero"`
	Primary         string `bson:"primary" json:",omitzero"`
	Writable        bool   `bson:"isWritablePrimary" json:",omitzero"`
	Secondary       bool   `bson:"secondary" json:",omitzero"`
	Arbiter         bool   `bson:"arbiterOnly" json:",omitzero"`
	DelaySecs       int64  `bson:"secondaryDelaySecs" json:",omitzero"`
	OldDelay        int64  `bson:"slaveDelay" json:",omitzero"` // see member
	TopologyVersion struct {
		ProcessID bson.ObjectID `bson:"processId" json:",omitzero"`
	} `bson:"topologyVersion" json:",omitzero"`
	LastWrite struct {
		OpTime   position `bson:"opTime" json:",omitzero"`
		Majority position `bson:"majorityOpTime" json:",omitzero"` // the last write that a majority has confirmed
	} `bson:"lastWrite" json:",omitzero"`
}

func (h *hello) startID() string { return h.TopologyVersion.ProcessID.Hex() }

func (h *hello) delay() time.Duration { return time.Duration(h.DelaySecs+h.OldDelay) * time.Second }

func (h *hello) isRouter() bool { return h.Msg == "isdbgrid" }

func (h *hello) standalone() bool { return h.SetName == "" && !h.WithoutConfig }

// leads reports whether the member has been elected primary, even if it does not accept writes yet.
func (h *hello) leads() bool { return h.Primary != "" && h.Primary == h.Me }

func (h *hello) serves() bool { return h.Writable || h.Secondary || h.Arbiter }

// position is an optime: a position in the oplog.
type position struct {
	Time bson.Timestamp `bson:"ts" json:",omitzero"`
	Term int64          `bson:"t" json:",omitzero"`
}

// reaches reports whether p is at or after the other position. It compares the terms first, because a former primary may have newer
// writes that will be rolled back.
func (p position) reaches(other position) bool {
	return cmp.Or(cmp.Compare(p.Term, other.Term), p.Time.Compare(other.Time)) >= 0
}

// since returns the time between an earlier position and p, in whole seconds.
func (p position) since(earlier position) time.Duration {
	return time.Duration(int64(p.Time.T)-int64(earlier.Time.T)) * time.Second
}

// member is an entry of the replica set's configuration.
type member struct {
	Host      string  `bson:"host" json:",omitzero"`
	Arbiter   bool    `bson:"arbiterOnly" json:",omitzero"`
	Hidden    bool    `bson:"hidden" json:",omitzero"`
	Priority  float64 `bson:"priority" json:",omitzero"`
	Votes     int     `bson:"votes" json:",omitzero"`
	DelaySecs int64   `bson:"secondaryDelaySecs" json:",omitzero"`
	OldDelay  int64   `bson:"slaveDelay" json:",omitzero"` // the name of secondaryDelaySecs before MongoDB 5.0

	Tags map[string]string `bson:"tags" json:",omitempty"`
}

func (m member) delay() time.Duration { return time.Duration(m.DelaySecs+m.OldDelay) * time.Second }

func (m member) votes() bool { return m.Votes > 0 }

func (m member) hasData() bool { return !m.Arbiter }

// undelayed reports whether the member stores writes without a delay.
func (m member) undelayed() bool { return m.hasData() && m.delay() == 0 }

// acknowledges reports whether a write with {w: "majority"} can count on the member. A delayed member acknowledges too late.
func (m member) acknowledges() bool { return m.votes() && m.undelayed() }

func (m member) electable() bool { return m.Priority > 0 && m.hasData() }

// setConfig is the configuration of a replica set, as replSetGetConfig returns it.
type setConfig struct {
	Members  []member `bson:"members" json:",omitzero"`
	Settings struct {
		ID    bson.ObjectID             `bson:"replicaSetId" json:",omitzero"`
		Modes map[string]map[string]int `bson:"getLastErrorModes" json:",omitempty"` // see concern.Tags
	} `bson:"settings" json:",omitzero"`
}

// set is the configuration of a replica set from the point of view of one member.
type set struct {
	all, others []member
	self        member
	id          bson.ObjectID // generated when the set was initiated
}

func newSet(config setConfig, me string) *set {
	s := &set{all: config.Members, id: config.Settings.ID}
	s.self = s.find(me)
	s.others = slices.DeleteFunc(slices.Clone(s.all), func(m member) bool { return m.Host == me })
	return s
}

// find returns the member with this host, or the zero value if there is no such member.
func (s *set) find(host string) member {
	if at := slices.IndexFunc(s.all, func(m member) bool { return m.Host == host }); at >= 0 {
		return s.all[at]
	}
	return member{}
}

func filter(members []member, matches func(member) bool) []member {
	return slices.DeleteFunc(slices.Clone(members), func(m member) bool { return !matches(m) })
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

// writeMajority is how many members must acknowledge a write with {w: "majority"}.
func (s *set) writeMajority() int {
	return min(s.majority(), count(s.all, func(m member) bool { return m.votes() && m.hasData() }))
}

// outranks reports whether this member has a higher priority than the given host, and would therefore replace that host as the
// primary.
func (s *set) outranks(host string) bool { return s.self.Priority > s.find(host).Priority }

// Member states that replSetGetStatus reports.
const (
	stateSecondary   = 2
	stateInitialSync = 5
	stateArbiter     = 7
	stateRollback    = 9
)

// knownState reports whether MongoDB 5.0 to 8.3 have this member state. They use 0 (STARTUP) to 10 (REMOVED), except for 4.
func knownState(state int) bool { return state >= 0 && state <= 10 && state != 4 }

// checkValues reports the values that would make the driver miscount votes, or take every member for caught up. The argument may
// be the hello response of any member.
func (s *set) checkValues(h *hello, f *driver.Facts) {
	for _, m := range s.all {
		f.Knows("the number of votes of "+m.Host, strconv.Itoa(m.Votes), "0", "1")
	}
	if h.Writable && !h.standalone() && h.LastWrite.OpTime.Time.IsZero() {
		f.NotKnown("the primary's lastWrite.opTime", "")
	}
}

// status is the response to replSetGetStatus.
type status struct {
	State int `bson:"myState" json:",omitzero"`
	// TooStale is true if no other member's oplog reaches back to this member's last write.
	TooStale bool `bson:"tooStale" json:",omitzero"`
	Members  []struct {
		Name       string `bson:"name" json:",omitzero"`
		State      int    `bson:"state" json:",omitzero"`
		SyncSource string `bson:"syncSourceHost" json:",omitzero"`
		// Authenticated is false if that member refuses this member's login. Otherwise it is nil.
		Authenticated *bool `bson:"authenticated" json:",omitzero"`
	} `bson:"members" json:",omitzero"`
}
