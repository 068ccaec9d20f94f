package mongodb

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// concern is the set's default write concern. The zero value needs no more than a majority, which the driver always protects.
type concern struct {
	W       string         `json:",omitempty"` // the value, for messages
	Members int            `json:",omitempty"` // how many members must confirm a write
	Tags    map[string]int `json:",omitempty"` // for each tag, how many different values the confirming members must have
	Unknown bool           `json:",omitempty"` // true if the driver does not understand W
	Refused bool           `json:",omitempty"` // true if the driver's user may not read the default
	Error   string         `json:",omitempty"`
}

// askConcern reads the default write concern. The server logs each refusal, so the next try is a minute later.
func (m *mongodb) askConcern(ctx context.Context, config setConfig) concern {
	if time.Since(m.concernRefused) < time.Minute {
		return concern{Refused: true}
	}
	var answer struct {
		Default struct {
			W bson.RawValue `bson:"w"`
		} `bson:"defaultWriteConcern"`
	}
	switch err := m.own().runOnce(ctx, &answer, "getDefaultRWConcern", 1, bson.E{Key: "inMemory", Value: true}); {
	case hasCode(err, codeUnauthorized):
		m.concernRefused = time.Now()
		return concern{Refused: true}
	case err != nil && !hasCode(err, codeNoSuchCommand):
		return concern{Error: err.Error()}
	}
	return newConcern(answer.Default.W, config.Settings.Modes)
}

// newConcern interprets w, which is a number, "majority", the name of a tag mode, or a document of tags.
func newConcern(w bson.RawValue, modes map[string]map[string]int) concern {
	number, isNumber := w.AsInt64OK()
	name, isName := w.StringValueOK()
	var tags map[string]int
	switch {
	case w.IsZero(), name == "majority", isNumber && number <= 1:
		return concern{}
	case isNumber:
		return concern{W: fmt.Sprint(number), Members: int(number)}
	case isName:
		return concern{W: name, Tags: modes[name], Unknown: modes[name] == nil}
	case w.Unmarshal(&tags) == nil && len(tags) > 0:
		return concern{W: strings.TrimPrefix(fmt.Sprint(tags), "map"), Tags: tags}
	}
	return concern{W: w.String(), Unknown: true}
}

// metBy reports whether a write succeeds if these members confirm it.
func (c concern) metBy(members []member) bool {
	for tag, needed := range c.Tags {
		values := map[string]bool{}
		for _, m := range members {
			if value, has := m.Tags[tag]; has {
				values[value] = true
			}
		}
		if len(values) < needed {
			return false
		}
	}
	return len(members) >= c.Members
}

// confirmers returns the members on which the concern relies. A member needs no vote for that. Delayed members count only if writes
// have to wait for them anyway.
func (s *set) confirmers(c concern) []member {
	if c.W == "" {
		return nil
	}
	if undelayed := filter(s.all, member.undelayed); c.metBy(undelayed) {
		return undelayed
	}
	return filter(s.all, member.hasData)
}

// concernSubject tells the reasons of the default write concern from those of majority writes.
const concernSubject = "default write concern"

// judgeConcern judges whether writes with the default write concern succeed without this member.
func (s *set) judgeConcern(a answers, f *driver.Facts) {
	c := a.Concern
	all := s.confirmers(c)
	others := filter(all, func(m member) bool { return m.Host != s.self.Host })
	// Keep a batch from stopping too many members at once. Only the members that acknowledge majority writes count as copies.
	copies := count(all, member.acknowledges)
	f.Shards[0].MinHealthyCopies = max(f.Shards[0].MinHealthyCopies, min(c.Members-(len(all)-copies), copies-1))
	switch {
	case c.Refused:
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonMissingRight, "the agent cannot see whether the default write concern needs this member").On("getDefaultRWConcern").
			Advise("grant the action getDefaultRWConcern to its user's role"))
	case c.Error != "":
		f.Mark(driver.Unsafe, reason.New(record.ReasonQueryFailed, "the default write concern cannot be read: %s", c.Error).On("getDefaultRWConcern"))
	case c.Unknown:
		f.NotKnown("w of the default write concern", c.W)
	case len(others) == len(all):
	case !c.metBy(others):
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "writes with the default write concern (w: %s) wait until it is back", c.W).On(concernSubject))
	case f.Status == wire.StatusHealthy:
		faulty := func(m member) bool { return a.Confirmers[m.Host].problem(a.Own, m.Host) != nil }
		if healthy := slices.DeleteFunc(slices.Clone(others), faulty); !c.metBy(healthy) {
			f.Mark(driver.Unsafe, reason.New(record.ReasonNeededForWrites, "writes with the default write concern (w: %s) cannot count on %w",
				c.W, listProblems(a.Own, filter(others, faulty), a.Confirmers, member.hasData)).On(concernSubject).Lacking(max(0, c.Members-len(healthy))))
		}
	}
}
