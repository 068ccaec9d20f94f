//go:build outside

package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

// The versions that tools/test-deps installs.
const (
	wildcards = "3.8.1" // the last version whose controllers register 0.0.0.0
	oldest    = "3.9.1"
	newest    = "4.3.2"
)

// The roles of a node.
const (
	broker     = "broker"
	controller = "controller"
	combined   = "broker,controller"
)

// lab is a Kafka cluster. Node IDs count from 1, in the order of Servers. The lab's own clients do not use the driver.
type lab struct {
	*drivertest.Lab
	version              string
	brokers, controllers []string // the listener addresses by node; empty if the node lacks that role
	tls                  bool     // off in most tests, because a JVM encrypts slowly until it has warmed up
	spareDisk            bool     // gives each node a second log directory, NAME-spare
	racks                []string // by node; may be nil
	client               *kgo.Client
	admin                *kadm.Client
}

func (l *lab) jvm() drivertest.JVM {
	libs := "/usr/local/lib/datastores/kafka-" + l.version + "/libs"
	if _, err := os.Stat(libs); err != nil {
		testenv.Absent(l, "kafka", "Kafka "+l.version+" is not installed")
	}
	return drivertest.JVM{Java: testenv.Program(l, "kafka", "java"), ClassPath: libs + "/*"}
}

func (l *lab) java(args ...string) []string {
	return append(l.jvm().Command(l.Lab, "-Xmx256m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.controller.QuorumController=info"), args...)
}

const settings = `
inter.broker.listener.name=BROKER
controller.listener.names=CONTROLLER
sasl.enabled.mechanisms=PLAIN
listener.name.broker.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.broker.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.broker.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
ssl.keystore.type=PEM
ssl.truststore.type=PEM
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
auto.leader.rebalance.enable=false
log.cleaner.dedupe.buffer.size=2097152
num.network.threads=1
num.io.threads=2
replica.lag.time.max.ms=8000
controller.quorum.fetch.timeout.ms=8000
controller.quorum.election.timeout.ms=4000
controller.quorum.request.timeout.ms=6000
`

// start starts one node per role and creates the topic "numbers". The driver's user gets only the rights that repliagent check prints.
func start(in *drivertest.Lab, version string, roles ...string) *lab {
	return (&lab{Lab: in, version: version}).start(roles...)
}

func (l *lab) start(roles ...string) *lab {
	l.brokers, l.controllers = make([]string, len(roles)), make([]string, len(roles))
	var voters, principals []string
	users := fmt.Sprintf(`user_admin="admin-password" user_replicante="%s" user_blind="%[1]s"`, drivertest.Password)
	for i, role := range roles {
		if role != controller {
			l.brokers[i], principals = testenv.FreeAddress(l), append(principals, fmt.Sprintf("User:node%d", i+1))
			users += fmt.Sprintf(` user_node%d="admin-password"`, i+1)
		}
		if role != broker {
			l.controllers[i] = testenv.FreeAddress(l)
			voters = append(voters, fmt.Sprintf("%d@%s", i+1, l.controllers[i]))
		}
	}
	certificate, err := os.ReadFile(l.TLS.CertFile)
	l.Must(err)
	key, err := os.ReadFile(l.TLS.KeyFile)
	l.Must(err)
	const jaas = `listener.name.%s.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ` +
		`username="%s" password="admin-password" %s;` + "\n"
	common := settings + fmt.Sprintf("controller.quorum.voters=%s\nssl.keystore.location=%s\nssl.truststore.location=%s\n",
		strings.Join(voters, ","), l.WriteFile("both.pem", string(key)+string(certificate)), l.TLS.CAFile) + fmt.Sprintf(jaas, "controller", "admin", users)
	protocol, login := "SASL_PLAINTEXT", "password: {file: "+l.PasswordFile+"}"
	if l.tls {
		protocol, login = "SASL_SSL", l.Secured()
	}
	common += fmt.Sprintf("listener.security.protocol.map=BROKER:%s,CONTROLLER:%[1]s\n", protocol)
	if l.version == oldest { // it has no pre-vote, so a controller that starts slowly would force an election
		common += "controller.quorum.fetch.timeout.ms=30000\n"
	}
	var servers []*drivertest.Server
	for i, role := range roles {
		name, listeners, address, mechanism := "kafka-"+strconv.Itoa(i+1), []string{}, l.controllers[i], "PLAIN"
		if role != controller {
			listeners, address, mechanism = append(listeners, "BROKER://"+l.brokers[i]), l.brokers[i], []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"}[i%3]
		}
		if role != broker {
			listeners = append(listeners, "CONTROLLER://"+l.controllers[i])
		}
		directories := filepath.Join(l.Dir, name)
		if l.spareDisk {
			directories += "," + directories + "-spare"
		}
		common := common
		if l.racks != nil {
			common += "broker.rack=" + l.racks[i] + "\n"
		}
		file := l.WriteFile(name+".properties", common+fmt.Sprintf(jaas, "broker", "node"+strconv.Itoa(i+1), users)+
			fmt.Sprintf("node.id=%d\nprocess.roles=%s\nlisteners=%s\nlog.dirs=%s\n", i+1, role, strings.Join(listeners, ","), directories))
		l.format(file)
		servers = append(servers, &drivertest.Server{Name: name, Command: l.java("kafka.Kafka", file),
			Datastore: fmt.Sprintf("driver: kafka, address: '%s', user: replicante, options: {sasl: %s}, %s", address, mechanism, login)})
	}
	for _, s := range servers {
		l.Server(s)
	}
	l.client = l.connect(kgo.DefaultProduceTopic("numbers"), kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	l.Cleanup(l.client.Close)
	l.admin = kadm.NewClient(l.client)
	l.until("all brokers are there", func(ctx context.Context) error {
		// Send the request directly, because kadm would answer from its cache.
		cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, l.client)
		if err == nil && len(cluster.Brokers) < len(principals) {
			err = errors.New("some are missing")
		}
		return err
	})
	l.addACLs(kadm.NewACLs().Allow(principals...).Clusters().Operations(kadm.OpClusterAction))
	l.addACLs(kadm.NewACLs().Allow("User:replicante", "User:blind").Clusters().Operations(kadm.OpAlter, kadm.OpDescribeConfigs))
	l.addACLs(kadm.NewACLs().Allow("User:replicante").Topics("*").Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		l.until("the user has its password", func(ctx context.Context) error {
			altered, err := l.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "replicante", Mechanism: mechanism, Iterations: 4096, Password: drivertest.Password}})
			return errors.Join(err, altered.Error())
		})
	}
	replicas := min(3, len(principals))
	l.addTopic("numbers", 6, replicas, max(1, replicas-1))
	l.jvm().SaveClasses(l.Lab)
	return l
}

func (l *lab) format(file string, flags ...string) {
	l.Command(append(l.java("kafka.tools.StorageTool", "format", "--cluster-id", "q1Sh-9_ISia_zwGINzRvyQ", "--config", file), flags...)...)
}

// ClientTLS returns nil if the lab has no TLS.
func (l *lab) ClientTLS() *tls.Config {
	if !l.tls {
		return nil
	}
	return l.Lab.ClientTLS()
}

func (l *lab) connect(more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(slices.DeleteFunc(slices.Clone(l.brokers), func(a string) bool { return a == "" })...),
		kgo.DialTLSConfig(l.ClientTLS()), kgo.SASL(plain.Auth{User: "admin", Pass: "admin-password"}.AsMechanism()), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	l.Must(err)
	return client
}

func (l *lab) until(what string, try func(context.Context) error) {
	l.Helper()
	wait.For(l, what, func() error {
		ctx, cancel := context.WithTimeout(l.Context(), 20*time.Second)
		defer cancel()
		time.Sleep(200 * time.Millisecond) // this sleep only saves CPU time
		return try(ctx)
	})
}

func (l *lab) addACLs(rules *kadm.ACLBuilder) {
	l.until("the rights are given", func(ctx context.Context) error {
		results, err := l.admin.CreateACLs(ctx, rules.ResourcePatternType(kadm.ACLPatternLiteral))
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
		return err
	})
}

func (l *lab) addTopic(name string, partitions, replicas, minInSync int) {
	_, err := l.admin.CreateTopic(l.Context(), int32(partitions), int16(replicas), map[string]*string{"min.insync.replicas": new(strconv.Itoa(minInSync))}, name)
	l.Must(err)
}

func (l *lab) Write(ctx context.Context, n int) error {
	time.Sleep(100 * time.Millisecond) // faster clients would leave a starting JVM no processor time
	return l.client.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(n))).FirstErr()
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	ends, err := l.admin.ListEndOffsets(ctx, "numbers")
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	var left int64
	ends.Each(func(end kadm.ListedOffset) { left += end.Offset })
	reader, stored := l.connect(kgo.ConsumeTopics("numbers")), map[int]bool{}
	defer reader.Close()
	for left > 0 && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			n, _ := strconv.Atoi(string(r.Value))
			stored[n] = true
			if r.Offset < ends["numbers"][r.Partition].Offset {
				left--
			}
		})
	}
	return stored, ctx.Err()
}

// Primaries returns the active controller.
func (l *lab) Primaries(ctx context.Context) []*drivertest.Server {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	for _, seed := range l.client.SeedBrokers() {
		if answer, err := request.RequestWith(ctx, seed); err == nil && len(answer.Topics) == 1 && answer.Topics[0].Partitions[0].ErrorCode == 0 {
			return []*drivertest.Server{l.Servers[answer.Topics[0].Partitions[0].LeaderID-1]}
		}
	}
	return nil
}

func (l *lab) Elections(context.Context) (count int, err error) {
	for _, s := range l.Servers {
		count += strings.Count(s.Log(), "Becoming the active controller")
	}
	if count == 0 {
		return 0, errors.New("no log tells of an election")
	}
	return count, nil
}

// Lag adds an ACL that stops a broker from fetching from the other brokers.
func (l *lab) Lag(replica *drivertest.Server) func() {
	rule := kadm.NewACLs().Deny("User:node" + strconv.Itoa(slices.Index(l.Servers, replica)+1)).DenyHosts("*").Clusters().Operations(kadm.OpClusterAction)
	l.addACLs(rule)
	return func() {
		l.until("the broker may fetch again", func(ctx context.Context) error {
			_, err := l.admin.DeleteACLs(ctx, rule)
			return err
		})
	}
}

func (l *lab) Paused(context.Context) error { return nil }
