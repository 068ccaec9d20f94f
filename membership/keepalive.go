package membership

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setKeepalive has the kernel fail a connection whose other machine has not answered for as long as silence. It is false if conn does not
// lead to a TCP connection.
func setKeepalive(conn any, silence time.Duration) bool {
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		wrapped, ok := conn.(interface{ NetConn() net.Conn })
		return ok && setKeepalive(wrapped.NetConn(), silence)
	}
	// The kernel asks after half of the time, and then every second or more. TCP_USER_TIMEOUT decides when it gives up, whether it waits for an
	// answer to that or for data to be acknowledged: see tcp(7).
	interval := max(silence/10, time.Second)
	if err := socket.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: silence / 2, Interval: interval, Count: 5}); err != nil {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	var failed error
	err = raw.Control(func(descriptor uintptr) {
		failed = unix.SetsockoptInt(int(descriptor), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence/time.Millisecond))
	})
	return err == nil && failed == nil
}
