//go:build outside

package etcd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

// eachVersion runs a test with the newest etcd release, and in the full matrix also with Debian's etcd.
func eachVersion(t *testing.T, test func(t *testing.T, program string)) {
	t.Run("newest", func(t *testing.T) {
		t.Parallel()
		test(t, newestProgram(t))
	})
	if testenv.FullMatrix() {
		t.Run("Debian", func(t *testing.T) {
			t.Parallel()
			test(t, testenv.Program(t, "etcd", "etcd"))
		})
	}
}

func newestProgram(t *testing.T) string {
	built, _ := filepath.Glob("/usr/local/lib/datastores/etcd-*/bin/etcd")
	if len(built) == 0 {
		testenv.Absent(t, "other-versions", "the newest etcd is not installed")
	}
	return built[len(built)-1]
}

// lab is an etcd cluster. Its own clients do not use the driver.
type lab struct {
	*drivertest.Lab
	program   string
	flags     []string
	addresses []string // the client address of each member
	peerURLs  []string
	admin     *clientv3.Client
	cut       atomic.Pointer[string] // the peer URL of the member whose peer traffic is blocked
}

// start starts the voters and enables authentication. The driver's user gets the rights that repliagent check prints.
func start(in *drivertest.Lab, program string, voters int, flags ...string) *lab {
	l := &lab{Lab: in, program: program, flags: flags}
	var listeners []net.Listener
	for range voters {
		listeners = append(listeners, l.reserve())
	}
	for _, listener := range listeners {
		l.run(listener, "new")
	}
	l.connect("")
	wait.For(l, "the cluster takes writes", func() error {
		ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
		defer cancel()
		return l.Write(ctx, 0)
	})
	l.control("user add root --new-user-password admin-password")
	l.control("role add root")
	l.control("user grant-role root root")
	l.grant(driver.Config{Login: driver.Login{User: "replicante"}})
	l.control("auth enable")
	l.connect("root")
	return l
}

func (l *lab) grant(c driver.Config) {
	for line := range strings.Lines(rights(c)) {
		if command, found := strings.CutPrefix(line, "etcdctl "); found {
			l.control(strings.NewReplacer("PASSWORD", drivertest.Password, "COMMON_NAME_OF_THE_CERTIFICATE", "localhost").Replace(command))
		}
	}
}

// control runs etcdctl as root, and returns its output.
func (l *lab) control(command string) string {
	return l.Command(append([]string{testenv.Program(l, "etcd", "etcdctl"), "--endpoints", "https://" + l.addresses[0], "--cacert", l.TLS.CAFile,
		"--cert", l.TLS.CertFile, "--key", l.TLS.KeyFile, "--user", "root:admin-password", "--dial-timeout", "30s", "--command-timeout", "30s"},
		strings.Fields(command)...)...)
}

func (l *lab) connect(user string) { l.admin = l.newClient(user, l.addresses...) }

func (l *lab) newClient(user string, addresses ...string) *clientv3.Client {
	again := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}, MinConnectTimeout: 10 * time.Second}
	config := clientv3.Config{Endpoints: slices.Clone(addresses), TLS: l.ClientTLS(), Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithConnectParams(again)}}
	if user != "" {
		config.Username, config.Password = user, "admin-password"
	}
	client, err := clientv3.New(config)
	l.Must(err)
	l.Cleanup(func() { _ = client.Close() })
	return client
}

// reserve allocates the addresses of the next member. Its peers connect through the returned listener.
func (l *lab) reserve() net.Listener {
	listener, err := net.Listen("tcp", testenv.FreeAddress(l))
	l.Must(err)
	l.Cleanup(func() { _ = listener.Close() })
	l.addresses, l.peerURLs = append(l.addresses, testenv.FreeAddress(l)), append(l.peerURLs, "http://"+listener.Addr().String())
	return listener
}

func (l *lab) run(listener net.Listener, state string) *drivertest.Server {
	var all []string
	for i, url := range l.peerURLs {
		all = append(all, fmt.Sprintf("etcd-%d=%s", i+1, url))
	}
	i, inner := len(l.Servers), testenv.FreeAddress(l)
	name, address := "etcd-"+strconv.Itoa(i+1), l.addresses[i]
	go l.forward(listener, inner)
	return l.Server(&drivertest.Server{Name: name, Datastore: fmt.Sprintf("driver: etcd, address: '%s', user: replicante, %s", address, l.Secured()),
		Command: append([]string{l.program, "--name", name, "--data-dir", filepath.Join(l.Dir, name), "--logger", "zap", "--pre-vote", "--bcrypt-cost", "4",
			"--heartbeat-interval", "200", "--election-timeout", "3000", "--listen-client-urls", "https://" + address, "--advertise-client-urls", "https://" + address,
			"--listen-peer-urls", "http://" + inner, "--initial-advertise-peer-urls", l.peerURLs[i], "--initial-cluster", strings.Join(all, ","),
			"--initial-cluster-state", state, "--cert-file", l.TLS.CertFile, "--key-file", l.TLS.KeyFile, "--trusted-ca-file", l.TLS.CAFile}, l.flags...)})
}

// addLearner starts a learner, and lists the voters in the configuration of the learner's agent.
func (l *lab) addLearner() *lab {
	voters, listener := strings.Join(l.addresses, ","), l.reserve()
	wait.For(l, "a learner is added", func() error {
		_, err := l.admin.MemberAddAsLearner(l.Context(), l.peerURLs[len(l.Servers):])
		return err
	})
	l.run(listener, "existing").Datastore += fmt.Sprintf(", options: {voters: '%s'}", voters)
	return l
}

// forward proxies peer connections, and blocks all traffic to and from the member that is cut off.
// It recognizes the sender by the peer URL in the request headers.
func (l *lab) forward(listener net.Listener, inner string) {
	for {
		from, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer from.Close()
			to, err := net.Dial("tcp", inner)
			if err != nil {
				return
			}
			defer to.Close()
			first := make([]byte, 4096)
			n, _ := from.Read(first)
			ends := "http://" + listener.Addr().String() + "\r\n" + string(first[:n])
			go func() {
				_, _ = io.Copy(peerWriter{l, ends, from}, to)
				_ = from.Close()
			}()
			_, _ = io.Copy(peerWriter{l, ends, to}, io.MultiReader(bytes.NewReader(first[:n]), from))
		}()
	}
}

type peerWriter struct {
	lab  *lab
	ends string
	to   io.Writer
}

func (l peerWriter) Write(data []byte) (int, error) {
	for cut := l.lab.cut.Load(); cut != nil && strings.Contains(l.ends, *cut+"\r\n") && l.lab.Context().Err() == nil; cut = l.lab.cut.Load() {
		time.Sleep(50 * time.Millisecond)
	}
	return l.to.Write(data)
}

func (l *lab) Lag(replica *drivertest.Server) func() {
	l.cut.Store(&l.peerURLs[slices.Index(l.Servers, replica)])
	return func() { l.cut.Store(nil) }
}

func (l *lab) Write(ctx context.Context, n int) error {
	_, err := l.admin.Put(ctx, "n/"+strconv.Itoa(n), "")
	return err
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	found, err := l.admin.Get(ctx, "n/", clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	stored := map[int]bool{}
	for _, pair := range found.Kvs {
		n, _ := strconv.Atoi(string(pair.Key[2:]))
		stored[n] = true
	}
	return stored, nil
}

func (l *lab) Primaries(context.Context) (primaries []*drivertest.Server) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: l.ClientTLS(), DisableKeepAlives: true}}
	for i, s := range l.Servers {
		if answer, err := client.Get("https://" + l.addresses[i] + "/metrics"); err == nil {
			metrics, _ := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			if bytes.Contains(metrics, []byte("\netcd_server_is_leader 1")) {
				primaries = append(primaries, s)
			}
		}
	}
	return primaries
}

func (l *lab) Elections(context.Context) (count int, err error) {
	for _, s := range l.Servers {
		count += strings.Count(s.Log(), "became leader at term")
	}
	return count, nil
}

func (l *lab) Paused(context.Context) error { return nil }
