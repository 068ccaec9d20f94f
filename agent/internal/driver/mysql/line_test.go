//go:build outside

package mysql

import (
	"io"
	"net"
	"sync/atomic"
)

// line passes connections on to a server.
type line struct {
	end      *node        // has the port at which the line begins
	accepted atomic.Int64 // connections so far
	silent   atomic.Int64 // the connection that drops all that the server sends
}

func newLine(l *lab, to *node) *line {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.Must(err)
	l.Cleanup(func() { _ = listener.Close() })
	n := &line{end: &node{port: listener.Addr().(*net.TCPAddr).Port}}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go n.carry(near, to.address(), n.accepted.Add(1))
		}
	}()
	return n
}

// silence silences the first connection, and keeps it open.
func (n *line) silence() { n.silent.Store(1) }

func (n *line) carry(near net.Conn, address string, number int64) {
	defer near.Close()
	far, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	}()
	for buffer := make([]byte, 1<<14); ; {
		size, err := far.Read(buffer)
		if err != nil {
			return
		}
		if n.silent.Load() != number {
			_, _ = near.Write(buffer[:size]) // the other direction ends the connection
		}
	}
}
