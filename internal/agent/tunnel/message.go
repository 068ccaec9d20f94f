package tunnel

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// maxBody limits the body of a message, and maxLine limits its JSON header.
	maxBody = wire.MaxAnswer
	maxLine = 64 << 10
	// maxBatch is the size of the write buffer at which senders block.
	maxBatch = 1 << 20
)

// message is a request to an agent, its answer, or a control message of the link. It is sent as a line of JSON, followed by Size bytes.
type message struct {
	ID     uint64 `json:"id,omitempty"`     // pairs a request with its response
	Ping   bool   `json:"ping,omitempty"`   // true for a ping, which the receiver answers with another ping
	Cancel bool   `json:"cancel,omitempty"` // true if the sender no longer waits for the response

	address
	Method string `json:"method,omitempty"`
	Path   string `json:"path,omitempty"` // includes the query string

	Status int `json:"status,omitempty"`
	// Error says why there is no answer. The agent may have acted anyway, unless NotSent is set.
	Error   string `json:"error,omitempty"`
	NotSent bool   `json:"not_sent,omitempty"`
	// Away is set if the replica is stopping. The error then says nothing about the agent.
	Away bool `json:"away,omitempty"`

	Size int `json:"size,omitempty"`
	body []byte
}

// readMessage reads one message. The reader's buffer must hold maxLine bytes.
func readMessage(from *bufio.Reader) (*message, error) {
	line, err := from.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	m := &message{}
	if err := json.Unmarshal(line, m); err != nil {
		return nil, fmt.Errorf("a message is not valid: %w", err)
	}
	if m.Size < 0 || m.Size > maxBody {
		return nil, fmt.Errorf("a message has %d bytes; at most %d are allowed", m.Size, maxBody)
	}
	m.body = make([]byte, m.Size)
	if _, err := io.ReadFull(from, m.body); err != nil {
		return nil, err
	}
	return m, nil
}

// channel carries the messages of a link in both directions. Messages that are queued during one write are batched into the next write.
type channel struct {
	conn    net.Conn
	silence time.Duration // the timeout for reads and writes
	in      *bufio.Reader

	mu      sync.Mutex
	changed *sync.Cond // signalled when the field batch or the field closed changes
	batch   []byte
	closed  bool
}

func newChannel(conn net.Conn, silence time.Duration) *channel {
	c := &channel{conn: conn, silence: silence}
	c.in, c.changed = bufio.NewReaderSize(c, maxLine), sync.NewCond(&c.mu)
	return c
}

// Read reads from the connection with a deadline. It is the source of the buffered reader c.in.
func (c *channel) Read(p []byte) (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(c.silence)) // if this fails, so does the read
	return c.conn.Read(p)
}

// run writes queued messages, and passes incoming messages to deliver(). When the connection or deliver() fails, it closes the
// connection and returns.
func (c *channel) run(deliver func(*message) error) error {
	var writing sync.WaitGroup
	defer writing.Wait()
	defer c.close()
	writing.Go(c.write)
	for {
		m, err := readMessage(c.in)
		if err == nil {
			err = deliver(m)
		}
		if err != nil {
			return err
		}
	}
}

func (c *channel) write() {
	defer c.close()
	var batch []byte
	for {
		c.mu.Lock()
		for len(c.batch) == 0 && !c.closed {
			c.changed.Wait()
		}
		c.mu.Unlock()
		runtime.Gosched() // let other senders join this batch
		c.mu.Lock()
		closed := c.closed
		batch, c.batch = c.batch, batch[:0]
		c.mu.Unlock()
		c.changed.Broadcast()
		if closed {
			return
		}
		_ = c.conn.SetWriteDeadline(time.Now().Add(c.silence)) // if this fails, so does the write
		if _, err := c.conn.Write(batch); err != nil {
			return
		}
	}
}

// send adds a message to the next batch. If it returns false, no part of the message is sent.
func (c *channel) send(m *message) bool {
	m.Size = len(m.body)
	line, _ := json.Marshal(m) // encoding strings and numbers cannot fail
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.batch) > maxBatch && m.Size > 0 && !c.closed {
		c.changed.Wait()
	}
	if c.closed {
		return false
	}
	if len(c.batch) == 0 {
		c.changed.Broadcast()
	}
	c.batch = append(append(append(c.batch, line...), '\n'), m.body...)
	return true
}

func (c *channel) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.changed.Broadcast()
	_ = c.conn.Close()
}
