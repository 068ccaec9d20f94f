//go:build outside

package neighbours

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// This test is not parallel, because its six JVMs would starve the other servers.
func TestKafkaWithABrokerAndAControllerOnEachMachineIsRebooted(t *testing.T) {
	const libs = "/usr/local/lib/datastores/kafka-4.3.2/libs"
	if _, err := os.Stat(libs); err != nil {
		testenv.Absent(t, "kafka", "Kafka is not installed")
	}
	java, err := filepath.EvalSymlinks(testenv.Program(t, "kafka", "java"))
	must(t, err)
	core := controlPlane(t)
	site.network.Programs = []string{libs, filepath.Dir(filepath.Dir(java))}
	all := []machine{boot(t, "kafka-a"), boot(t, "kafka-b"), boot(t, "kafka-c")}
	var voters, brokers []string
	for i, m := range all {
		voters, brokers = append(voters, fmt.Sprintf("%d@%s:9093", i+1, m.Address)), append(brokers, m.Address+":9092")
	}
	for role, port := range map[string]int{"controller": 9093, "broker": 9092} {
		for i, m := range all {
			m.do(fmt.Sprintf("JAVA='%s -cp %s/* -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC' start_kafka %s %d %d %s",
				java, libs, role, (9093-port)*10+i+1, port, strings.Join(voters, ",")))
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("numbers"), kgo.DisableIdempotentWrite(),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ConsumeTopics("numbers"))
	must(t, err)
	defer client.Close()
	patient.For(t, "a topic", func() error {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 3, nil, "numbers")
		return err
	})
	core.join("events", "--allow reboot --driver kafka --address $ADDRESS:9092", all...)
	core.join("events", "--allow reboot --driver kafka --address $ADDRESS:9093", all...)
	core.await("events", "paired nodes", paired)

	write := func(ctx context.Context, n int) error {
		return client.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(n))).FirstErr()
	}
	whileWriting(t, write, func() (all []int, err error) {
		for {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			fetched := client.PollFetches(ctx)
			cancel()
			if errors.Is(fetched.Err0(), context.DeadlineExceeded) {
				return all, nil
			}
			for _, r := range fetched.Records() {
				n, _ := strconv.Atoi(string(r.Value)) // another value counts as a lost write
				all = append(all, n)
			}
		}
	}, func() {
		rebootsOnce(func() { core.says(start("builtin.reboot", "events"), done) }, all...)
		core.wantHeld("events", all...)
	})
}
