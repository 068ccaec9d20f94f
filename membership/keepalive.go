package membership

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setKeepalive makes the kernel close the connection if the remote machine is silent for the given duration. It returns
// false if conn is not based on TCP, or the options cannot be set.
func setKeepalive(conn any, silence time.Duration) bool {
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		wrapped, ok := conn.(interface{ NetConn() net.Conn })
		return ok && setKeepalive(wrapped.NetConn(), silence)
	}
	// The kernel sends the first probe after half of the silence timeout, and further probes at least a second apart. TCP_USER_TIMEOUT
	// decides when it gives up, both for probes and for unacknowledged data. See tcp(7).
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
