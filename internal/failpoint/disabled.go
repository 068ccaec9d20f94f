//go:build !failpoints

package failpoint

import (
	"context"
	"net"
	"time"
)

// Point is a place at which a test can kill or stop the process.
func Point(string) {}

// Dial returns dial unchanged. With the failpoints tag, it lets a test disconnect this process from the peer.
func Dial(_ string, dial func(context.Context, string, string) (net.Conn, error)) func(context.Context, string, string) (net.Conn, error) {
	return dial
}

// Wall returns the current time. With the failpoints tag, a test can shift it.
func Wall() time.Time { return time.Now() }

// Wrap returns v unchanged. With the failpoints tag, it may return a replacement.
func Wrap[T any](_ string, v T) T { return v }
