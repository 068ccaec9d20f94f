//go:build outside

package postgresql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const virtualAddress = "10.0.0.100"

// namespace is the path of a network namespace that exists only for one test.
type namespace string

func newNamespace(l *drivertest.Lab) namespace {
	var file *os.File
	l.Must(onOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			file, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	}))
	l.Cleanup(func() { _ = file.Close() })
	return namespace(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), file.Fd()))
}

// onOwnThread calls a function that may change its thread's namespace, and then changes it back.
func onOwnThread(do func() error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return err
	}
	defer home.Close()
	err = do()
	if stuck := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); stuck != nil {
		return errors.Join(err, stuck) // the thread stays locked, so no other goroutine gets it
	}
	runtime.UnlockOSThread()
	return err
}

// inside calls a function whose sockets belong to the namespace.
func (n namespace) inside(do func() error) error {
	return onOwnThread(func() error {
		file, err := os.Open(string(n))
		if err != nil {
			return err
		}
		defer file.Close()
		if err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return do()
	})
}

func (n namespace) command(words ...string) []string {
	return append([]string{"nsenter", "--net=" + string(n)}, words...)
}

func (n namespace) ip(l *drivertest.Lab, args string) string {
	l.Helper()
	return l.Command(n.command(strings.Fields("ip " + args)...)...)
}

// plugIn returns a new namespace whose eth0 has the address 10.0.0.number, and is a port of the bridge in n.
func (n namespace) plugIn(l *drivertest.Lab, number int) namespace {
	machine := newNamespace(l)
	n.ip(l, fmt.Sprintf("link add port%d up master lan type veth peer name eth0 netns %s", number, machine))
	machine.ip(l, fmt.Sprintf("address add 10.0.0.%d/24 dev eth0", number))
	machine.ip(l, "link set eth0 up")
	machine.ip(l, "link set lo up")
	return machine
}

// serve makes port 5432 of all addresses in the namespace lead to a server of the lab.
func (n namespace) serve(m *member) {
	var listener net.Listener
	m.lab.Must(n.inside(func() (err error) {
		listener, err = net.Listen("tcp4", ":5432")
		return err
	}))
	var work sync.WaitGroup
	work.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", m.address)
			if err != nil {
				_ = client.Close()
				continue
			}
			context.AfterFunc(m.lab.Context(), func() { _ = client.Close() })
			for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
				work.Go(func() {
					_, _ = io.Copy(ends[0], ends[1])
					_ = ends[0].Close()
				})
			}
		}
	})
	m.lab.Cleanup(func() {
		_ = listener.Close()
		work.Wait()
	})
}

// Each server has a namespace for its machine's network. The actions run there, and the client in another one on the same bridge.
func TestAVirtualAddressFollowsAHandOverAndReturnsAfterAReboot(t *testing.T) {
	t.Parallel()
	const heading, claim = "A virtual address", "/var/lib/replicante-agent/address"
	testenv.Program(t, "arping", "arping")
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	in := drivertest.NewLab(t)
	l := newPlainLab(in, debian(t), 2, "").handingOver(findPrimary)
	lan := newNamespace(in)
	lan.ip(in, "link add lan up type bridge")
	type machine struct {
		namespace
		drivertest.ClientActions
		setUp, boot []string
	}
	machines := map[*drivertest.Server]machine{}
	for i, m := range l.members {
		network := lan.plugIn(in, i+1)
		network.serve(m)
		blocks := func(language string) []string {
			return l.Blocks(drivertest.ClientsPage, heading, language, claim, filepath.Join(l.Dir, m.Name+".claim"))
		}
		units := blocks("ini")
		granted := strings.ToLower(strings.ReplaceAll(" "+valueOf(units[0], "CapabilityBoundingSet"), " CAP_", ",+"))
		confined := network.command("setpriv", "--bounding-set=-all,+dac_override"+granted)
		machines[m.Server] = machine{network, l.AddClientActions(m.Server, blocks("yaml")[0], confined...),
			network.command(strings.Fields(blocks("sh")[0])...), network.command(strings.Fields(valueOf(units[1], "ExecStart"))...)}
	}
	wantAddressAt := func(want ...*drivertest.Server) {
		t.Helper()
		for s, m := range machines {
			if has := strings.Contains(m.ip(in, "address"), virtualAddress); has != slices.Contains(want, s) {
				t.Fatalf("want the address on %s: %t; got %t", s.Name, !has, has)
			}
		}
	}
	forget := func(s *drivertest.Server) { machines[s].ip(in, "address flush to "+virtualAddress+"/32") }
	boot := func(s *drivertest.Server) {
		forget(s)
		l.Command(machines[s].boot...)
	}
	first, second := l.members[0].Server, l.members[1].Server
	l.Command(machines[first].setUp...)
	h := l.Attach().WithSlowWriters(l)
	defer h.ShowIfFailed()

	office, config := lan.plugIn(in, 50), l.clientConfig("host="+virtualAddress+appLogin)
	config.DialFunc = func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = office.inside(func() (err error) {
			conn, err = (&net.Dialer{KeepAlive: 5 * time.Second}).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	client := l.startApp(config)
	h.ThereAndBack(client, func(primary *drivertest.Server) {
		l.Command(machines[primary].Arrive...)
		for _, replica := range h.Replicas() {
			l.Command(machines[replica].Leave...)
		}
		wantAddressAt(primary)
	})
	h.JudgeClient("there and back", client)

	client = l.startApp(config)
	h.AwaitWrites(client)
	h.LoseSuccessor()
	wantAddressAt(first)
	h.JudgeClient("the successor is killed", client)

	// An old primary that reboots after its release must not take the address, although nobody has it yet.
	client = l.startApp(config)
	h.AwaitWrites(client)
	run := h.FreezeAt(first, "after released", second)
	boot(first)
	wantAddressAt()
	h.Agents[first.Name].Thaw()
	h.AwaitDone(run)
	forget(second)
	for _, m := range l.members {
		boot(m.Server)
	}
	wantAddressAt(second)
	h.JudgeClient("reboots", client)
	h.Judge()

	// A person moves the address while its owner is off. That one then takes it neither beside the new owner, nor later.
	forget(second)
	l.Command(machines[first].setUp...)
	boot(second)
	wantAddressAt(first)
	forget(first)
	boot(second)
	wantAddressAt()
}

// valueOf returns the value of a key in a unit file.
func valueOf(unit, key string) string {
	return regexp.MustCompile("(?m)^" + key + "=(.*)$").FindStringSubmatch(unit)[1]
}
