package mongo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// memberHello is a member's answer to the command hello.
type memberHello struct {
	Set       string    `bson:"setName"`
	Message   string    `bson:"msg"`
	Primary   bool      `bson:"isWritablePrimary"`
	Secondary bool      `bson:"secondary"`
	Arbiter   bool      `bson:"arbiterOnly"`
	Hosts     []string  `bson:"hosts"`
	Passives  []string  `bson:"passives"`
	Arbiters  []string  `bson:"arbiters"`
	LastWrite lastWrite `bson:"lastWrite"`
}

// lastWrite is the position of a member in the oplog.
type lastWrite struct {
	At struct {
		Term int64          `bson:"t"`
		TS   bson.Timestamp `bson:"ts"`
	} `bson:"opTime"`
}

func (w lastWrite) after(other lastWrite) bool {
	return cmp.Or(cmp.Compare(w.At.Term, other.At.Term), w.At.TS.Compare(other.At.TS)) > 0
}

// Voters asks each voting member whether it serves. The role readWrite cannot read the set's configuration, so hidden members are missing.
func (s *database) Voters(ctx context.Context) ([]record.Voter, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var set memberHello
	anyMember := options.RunCmd().SetReadPreference(readpref.PrimaryPreferred())
	if err := s.db.RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}, anyMember).Decode(&set); err != nil {
		return nil, translate(err)
	}
	if len(set.Passives) > 0 {
		return nil, &store.PassiveMemberError{Address: set.Passives[0]}
	}
	if len(set.Hosts) == 0 {
		return nil, fmt.Errorf("%s is not a member of a replica set", s.options.Hosts[0])
	}
	hosts := slices.Concat(set.Hosts, set.Arbiters)
	voters := make([]record.Voter, len(hosts))
	var asking sync.WaitGroup
	for i, host := range hosts {
		asking.Go(func() {
			member, err := s.probe(ctx, host)
			voters[i] = record.Voter{Address: host, Arbiter: i >= len(set.Hosts),
				Serves: err == nil && member.Set == set.Set && (member.Primary || member.Secondary || member.Arbiter)}
		})
	}
	asking.Wait()
	return voters, nil
}
