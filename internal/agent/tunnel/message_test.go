package tunnel

import (
	"bufio"
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

func FuzzReadMessage(f *testing.F) {
	for _, seed := range []string{"{\"id\":1,\"size\":2}\n{}", "{\"ping\":true}\n", "{\"size\":-1}\n", "{\"size\":99999999999}\n", "{\"size\":3}\nx", "\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		m, err := readMessage(bufio.NewReaderSize(bytes.NewReader(input), maxLine))
		if err == nil && (len(m.body) != m.Size || !bytes.Contains(input, m.body)) {
			t.Errorf("%+v is read from %q", m, input)
		}
	})
}

type countedWrites struct {
	net.Conn
	writes atomic.Int64
}

func (c *countedWrites) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestMessagesThatAreSentDuringAWriteLeaveInOneBatch(t *testing.T) {
	near, far := net.Pipe() // a write blocks until it is read
	counted := &countedWrites{Conn: near}
	c := newChannel(counted, time.Minute)
	ended := make(chan error)
	go func() { ended <- c.run(func(*message) error { return nil }) }()
	const sent = 1000
	for id := range uint64(sent) {
		c.send(&message{ID: id, body: []byte{byte(id)}})
	}
	in := bufio.NewReaderSize(far, maxLine)
	for id := range uint64(sent) {
		if m, err := readMessage(in); err != nil || m.ID != id || m.body[0] != byte(id) {
			t.Fatalf("message %d is %+v: %v", id, m, err)
		}
	}
	if writes := counted.writes.Load(); writes > 2 {
		t.Errorf("%d messages took %d writes", sent, writes)
	}
	_ = far.Close()
	<-ended
	if c.send(&message{}) {
		t.Error("a closed channel takes a message")
	}
}
