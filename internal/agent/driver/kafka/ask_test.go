package kafka

import (
	"context"
	"fmt"
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

// fakeBroker has the ID 1, and is out of sync in the partition a-0.
type fakeBroker struct {
	roles, minISR                                           string
	topicError, partitionError, directoryError, configError int16
	delay                                                   time.Duration
	described                                               map[string]bool
}

func (b *fakeBroker) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	time.Sleep(b.delay)
	switch request.(type) {
	case *kmsg.DescribeClusterRequest:
		return &kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{NodeID: 1}}}, nil
	case *kmsg.DescribeLogDirsRequest:
		return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{{Dir: "/d", ErrorCode: b.directoryError}}}, nil
	case *kmsg.MetadataRequest:
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{Topic: new("a"), ErrorCode: b.topicError,
			Partitions: []kmsg.MetadataResponseTopicPartition{{ErrorCode: b.partitionError, Replicas: []int32{1}}}}}}, nil
	}
	answer := new(kmsg.DescribeConfigsResponse)
	for _, asked := range request.(*kmsg.DescribeConfigsRequest).Resources {
		resource := kmsg.DescribeConfigsResponseResource{ResourceName: asked.ResourceName,
			Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "process.roles", Value: &b.roles}, {Name: minInSyncKey, Value: &b.minISR}}}
		if asked.ResourceType == kmsg.ConfigResourceTypeTopic {
			resource.ErrorCode, b.described[asked.ResourceName] = b.configError, true
		}
		answer.Resources = append(answer.Resources, resource)
	}
	return answer, nil
}

func TestAnUnknownValueIsNamed(t *testing.T) {
	ask := func(b *fakeBroker) (err error) {
		var a answers
		if err := readID(t.Context(), b, &node{Broker: true}); err != nil {
			return err
		}
		if a.Partitions, _, err = readPartitions(t.Context(), b, 1); err != nil {
			return err
		}
		if _, err := readOffline(t.Context(), b, 1, a.Partitions); err != nil {
			return err
		}
		return new(minISRCache).fill(t.Context(), b, &a)
	}
	for _, row := range []struct {
		change func(*fakeBroker)
		err    string
	}{
		{func(b *fakeBroker) { b.partitionError = kerr.LeaderNotAvailable.Code }, ""},
		{func(b *fakeBroker) { b.directoryError = kerr.KafkaStorageError.Code }, ""},
		{func(b *fakeBroker) { b.configError = kerr.UnknownTopicOrPartition.Code }, ""},
		{func(b *fakeBroker) { b.roles = "broker,witness" }, `process.roles is "broker,witness"`},
		{func(b *fakeBroker) { b.minISR = "-1" }, `min.insync.replicas of a is "-1"`},
		{func(b *fakeBroker) { b.minISR = "all" }, `min.insync.replicas of a is "all"`},
		{func(b *fakeBroker) { b.topicError = -1 }, `topic a is "UNKNOWN_SERVER_ERROR"`},
		{func(b *fakeBroker) { b.partitionError = 999 }, `partition a-0 is "code 999"`},
		{func(b *fakeBroker) { b.directoryError = 999 }, `directory /d is "code 999"`},
		{func(b *fakeBroker) { b.configError = 999 }, "DescribeConfigs of a: code 999"},
	} {
		b := &fakeBroker{roles: "controller, broker", minISR: "2", described: map[string]bool{}}
		row.change(b)
		recorded.Error(t, ask(b), row.err)
	}
}

func TestTheSettingsOfManyTopicsAreReadInTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const all = 2 * topicsPerRequest
		var a answers
		for i := range all {
			a.addTopics([]int32{1}, fmt.Sprint("t", i))
		}
		b, cache := &fakeBroker{minISR: "1", delay: 3 * time.Second}, new(minISRCache)
		check := func(when string, topics int, err string) map[string]bool {
			t.Helper()
			b.described = map[string]bool{}
			recorded.Error(t, cache.fill(t.Context(), b, &a), err)
			if len(b.described) != topics {
				t.Errorf("%s: want %d topics described; got %d", when, topics, len(b.described))
			}
			return b.described
		}
		check("slow broker", topicsPerRequest, "still reading")
		check("slow broker, second check", topicsPerRequest, "")
		b.delay = time.Millisecond
		if maps.Equal(check("steady", topicsPerRequest, ""), check("steady", topicsPerRequest, "")) {
			t.Error("want other topics in the next check; got the same")
		}
		a.Partitions[all-1].topicID[0]++
		if !check("recreated topic", topicsPerRequest, "")[a.Partitions[all-1].Topic] {
			t.Error("want a recreated topic described at once; got its cached value")
		}
		b.minISR = "3"
		check("new default", all, "")
		if got := a.Partitions[0].MinInSync; got != 3 {
			t.Errorf("want the new minimum 3; got %d", got)
		}
		time.Sleep(maxMinISRAge)
		check("after a pause", all, "")
	})
}

func TestADirectoryThatIsStillBrokenHasAFault(t *testing.T) {
	path := t.TempDir() + "/log"
	check := func(err error, want string) {
		t.Helper()
		if got := findFault(os.Getpid(), path); got != want || err != nil {
			t.Errorf("want the fault %q; got %q, %v", want, got, err)
		}
	}
	check(nil, "the directory is missing or unreadable")
	check(os.Mkdir(path, 0o500), "the directory's permissions keep Kafka out")
	check(os.Chmod(path, 0o700), "its meta.properties is missing or unreadable")
	check(os.WriteFile(path+"/meta.properties", nil, 0o600), "")
}

func FuzzParseVoters(f *testing.F) {
	f.Add("1@a:9093, 2@[::1]:9093,3@0.0.0.0:0,4@b,@")
	f.Fuzz(func(t *testing.T, list string) {
		for id, voter := range parseVoters(list) {
			if again := parseVoters(fmt.Sprintf("%d@%s", id, voter))[id]; again != voter || isWildcard(voter.Host) {
				t.Errorf("want the usable address %s back; got %s", voter, again)
			}
		}
	})
}
