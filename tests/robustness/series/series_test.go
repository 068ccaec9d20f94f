//go:build outside

package series

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const (
	allowed   = " --allow restart,upgrade_series"
	joinMongo = "--driver mongodb --address 127.0.0.1:27017 --packages mongodb" + allowed
	restart   = "builtin.restart -c orders -p first_settle=1s -p settle=1s"
)

func (s *site) mongoClient(hosts []string, settings string) (*mongo.Client, client) {
	c, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + strings.Join(hosts, ",") + "/?w=majority&" + settings))
	s.must(err)
	s.Cleanup(func() { _ = c.Disconnect(context.Background()) })
	numbers := c.Database("test").Collection("numbers")
	return c, client{
		func(ctx context.Context, n int) error { _, err := numbers.InsertOne(ctx, bson.M{"_id": n}); return err },
		func(ctx context.Context) (all []int, err error) {
			err = numbers.Distinct(ctx, "_id", bson.M{}).Decode(&all)
			return all, err
		}}
}

func (s *site) mongoCommand(m *lab.Machine, name string, value any) {
	c, _ := s.mongoClient([]string{m.Address}, "directConnection=true")
	patient.For(s, name, func() error { return c.Database("admin").RunCommand(s.Context(), bson.M{name: value}).Err() })
}

func (s *site) initiate(set string, machines ...*lab.Machine) {
	var members bson.A
	for i, m := range machines {
		members = append(members, bson.M{"_id": i, "host": m.Address + ":27017"})
	}
	s.mongoCommand(machines[0], "replSetInitiate", bson.M{"_id": set, "members": members})
}

func (s *site) mongosh(url, command string) {
	s.host("env", "HOME="+s.TempDir(), testenv.Program(s, "mongosh", "mongosh"), "--quiet", "--norc", url, "--eval", "disableTelemetry()", "--eval", command)
}

func TestMongoDBGoesFrom6To8(t *testing.T) {
	s := boot(t, 3, "other-mongo", "mongodb-6.0", "mongodb-7.0", "mongodb-8.0")
	s.publish("mongodb", "6.0", "7.0", "8.0")
	s.everywhere("install_series mongodb 6.0; start_mongod --replSet rs")
	s.initiate("rs", s.nodes...)
	s.join("orders", joinMongo, s.nodes...)
	url := "mongodb://" + strings.Join(s.addresses(":27017"), ",") + "/?replicaSet=rs"
	_, c := s.mongoClient(s.addresses(":27017"), "replicaSet=rs")
	const plan = "replictl plan builtin.upgrade-series -c orders "
	s.want(s.show(s.core, plan+"-p from=6.0 -p to=8.0"), "refused", "does not support the step from 6.0 to 8.0")
	s.want(s.show(s.core, plan+"-p from=7.0 -p to=8.0"), "refused", "neither 7.0 nor 8.0")
	s.want(s.show(s.core, "replictl plan builtin.upgrade -c orders"), "refused", "allow")
	s.whileWriting(c, func() {
		s.addRepository("mongodb", "7.0")
		finalize := s.commandIn(s.upgrade("6.0", "7.0", "the first node's start"))
		s.want(s.show(s.core, plan+"-p from=7.0 -p to=8.0"), "refused", "featureCompatibilityVersion is 6.0", finalize)

		// Another tool installs the next series too early. The judge is the real start.
		m := s.node(s.secondary())
		s.do(m, "install_series mongodb 8.0")
		s.want(s.show(s.core, "replictl plan "+restart), "refused", "MongoDB 7.0.", "MongoDB 8.0.", "featureCompatibilityVersion is 6.0")
		s.want(s.show(m, "repliagent inspect"), "CRITICAL", "would not start again", "MongoDB 8.0.")
		s.await("doctor -c orders", "would not start again", true)
		s.do(m, "systemctl restart store; timeout 120 sh -c 'until systemctl -q is-failed store; do sleep 1; done'")
		s.do(m, "install_series mongodb 7.0; systemctl restart store")
		s.await("doctor -c orders", "would not start again", false)
		s.awaitHealthy("orders", 3)

		s.mongosh(url, finalize)
		s.await("doctor -c orders", notFinalized, false)
		s.addRepository("mongodb", "8.0")
		finalize = s.commandIn(s.upgrade("7.0", "8.0", "no way back"))
		s.want(finalize, s.block(page, "Finalize it", "7.0", "8.0"))
		s.mongosh(url, finalize)
		s.await("doctor -c orders", notFinalized, false)
	})
}

// secondary returns the last node that is no primary.
func (s *site) secondary() (id string) {
	var nodes []record.Node
	s.read(&nodes, "node list -c orders")
	for _, n := range nodes {
		if n.Role == "SECONDARY" {
			id = n.NodeID
		}
	}
	return id
}

func TestTheCampaignUpgradesAShardedMongoDB(t *testing.T) {
	s := boot(t, 3, "other-mongo", "mongodb-7.0", "mongodb-8.0")
	config, shard, router := s.nodes[0], s.nodes[1], s.nodes[2]
	s.publish("mongodb", "7.0", "8.0")
	s.everywhere("install_series mongodb 7.0")
	s.do(config, "start_mongod --replSet config --configsvr")
	s.do(shard, "start_mongod --replSet a --shardsvr")
	s.initiate("config", config)
	s.initiate("a", shard)
	s.do(router, "start_mongos")
	s.mongoCommand(router, "addShard", "a/"+shard.Address+":27017")
	s.mongoCommand(router, "balancerStop", 1)
	s.join("orders-config", joinMongo, config)
	s.join("orders-a", joinMongo, shard)
	s.join("orders-routers", "--driver service --packages mongodb"+allowed, router)
	const sharded = "datastores/sharded-mongodb"
	s.must(s.core.Write("/clusters.yaml", s.block(sharded, "Restart all of it", "", ""), 0o644))
	s.addRepository("mongodb", "8.0")
	_, c := s.mongoClient([]string{router.Address}, "")
	s.whileWriting(c, func() {
		commands := strings.NewReplacer("/usr/share/replicante", "$SHARED/deploy/recipes", "--wait", "--yes --wait").Replace(s.block(sharded, "Upgrade it", "7.0", "8.0"))
		s.do(shard, "systemctl kill -s STOP store")
		s.await("node list -c orders-a", "UNKNOWN", true)
		s.want(s.show(s.core, "replictl apply -f /clusters.yaml\n"+commands), shard.Name+" of cluster orders-a cannot take this upgrade", "Nothing was started")
		s.do(shard, "systemctl kill -s CONT store")
		s.awaitHealthy("orders-a", 1)
		printed := s.show(s.core, commands)
		s.wantRun(record.RunDone)
		s.want(printed, "point of no return")
		finalize := s.block(page, "Finalize it", "7.0", "8.0")
		s.want(printed, "on a router", finalize)
		s.want(s.do(router, "/proc/$(systemctl show -p MainPID --value store)/exe --version"), "v8.0.")
		s.mongosh(router.Address, finalize)
	})
}

func TestKafkaGoesFrom3To4(t *testing.T) {
	s := boot(t, 3, "kafka", "kafka-3.9.1", "kafka-4.3.2")
	s.publish("kafka", "3.9", "4.3")
	s.everywhere("install_series kafka 3.9; start_kafka")
	s.join("orders", "--driver kafka --address 127.0.0.1:9092 --packages kafka"+allowed, s.nodes...)
	brokers := kgo.SeedBrokers(s.addresses(":9092")...)
	producer, err := kgo.NewClient(brokers, kgo.DefaultProduceTopic("numbers"), kgo.AllowAutoTopicCreation(), kgo.DisableIdempotentWrite(),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	s.must(err)
	defer producer.Close()
	write := func(ctx context.Context, n int) error {
		return producer.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(n))).FirstErr()
	}
	s.whileWriting(client{write, func(ctx context.Context) ([]int, error) { return consume(ctx, brokers) }}, func() {
		s.addRepository("kafka", "4.3")
		finalize := s.commandIn(s.upgrade("3.9", "4.3", "metadata.version"))
		m := s.nodes[0]
		s.do(m, "install_series kafka 3.9")
		printed := s.show(m, "repliagent inspect")
		s.want(printed, "WARNING", "Kafka 4.3.2", "Kafka 3.9.1", "downgrade")
		if strings.Contains(printed, "is gone") {
			t.Error("want no warning about the jars that only the other series has")
		}
		s.do(s.nodes[1], "PATH=$PATH:/usr/share/kafka/bin; "+finalize)
		s.await("doctor -c orders", notFinalized, false)
		s.await("plan "+restart, "metadata.version is 4.3, which Kafka 3.9 does not know", true)
		s.do(m, "systemctl restart store; timeout 240 sh -c 'until systemctl -q is-failed store; do sleep 1; done'")
	})
}

func consume(ctx context.Context, brokers kgo.Opt) (numbers []int, err error) {
	consumer, err := kgo.NewClient(brokers, kgo.ConsumeTopics("numbers"))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, "numbers")
	total := 0
	ends.Each(func(end kadm.ListedOffset) { total += int(end.Offset) })
	for err = errors.Join(err, ends.Error()); err == nil && len(numbers) < total; err = ctx.Err() {
		for _, r := range consumer.PollFetches(ctx).Records() {
			n, _ := strconv.Atoi(string(r.Value))
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

// searchClient creates an index in OpenSearch or Elasticsearch, and returns its client.
func (s *site) searchClient() client {
	call := func(ctx context.Context, method, path, body string) (text []byte, err error) {
		for _, address := range s.addresses(":9200") {
			request, _ := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
			request.Header.Set("Content-Type", "application/json")
			var answer *http.Response
			if answer, err = (&http.Transport{DisableKeepAlives: true}).RoundTrip(request); err != nil {
				continue
			}
			text, err = io.ReadAll(answer.Body)
			if answer.Body.Close(); err == nil && answer.StatusCode < 300 {
				return text, nil
			}
			err = fmt.Errorf("%s: %s", answer.Status, text)
		}
		return nil, err
	}
	c := client{
		func(ctx context.Context, n int) error {
			_, err := call(ctx, "PUT", fmt.Sprint("/numbers/_doc/", n), fmt.Sprintf(`{"n": %d}`, n))
			return err
		},
		func(ctx context.Context) (numbers []int, err error) {
			var found struct {
				Hits struct {
					Hits []struct {
						Source struct{ N int } `json:"_source"`
					}
				}
			}
			_, stale := call(ctx, "POST", "/numbers/_refresh", "")
			text, err := call(ctx, "GET", "/numbers/_search?size=100000&allow_partial_search_results=false", "")
			err = errors.Join(stale, err, json.Unmarshal(text, &found))
			for _, hit := range found.Hits.Hits {
				numbers = append(numbers, hit.Source.N)
			}
			return numbers, err
		}}
	_, err := call(s.Context(), "PUT", "/numbers", `{"settings": {"number_of_shards": 3, "max_result_window": 100000}}`)
	s.must(err)
	return c
}

func TestElasticsearchGoesFrom7To8AndNotTo9(t *testing.T) {
	s := boot(t, 3, "elasticsearch", "elasticsearch-7.17.29", "elasticsearch-8.19.2", "elasticsearch-8.19.21", "elasticsearch-9.1.3")
	s.publish("elasticsearch", "7.17.29", "8.19.2", "8.19.21", "9.1.3")
	s.everywhere("install_series elasticsearch 7.17.29; start_elasticsearch")
	s.join("orders", "--packages elasticsearch"+allowed+",upgrade", s.nodes...)
	const plan, file = "replictl plan builtin.upgrade-series -c orders ", "/etc/store/elasticsearch.yml"
	m := s.nodes[2]
	s.whileWriting(s.searchClient(), func() {
		s.addRepository("elasticsearch", "8.19.2")
		s.want(s.show(s.core, plan+"-p from=7 -p to=9"), "refused", "pgrade to 8 first")
		s.want(s.show(s.core, plan+"-p from=7 -p to=8"), "refused", "another default for xpack.security.enabled")
		s.everywhere("echo 'xpack.security.enabled: false' >>" + file)
		s.do(m, "echo 'node.ingest: false' >>"+file)
		s.want(s.show(s.core, plan+"-p from=7 -p to=8"), "refused", "no longer knows node.ingest")
		s.do(m, "sed -i /node.ingest/d "+file)
		s.upgrade("7.17", "8", "the first node's start")

		s.want(s.show(m, "repliagent inspect"), "Elasticsearch 8.19", "its unit")
		s.addRepository("elasticsearch", "8.19.21")
		s.want(s.show(s.core, "replictl run start builtin.upgrade -c orders -p first_settle=1s -p settle=1s --yes --wait | tail -n 20"), "DONE")
		s.want(s.version(m.Name), "8.19.21")
		s.want(s.show(s.core, plan+"-p from=8 -p to=9"), "refused", "created before Elasticsearch 8: numbers")
	})
	block, _ := http.NewRequestWithContext(t.Context(), "PUT", "http://"+s.addresses(":9200")[0]+"/numbers/_block/write", nil)
	answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(block)
	s.must(err)
	s.must(answer.Body.Close())
	s.want(s.show(s.core, plan+"-p from=8 -p to=9"), ": ready")
	s.do(m, "install_series elasticsearch 9.1.3")
	s.want(s.show(s.core, "replictl plan "+restart), "refused", "9.1.3 was released before 8.19.21")
	s.do(m, "systemctl restart store; timeout 240 sh -c 'until systemctl -q is-failed store; do sleep 1; done'")
}

func TestOpenSearchGoesFrom2To3(t *testing.T) {
	s := boot(t, 3, "opensearch", "opensearch-2.19", "opensearch-3.5")
	s.publish("opensearch", "2", "3")
	s.everywhere("install_series opensearch 2; start_opensearch")
	s.join("orders", "--driver opensearch --address 127.0.0.1:9200 --packages opensearch"+allowed, s.nodes...)
	s.whileWriting(s.searchClient(), func() {
		s.addRepository("opensearch", "3")
		m := s.nodes[2]
		s.do(m, "mkdir /usr/share/opensearch/plugins/added; echo opensearch.version=2.19.1 >/usr/share/opensearch/plugins/added/plugin-descriptor.properties")
		s.want(s.show(s.core, "replictl run start builtin.upgrade-series -c orders -p from=2 -p to=3 --yes --wait"), "FAILED", "fit only another version: added")
		s.want(s.version(s.nodes[0].Name)+s.version(s.nodes[1].Name), "2.19")
		s.do(m, "rm -r /usr/share/opensearch/plugins/added")
		if line := s.upgrade("2.19", "3", "the first node's start"); strings.Contains(line, "finalize") {
			t.Errorf("want nothing to finalize; got %s", line)
		}
		s.do(m, "install_series opensearch 2")
		s.want(s.show(s.core, "replictl plan "+restart), "refused", "does not open the data of a later version")
		s.do(m, "systemctl restart store; timeout 240 sh -c 'until systemctl -q is-failed store; do sleep 1; done'")
	})
}

func (s *site) redisClient(c goredis.UniversalClient) client {
	s.Cleanup(func() { _ = c.Close() })
	const sets = 16 // in different slots
	return client{
		func(ctx context.Context, n int) error { return c.SAdd(ctx, fmt.Sprint("numbers", n%sets), n).Err() },
		func(ctx context.Context) (all []int, err error) {
			for i := range sets {
				var some []int
				err = errors.Join(err, c.SMembers(ctx, fmt.Sprint("numbers", i)).ScanSlice(&some))
				all = append(all, some...)
			}
			return all, err
		}}
}

func (s *site) role(m *lab.Machine) string { return s.do(m, "redis-cli role | head -n 1") }

func TestRedisWithSentinelGoesFrom7To8(t *testing.T) {
	s := boot(t, 4, "other-redis", "redis-server-8.8")
	s.publish("redis", "7.0", "8.8")
	s.everywhere("install_series redis 7.0; start_with_sentinel")
	s.everywhere("until redis-cli pubsub channels | grep -q sentinel; do sleep 1; done")
	s.join("orders", "--driver redis --address 127.0.0.1:6379 --packages redis"+allowed, s.nodes...)
	primary, early := s.nodes[0], s.nodes[1]
	s.whileWriting(s.redisClient(goredis.NewFailoverClient(&goredis.FailoverOptions{MasterName: "orders", SentinelAddrs: s.addresses(":26379")})), func() {
		s.do(early, "install_series redis 8.8")
		s.want(s.show(early, "repliagent inspect --driver redis --address 127.0.0.1:6379"), "WARNING", "another release series", "Redis 7.0.", "Redis 8.8.", "no way back")
		s.await("doctor -c orders", "another release series", true)
		s.want(s.show(s.core, "replictl plan "+restart), "would fail", early.Name+" runs Redis 8.8, and could become the primary")

		pauses := "redis-cli info commandstats | grep -c 'client|pause' || true"
		s.want(s.show(s.core, "replictl run start "+restart+" --yes --wait"), "FAILED", "could strand a replica", "Upgrade the older replica first")
		s.want(s.show(s.core, "replictl node hold "+primary.Name+" -c orders --reason test"), "could strand a replica")
		if role, paused := s.role(primary), s.do(primary, pauses); role != "master" || paused != "0" {
			t.Fatalf("want the primary untouched; got the role %s, and %s kinds of pauses", role, paused)
		}

		s.addRepository("redis", "8.8")
		s.upgrade("7.0", "8.8", "the first new primary")
	})
	// A replica that is rebuilt from an old image cannot load the dump.
	old := s.node(s.secondary())
	s.do(old, "install_series redis 7.0; systemctl stop store; rm -r /var/lib/store/*; sed -i '/^\\(user\\|latency-\\|locale-\\)/d' /etc/store/redis.conf; systemctl start store")
	s.await("doctor -c orders", "of an earlier release series than its primary", true)
	s.await("node get "+old.Name+" -c orders", "it is not connected; it runs Redis 7.0, and may be unable to load the dump", true)
}

// The servers come from tarballs, and one shard has a second replica that somebody has upgraded already.
func TestRedisClusterGoesFrom7To8(t *testing.T) {
	s := boot(t, 7, "other-redis", "redis-server-8.8")
	s.publish("redis", "7.0", "8.8")
	s.everywhere("start_in_cluster; until redis-cli ping; do sleep 0.2; done")
	all, early := s.addresses(":6379"), s.nodes[6]
	s.do(early, "redis-cli --cluster create "+strings.Join(all[:6], " ")+" --cluster-replicas 1 --cluster-yes")
	s.do(early, "redis-cli --cluster add-node "+all[6]+" "+all[0]+" --cluster-slave --cluster-master-id $(redis-cli -h "+s.nodes[0].Address+" cluster myid)")
	s.join("orders", "--driver redis --address 127.0.0.1:6379 --packages none --allow restart", s.nodes...)
	s.everywhere(`sed -i '/^  allow:/{s/.*/  allow: [restart, upgrade_series]\n  replace: {upgrade: link}/;n;/^ *- /d}' /etc/replicante/repliagent.yaml
echo 'actions: {link: {command: [/bin/sh, -c, "ln -sfn $REPLICANTE_ARG_VERSION /opt/current"]}}' >>/etc/replicante/repliagent.yaml; systemctl restart repliagent`)
	s.whileWriting(s.redisClient(goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: all})), func() {
		s.do(early, "ln -sfn 8.8 /opt/current; echo replica-priority 1 >>/etc/store/redis.conf")
		s.await("doctor -c orders", "another release series", true)
		s.show(s.core, "replictl run start "+restart+" --yes --wait --node "+early.Name+" --node "+s.nodes[0].Name)
		s.wantRun(record.RunDone)
		if s.role(early) != "slave" || s.role(s.nodes[0]) != "slave" {
			t.Fatalf("want the role with the old replica, although %s has the best priority", early.Name)
		}
		s.upgrade("7.0", "8.8", "the first new primary")
	})
}
