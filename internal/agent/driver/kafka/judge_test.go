package kafka

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

// In the recordings, nodes 1, 2 and 3 are brokers, and nodes 1, 2 and 4 are voters. The topic "numbers" has three replicas,
// and its min.insync.replicas is 2. TestRecordAnswers makes the recordings.

const testMaxLag = 5 * time.Second

// fetched sets how long ago a node last fetched the metadata, and how long ago it was last caught up.
func (a *answers) fetched(id int32, fetch, caughtUp time.Duration) {
	now := newQuorumHealth(a.Quorum, testMaxLag).nodes[a.Quorum.Leader].LastFetch
	for _, list := range [][]fetcher{a.Quorum.Voters, a.Quorum.Observers} {
		if at := slices.IndexFunc(list, func(f fetcher) bool { return f.ID == id }); at >= 0 {
			list[at] = fetcher{id, now - fetch.Milliseconds(), now - caughtUp.Milliseconds()}
		}
	}
}

func (a *answers) removeVoter(id int32) {
	a.Quorum.Voters = slices.DeleteFunc(a.Quorum.Voters, func(f fetcher) bool { return f.ID == id })
}

func (a *answers) addTopics(replicas []int32, names ...string) {
	for _, name := range names {
		a.Partitions = append(a.Partitions, partition{Topic: name, Leader: replicas[0], Replicas: replicas, InSync: replicas, MinInSync: 2})
	}
}

func TestANodeMayStopIfItsPartitionsAndTheQuorumCanSpareIt(t *testing.T) {
	type want = recorded.Want
	const unhealthy = wire.StatusUnhealthy
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		want            want
	}{
		{"healthy broker and voter", "combined", nil, want{}},
		{"healthy broker", "broker", nil, want{Role: "SECONDARY"}},
		{"healthy controller", "controller", nil, want{}},
		{"a broker that is out of sync may stop", "out-of-sync", nil, want{Status: unhealthy, Reason: "not an in-sync replica of numbers-"}},
		{"another broker is out of sync", "other-out-of-sync", nil, want{UnsafeToStop: "too few replicas in sync; waiting for node 3"}},
		{"topic with one replica", "single-replica", nil, want{Offline: "the topic lonely would be offline"}},
		{"the target of a reassignment is no replica yet", "reassignment", nil,
			want{UnsafeToStop: "numbers-0…waiting for node 3", Offline: "lonely"}},
		{"a broker and a voter are down", "broker-and-voter-down", nil, want{UnsafeToStop: "waiting for node 3…2 of 3 voters, and node 4"}},
		{"no quorum", "no-quorum", nil, want{Status: unhealthy, Reason: "controller cannot be queried", UnsafeToStop: "no active controller"}},
		{"active controller", "controller", func(a *answers) { a.Quorum.Leader = 4 }, want{Role: "PRIMARY"}},
		{"controller without a vote", "controller", func(a *answers) { a.Quorum.Leader = 1; a.removeVoter(4) },
			want{Role: "LEARNER", Status: unhealthy, Reason: "has not caught up"}},
		{"two voters", "combined", func(a *answers) { a.Quorum.Leader = 1; a.removeVoter(4) }, want{Downtime: "lose their quorum"}},
		{"a dead broker is still listed as in sync", "combined", func(a *answers) { a.fetched(3, 4*time.Second, 4*time.Second) },
			want{UnsafeToStop: "numbers-0 and 2 more partitions…waiting for node 3"}},
		{"metadata lag at the limit", "broker", func(a *answers) { a.fetched(3, 0, testMaxLag) }, want{}},
		{"metadata lag over the limit", "broker", func(a *answers) { a.fetched(3, 0, 6*time.Second) }, want{Status: unhealthy, Reason: "6s behind"}},
		{"stale entries for replaced disks", "broker", func(a *answers) {
			a.Quorum.Observers = slices.Concat([]fetcher{{3, 1, 1}}, a.Quorum.Observers, []fetcher{{3, 2, 2}})
		}, want{}},
		{"fenced broker", "broker", func(a *answers) { a.Cluster.Brokers = nil }, want{Status: unhealthy, Reason: "fenced"}},
		{"partition without a leader", "broker", func(a *answers) { a.Partitions[0].Leader = -1 }, want{Status: unhealthy, Reason: "numbers-0"}},
		{"one other replica is enough", "broker", func(a *answers) { a.Partitions[0].InSync, a.Partitions[0].MinInSync = []int32{1, 3}, 1 }, want{}},
		{"last replica in sync", "broker", func(a *answers) { a.Partitions[0].InSync, a.Partitions[0].MinInSync = []int32{3}, 1 },
			want{UnsafeToStop: "waiting for node 1, node 2"}},
		{"writes need all replicas", "broker", func(a *answers) { a.Partitions[0].MinInSync = 3 }, want{Downtime: "the topic numbers would be"}},
		{"a topic with one replica is named apart", "broker", func(a *answers) {
			a.addTopics([]int32{1, 3}, "pairs", "pairs", "twins")
			a.addTopics([]int32{3}, "unique")
		}, want{Offline: "the topic unique would", Downtime: "the topics pairs, twins would"}},
		{"a long list hides no internal topic", "broker", func(a *answers) {
			a.addTopics([]int32{3}, strings.Repeat("A", 249), strings.Repeat("B", 249), "__consumer_offsets")
		}, want{Offline: "the topics __consumer_offsets, A…A and 1 more would"}},
		{"offline directory", "out-of-sync", func(a *answers) { a.Offline = []offlineDirectory{{Path: "/a"}} },
			want{Status: unhealthy, Reason: "/a is offline until the broker restarts", RestartCures: true}},
		{"one of two disks is still broken", "out-of-sync", func(a *answers) { a.Offline = []offlineDirectory{{"/a", "the disk is full"}, {Path: "/b"}} },
			want{Status: unhealthy, Reason: "/a is offline, and the disk is full…; repair"}},
		{"the target of a reassignment is healthy", "broker", func(a *answers) {
			p := &a.Partitions[0]
			p.Moving, p.Adding, p.InSync = true, []int32{3}, []int32{1, 2}
		}, want{}},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, row.recording)
			if row.change != nil {
				row.change(&a)
			}
			row.want.Check(t, judge(a, testMaxLag))
		})
	}
}

func TestTwoActiveControllersWithACommonOriginAreASplit(t *testing.T) {
	example := exampleClusterIDs[0]
	for _, row := range []struct {
		name, ours, theirs, host string
		change                   func(*answers)
		split                    bool
	}{
		{"same cluster ID", "a", "a", "localhost", nil, true},
		{"a listed voter has a new cluster ID", "a", "b", "10.0.0.4", nil, true},
		{"unrelated, on loopback", "a", "b", "127.0.0.1", nil, false},
		{"unrelated, from one image", example, example, "kafka", nil, false},
		{"unrelated, without cluster IDs", "", "", "localhost.localdomain", nil, false},
		{"a follower", "a", "a", "", func(a *answers) { a.Quorum.Leader = 2 }, false},
		{"a leader without a majority", "a", "a", "", func(a *answers) { a.fetched(2, time.Minute, time.Minute) }, false},
	} {
		ours, stray := recorded.Load[answers](t, "combined"), recorded.Load[answers](t, "controller")
		listed := map[int32]endpoint{4: {row.host, 9093}}
		ours.Quorum.Leader, ours.Cluster.ClusterID, ours.Node.Voters = 1, row.ours, listed
		ours.fetched(4, time.Hour, time.Hour)
		stray.Quorum, stray.Cluster.ClusterID = &quorum{Leader: 4, Voters: []fetcher{{4, 1, 1}}, Endpoints: listed}, row.theirs
		recorded.Want{Downtime: "lose their quorum"}.Check(t, judge(stray, testMaxLag))
		if row.change != nil {
			row.change(&ours)
		}
		sides := map[string]*record.Side{}
		for name, a := range map[string]answers{"ours": ours, "stray": stray} {
			if side := judge(a, testMaxLag).Side; side != nil {
				side.ID, sides[name] = name, side
			}
		}
		if got := record.FindSplits(sides); len(got) > 0 != row.split || row.split && !slices.Equal(got[0].Strays, []string{"stray"}) {
			t.Errorf("%s: want split=%t, with one stray node; got %+v", row.name, row.split, got)
		}
	}
}

func TestPartitionsWithTheSameReplicasFormOneShard(t *testing.T) {
	a := recorded.Load[answers](t, "single-replica")
	check := func(want map[string]int) {
		t.Helper()
		got := map[string]int{}
		for _, shard := range judge(a, testMaxLag).Shards {
			got[shard.ID] = shard.MinHealthyCopies
		}
		if !maps.Equal(got, want) {
			t.Errorf("want the shards to need %v copies; got %v", want, got)
		}
	}
	a.Partitions[2].MinInSync = 1 // the strictest partition decides
	check(map[string]int{"brokers-1": 1, "brokers-1-2-3": 2, metadataTopic: 2})
	for i := range int32(maxShards) {
		a.Partitions = append(a.Partitions, partition{Replicas: []int32{1, 10 + i}})
	}
	check(map[string]int{"brokers": 2, metadataTopic: 2})
}

func TestABrokerGetsItsPartitionsBackOnceItIsInSync(t *testing.T) {
	ledByAnother := func(a *answers) {
		for i := range a.Partitions {
			a.Partitions[i].Leader = 1
		}
	}
	for _, row := range []struct {
		name, recording   string
		change            func(*answers)
		requested, wanted int
		err               string
	}{
		{"it already leads", "broker", nil, 0, 0, ""},
		{"another broker leads", "broker", ledByAnother, 1, 1, ""},
		{"it is out of sync", "out-of-sync", ledByAnother, 0, 0, "until it is in sync"},
		{"reassignments are ignored", "out-of-sync", func(a *answers) {
			for i := range a.Partitions {
				a.Partitions[i].Moving, a.Partitions[i].Leader = true, 1
			}
		}, 0, 0, ""},
		{"too many for one request", "broker", func(a *answers) { ledByAnother(a); a.Partitions = slices.Repeat(a.Partitions, 1001) }, 1000, 1001, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, row.recording)
			if row.change != nil {
				row.change(&a)
			}
			topics, wanted, err := planElections(a.Partitions, 3)
			recorded.Error(t, err, row.err)
			requested := 0
			for _, topic := range topics {
				requested += len(topic.Partitions)
			}
			if requested != row.requested || wanted != row.wanted {
				t.Errorf("want %d of %d elections requested; got %d of %d", row.requested, row.wanted, requested, wanted)
			}
		})
	}
}

func TestTheAPIsRevealTheKindOfServer(t *testing.T) {
	for _, row := range []struct {
		apis   []kmsg.Key
		broker bool
		err    string
	}{
		{[]kmsg.Key{kmsg.DescribeQuorum, kmsg.Metadata}, true, ""},
		{[]kmsg.Key{kmsg.DescribeQuorum, kmsg.DescribeCluster}, false, ""},
		{[]kmsg.Key{kmsg.DescribeQuorum}, false, "older than 3.7"},
		{[]kmsg.Key{kmsg.DescribeQuorum, kmsg.Metadata, kmsg.LeaderAndISR}, false, "ZooKeeper"},
		{[]kmsg.Key{kmsg.Metadata}, false, "without KRaft"},
	} {
		got, err := isBroker(row.apis)
		recorded.Error(t, err, row.err)
		if got != row.broker {
			t.Errorf("want isBroker(%v) to be %t; got %t", row.apis, row.broker, got)
		}
	}
}

func TestOnlyAHostThatIsTheSameEverywhereLinksTwoSides(t *testing.T) {
	for host, want := range map[string]bool{"10.0.0.1": true, "kafka-1.example.org": true, "kafka": false, "::1": false, "169.254.0.1": false, "fe80::1": false} {
		if got := namesOneMachine(host); got != want {
			t.Errorf("%s: want %t; got %t", host, want, got)
		}
	}
}
