package client_test

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// switchedOff returns an address that neither accepts nor refuses connections, because its backlog is full.
func switchedOff(t *testing.T) string {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err := errors.Join(err, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), syscall.Listen(socket, 0)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(socket) })
	bound, _ := syscall.Getsockname(socket)
	address := fmt.Sprint("127.0.0.1:", bound.(*syscall.SockaddrInet4).Port)
	only, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = only.Close() })
	return address
}

func TestACallLeavesAServerThatIsOffBeforeItsDialTimesOut(t *testing.T) {
	_, url := plane(t)
	var log bytes.Buffer
	c := connect(t, switchedOff(t), url)
	c.Log = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Debug})
	if _, err := c.Freezes(t.Context()); err != nil || !strings.Contains(log.String(), "has not accepted the connection in time") {
		t.Errorf("want the second server's answer after the short timeout; got %v\n%s", err, &log)
	}
}
