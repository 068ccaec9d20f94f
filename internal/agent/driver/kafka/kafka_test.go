//go:build outside

package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestKafkaIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, cluster := range []struct {
		name, version string
		roles, only   []string
	}{
		{"combined nodes", newest, []string{combined, combined, combined}, nil},
		{"separate controllers", oldest, []string{broker, broker, controller, controller, controller}, drivertest.Basics()},
	} {
		t.Run(cluster.name, func(t *testing.T) {
			t.Parallel()
			drivertest.Run(t, drivertest.Topology{Name: "Kafka, " + cluster.name, Elections: 1, FailsOver: true, Only: cluster.only, Measured: true,
				MoreFindings: drivertest.KillTwoVoters(len(cluster.roles)-2, record.FindingNoFailover),
				Start: func(l *drivertest.Lab) drivertest.Cluster {
					return (&lab{Lab: l, version: cluster.version, tls: testenv.FullMatrix()}).start(cluster.roles...)
				}})
		})
	}
}

func (l *lab) open(address, user string) driver.Driver {
	c := driver.Config{Login: driver.Login{Address: address}, MaxLag: 5 * time.Second}
	if user != "" {
		c.TLS, c.User, c.Password, c.Options = l.ClientTLS(), user, drivertest.Password, map[string]string{"sasl": "PLAIN"}
	}
	d, err := Kind.Open(c)
	l.Must(err)
	l.Cleanup(d.Close)
	return d
}

// await repeats the status check until the predicate accepts the facts.
func (l *lab) await(d driver.Driver, what string, holds func(driver.Facts) bool) (f driver.Facts) {
	l.Helper()
	l.until(what, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if f, err = d.Status(ctx); err == nil && !holds(f) {
			err = fmt.Errorf("the facts are %+v", f)
		}
		return err
	})
	return f
}

func free(f driver.Facts) bool {
	return f.Status == wire.StatusHealthy && f.UnsafeToStop() == "" && f.OtherWork() == nil
}

func movesLonely(f driver.Facts) bool {
	return len(f.OtherWork()) == 1 && f.OtherWork()[0].Cause == "a reassignment is moving lonely-0"
}

func isUnsafe(texts ...string) func(driver.Facts) bool {
	return func(f driver.Facts) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(f.UnsafeToStop(), text) })
	}
}

// probe runs the example probe script for a node, against the first broker. It installs Kafka's tools under Confluent's names.
func (l *lab) probe(id int) string {
	for name, class := range map[string]string{"kafka-topics": "TopicCommand", "kafka-metadata-quorum": "MetadataQuorumCommand"} {
		command := strings.Join(l.java("org.apache.kafka.tools."+class), "' '")
		l.Must(os.Chmod(l.WriteFile("bin/"+name, "#!/bin/sh\nexec '"+command+"' \"$@\"\n"), 0o755))
	}
	probe := exec.Command("../../../../examples/probes/kafka-probe", "--command-config", l.WriteFile("client.properties",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
			`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-password";`))
	probe.Env = append(os.Environ(), "PATH="+l.Dir+"/bin:"+os.Getenv("PATH"), fmt.Sprint("KAFKA_NODE_ID=", id), "KAFKA_BOOTSTRAP="+l.brokers[0])
	printed, _ := probe.CombinedOutput()
	return string(printed)
}

// The cases share one cluster, because a cluster is slow to start.
func TestABrokerIsJudgedByItsPartitionsAndTheQuorum(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), newest, combined, combined, combined)
	first, third := l.open(l.brokers[0], "replicante"), l.open(l.brokers[2], "replicante")
	f := l.await(first, "it may stop", func(f driver.Facts) bool { return free(f) && len(f.Shards) == 2 })
	if f.Cause(driver.Downtime) != "" || f.StoreVersion != newest || f.StoreID != "1" || f.Shards[0].ID != "brokers-1-2-3" || f.Shards[0].MinHealthyCopies != 2 {
		t.Errorf("want node 1 with its version, one shard for all partitions, and no downtime; got %+v", f)
	}

	t.Log("a user who sees no topics, and the wrong listener")
	if _, err := l.open(l.brokers[0], "blind").Status(t.Context()); err == nil || !strings.Contains(err.Error(), "lacks the Describe permission") {
		t.Errorf("want an error about the rights; got %v", err)
	}
	l.await(l.open(l.controllers[0], "replicante"), "it is refused", func(f driver.Facts) bool {
		return strings.Contains(f.Cause(driver.Unsupported), "broker's listener")
	})

	t.Log("a node without an agent is down, and returns")
	before := l.await(third, "it may stop", free)
	l.Must(l.Servers[2].Stop())
	l.await(first, "it objects", isUnsafe("waiting for node 3", "2 of 3 voters"))
	for id, want := range map[int]string{1: `"status": "HEALTHY"`, 3: "its controller is down"} {
		l.until("the script probe agrees", func(context.Context) error {
			if printed := l.probe(id); !strings.Contains(printed, want) || !strings.Contains(printed, `"numbers-0"`) {
				return errors.New(printed)
			}
			return nil
		})
	}
	l.Must(l.Servers[2].Start())
	if after := l.await(third, "it is back", free); after.StartID == before.StartID {
		t.Errorf("want a new start id; got %s again", after.StartID)
	}
	leads := func(ctx context.Context) (count int) {
		topics, _ := l.admin.ListTopics(ctx, "numbers")
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader == 3 && p.Replicas[0] == 3 {
				count++
			}
		})
		return count
	}
	if count := leads(t.Context()); count != 0 {
		t.Errorf("want it to lead nothing before Finish; got %d partitions", count)
	}
	l.until("the start is finished", func(ctx context.Context) error { return third.Finish(ctx, statustest.Notes{}) })
	l.until("it leads its partitions", func(ctx context.Context) error {
		if count := leads(ctx); count != 2 {
			return fmt.Errorf("it leads %d", count)
		}
		return nil
	})

	t.Log("a topic with one replica, and its reassignment to a broker that cannot fetch")
	l.addTopic("lonely", 1, 1, 1)
	l.moveLonely(1)
	l.await(first, "it announces downtime", func(f driver.Facts) bool { return free(f) && strings.Contains(f.Cause(driver.Offline), "lonely") })
	lift := l.Lag(l.Servers[2])
	l.moveLonely(1, 3)
	l.await(first, "the source objects", movesLonely)
	l.await(third, "the target objects", movesLonely)
	lift()
	l.await(first, "it may stop", func(f driver.Facts) bool {
		return free(f) && f.Cause(driver.Offline) == "" && f.Cause(driver.Downtime) == ""
	})
}

func TestABrokerReportsTheWritesOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), newest, combined, broker, broker)
	first := l.open(l.brokers[0], "replicante")
	up := func(f driver.Facts) bool { return f.Writes.Is(record.WritesUp) }
	down := func(cause string) func(driver.Facts) bool {
		return func(f driver.Facts) bool {
			return f.Writes.Is(record.WritesDown) && strings.Contains(f.Writes.Cause, cause)
		}
	}
	l.addTopic("lonely", 1, 2, 1)
	l.moveLonely(2, 3)
	l.until("the reassignment has ended", func(ctx context.Context) error { // the next check also passes before the broker knows the topic
		moving, err := l.admin.ListPartitionReassignments(ctx, kadm.TopicsSet{"lonely": {0: {}}})
		if len(moving.Sorted()) > 0 {
			return errors.New("it is under way")
		}
		return err
	})
	l.await(first, "only the other brokers have the topic", func(f driver.Facts) bool { return up(f) && free(f) && len(f.Shards) == 2 })

	l.Must(l.Servers[2].Stop())
	l.await(first, "writes go on without one broker", func(f driver.Facts) bool { return up(f) && !free(f) })
	l.until("a client writes", func(ctx context.Context) error { return l.Write(ctx, 1) })
	l.Must(l.Servers[1].Stop())
	l.await(first, "the topic has no leader", down("no leader for lonely-0"))
	l.moveLonely(1, 2)
	l.await(first, "it sees the reassignment", movesLonely)
	_, err := l.admin.DeleteTopic(t.Context(), "lonely")
	l.Must(err)
	l.await(first, "too few replicas are in sync", down("fail for numbers-0"))

	l.Must(l.Servers[1].Start())
	l.await(first, "writes are back", up)
	l.until("a client writes", func(ctx context.Context) error { return l.Write(ctx, 2) })
}

// moveLonely starts a reassignment of the topic "lonely".
func (l *lab) moveLonely(to ...int32) {
	l.until("it is reassigned", func(ctx context.Context) error {
		moved, err := l.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"lonely": {0: to}})
		return errors.Join(err, moved.Error())
	})
}

func TestASingleNodeAnnouncesItsDowntime(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), oldest, combined)
	l.await(l.open(l.brokers[0], "replicante"), "it announces downtime", func(f driver.Facts) bool {
		return free(f) && strings.Contains(f.Cause(driver.Offline), "numbers") && strings.Contains(f.Cause(driver.Downtime), "lose their quorum")
	})
}

func TestKafkaWithZooKeeperIsRefused(t *testing.T) {
	t.Parallel()
	l, keeper, address := &lab{Lab: drivertest.NewLab(t), version: oldest}, testenv.FreeAddress(t), testenv.FreeAddress(t)
	_, port, _ := net.SplitHostPort(keeper)
	l.Server(&drivertest.Server{Name: "zookeeper", Command: l.java("org.apache.zookeeper.server.ZooKeeperServerMain",
		l.WriteFile("zoo.cfg", fmt.Sprintf("dataDir=%s/zoo\nclientPortAddress=127.0.0.1\nclientPort=%s\nadmin.enableServer=false\n", l.Dir, port)))})
	l.Server(&drivertest.Server{Name: "kafka", Command: l.java("kafka.Kafka", l.WriteFile("kafka.properties", fmt.Sprintf(
		"zookeeper.connect=%s\nzookeeper.connection.timeout.ms=120000\nlisteners=PLAINTEXT://%s\nlog.dirs=%s/data\nlog.cleaner.enable=false\n", keeper, address, l.Dir)))})
	l.await(l.open(address, ""), "it is refused", func(f driver.Facts) bool { return strings.Contains(f.Cause(driver.Unsupported), "ZooKeeper") })
}
