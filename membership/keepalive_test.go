package membership

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// connect returns both ends of a TCP connection.
func connect(t *testing.T) (ours, theirs *net.TCPConn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = dialed.Close()
		_ = accepted.Close()
	})
	return dialed.(*net.TCPConn), accepted.(*net.TCPConn)
}

// cutOff makes the kernel drop every packet to a connection, as if its machine had lost power.
func cutOff(t *testing.T, conn *net.TCPConn) {
	t.Helper()
	raw, err := conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	var failed error
	err = raw.Control(func(descriptor uintptr) {
		failed = unix.SetsockoptSockFprog(int(descriptor), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &dropAll})
	})
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
}

func TestKeepaliveFailsAConnectionWhoseOtherMachineIsGone(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		last string // data to send after the machine is gone
	}{{"while nothing is sent", ""}, {"while data is not acknowledged", "{}\n"}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			ours, theirs := connect(t)
			if !setKeepalive(tls.Client(ours, &tls.Config{MinVersion: tls.VersionTLS13}), minRelayTTL) {
				t.Fatal("it cannot be set")
			}
			cutOff(t, theirs)
			if _, err := ours.Write([]byte(c.last)); err != nil {
				t.Fatal(err)
			}
			if err := ours.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
				t.Fatal(err)
			}
			if n, err := ours.Read(make([]byte, 1)); !errors.Is(err, syscall.ETIMEDOUT) {
				t.Errorf("want ETIMEDOUT; got %d, %v", n, err)
			}
		})
	}
}

func TestKeepaliveIsForTCP(t *testing.T) {
	ours, _ := net.Pipe()
	if setKeepalive(ours, time.Minute) || setKeepalive(tls.Client(ours, &tls.Config{MinVersion: tls.VersionTLS13}), time.Minute) {
		t.Error("it was set on a pipe")
	}
}
