//go:build outside

package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// brokers is a RabbitMQ cluster. Its HTTP API answers a publication only after the queue has confirmed the message.
type brokers struct {
	drivertest.Cluster // the test needs only Write and Written
	addresses          []string
}

func (b *brokers) call(ctx context.Context, method, path, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://guest:guest@"+b.addresses[rand.N(3)]+"/api/"+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= 300 {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	return string(text), err
}

func (b *brokers) Write(ctx context.Context, n int) error {
	text, err := b.call(ctx, "POST", "exchanges/%2F/amq.default/publish",
		fmt.Sprintf(`{"routing_key": "numbers", "properties": {}, "payload": "%d", "payload_encoding": "string"}`, n))
	if err == nil && text != `{"routed":true}` {
		return errors.New(text)
	}
	return err
}

// Written empties the queue in pages, because a broker closes a request that takes a minute.
func (b *brokers) Written(ctx context.Context) (map[int]bool, error) {
	stored, payload := map[int]bool{}, regexp.MustCompile(`"payload":"(\d+)"`)
	for {
		text, err := b.call(ctx, "POST", "queues/%2F/numbers/get", `{"count": 100, "ackmode": "ack_requeue_false", "encoding": "auto"}`)
		page := payload.FindAllStringSubmatch(text, -1)
		if err != nil || page == nil {
			return stored, err
		}
		for _, match := range page {
			n, _ := strconv.Atoi(match[1])
			stored[n] = true
		}
	}
}

func TestRabbitMQIsRestartedWithTheConfigurationOfItsPage(t *testing.T) {
	t.Parallel()
	const home = "/usr/local/lib/datastores/rabbitmq-server-4.2"
	program := testenv.Program(t, "rabbitmq", home+"/lib/rabbitmq/sbin/rabbitmq-server")
	datastore, health := fromPage(t, "rabbitmq")
	l, b := drivertest.NewLab(t), &brokers{}
	mapper := strconv.Itoa(l.Port())
	l.Server(&drivertest.Server{Name: "epmd", Command: []string{home + "/bin/epmd", "-address", "127.0.0.1", "-port", mapper}})
	l.Servers = nil // epmd is not a member of the cluster
	for id := 1; id <= 3; id++ {
		name, port := fmt.Sprint("rabbit-", id), l.Port()
		b.addresses = append(b.addresses, fmt.Sprint("127.0.0.1:", port))
		file := l.WriteFile(name+".conf", fmt.Sprintf("listeners.tcp.1 = 127.0.0.1:%d\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %d\n"+
			"distribution.listener.interface = 127.0.0.1\ncluster_formation.classic_config.nodes.1 = rabbit-1@localhost\n", l.Port(), port))
		awaitLog(l, l.Server(&drivertest.Server{Name: name, Datastore: datastore, Command: []string{"sh", "-c", `echo $$ >"$0"; exec "$1"`, file + ".pid", program},
			More: withPID(health, file+".pid", "127.0.0.1:15672", b.addresses[id-1], "/etc/replicante/rabbitmq.pw", l.PasswordFile),
			Env: []string{"PATH=" + home + "/bin:/usr/bin:/bin", "HOME=" + l.Dir, "LC_ALL=C.UTF-8", "ERL_EPMD_PORT=" + mapper, "RUNNING_UNDER_SYSTEMD=true",
				"RABBITMQ_NODENAME=" + name + "@localhost", fmt.Sprint("RABBITMQ_DIST_PORT=", l.Port()), "RABBITMQ_CONFIG_FILE=" + file,
				"RABBITMQ_MNESIA_BASE=" + l.Dir, "RABBITMQ_LOGS=-", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1", "RABBITMQ_LOG_BASE=" + l.Dir,
				"RABBITMQ_ENABLED_PLUGINS_FILE=" + l.WriteFile("plugins", "[rabbitmq_management].")}}), "Server startup complete")
	}
	for path, body := range map[string]string{
		"users/replicante":   fmt.Sprintf(`{"password": %q, "tags": "monitoring"}`, drivertest.Password),
		"queues/%2F/numbers": `{"durable": true, "arguments": {"x-queue-type": "quorum"}}`,
	} {
		_, err := b.call(t.Context(), "PUT", path, body)
		l.Must(err)
	}
	judgeReadings(l, b, "would lose its quorum")
}
