//go:build outside

package mysql

import (
	"io"
	"net"
	"sync/atomic"
)

// proxy forwards TCP connections to a server.
type proxy struct {
	end      *node        // a placeholder node that has the proxy's port
	accepted atomic.Int64 // connections so far
	silent   atomic.Int64 // the number of the connection whose responses are dropped
}

func newProxy(l *lab, to *node) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.Must(err)
	l.Cleanup(func() { _ = listener.Close() })
	n := &proxy{end: &node{port: listener.Addr().(*net.TCPAddr).Port}}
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

// silence drops all further responses on the first connection, but keeps the connection open.
func (n *proxy) silence() { n.silent.Store(1) }

func (n *proxy) carry(near net.Conn, address string, number int64) {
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
			_, _ = near.Write(buffer[:size]) // if the client is gone, the goroutine above closes the connection
		}
	}
}
