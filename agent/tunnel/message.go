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
	// maxBody bounds the body of a message, and maxLine the rest.
	maxBody = wire.MaxAnswer
	maxLine = 64 << 10
	// maxBatch is how many bytes may wait to be written before senders wait too.
	maxBatch = 1 << 20
)

// message is a request to an agent, its answer, or a control message of the link. It is sent as a line of JSON, followed by Size bytes.
type message struct {
	ID     uint64 `json:"id,omitempty"`     // of a request, and of its answer
	Ping   bool   `json:"ping,omitempty"`   // answered with a ping
	Cancel bool   `json:"cancel,omitempty"` // nobody waits for the answer any more

	address
	Method string `json:"method,omitempty"`
	Path   string `json:"path,omitempty"` // with the query

	Status int `json:"status,omitempty"`
	// Error says why there is no answer. The agent may have acted anyway, unless NotSent is set.
	Error   string `json:"error,omitempty"`
	NotSent bool   `json:"not_sent,omitempty"`
	// Away is set if the replica is stopping. The error then says nothing about the agent.
	Away bool `json:"away,omitempty"`

	Size int `json:"size,omitempty"`
	body []byte
}

// readMessage reads one message. The buffer of from has maxLine bytes.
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

// channel carries the messages of a link in both directions. Messages that are sent during one write leave together in the next.
type channel struct {
	conn    net.Conn
	silence time.Duration // after which a read or a write fails
	in      *bufio.Reader

	mu      sync.Mutex
	changed *sync.Cond // of batch and closed
	batch   []byte
	closed  bool
}

func newChannel(conn net.Conn, silence time.Duration) *channel {
	c := &channel{conn: conn, silence: silence}
	c.in, c.changed = bufio.NewReaderSize(c, maxLine), sync.NewCond(&c.mu)
	return c
}

// Read reads from the connection with a deadline. It feeds the buffered reader in.
func (c *channel) Read(p []byte) (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(c.silence)) // the read fails too
	return c.conn.Read(p)
}

// run writes what is sent and delivers what is read, until the connection fails or deliver does. It closes the connection.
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
		runtime.Gosched() // whoever is about to send joins this batch
		c.mu.Lock()
		closed := c.closed
		batch, c.batch = c.batch, batch[:0]
		c.mu.Unlock()
		c.changed.Broadcast()
		if closed {
			return
		}
		_ = c.conn.SetWriteDeadline(time.Now().Add(c.silence)) // the write fails too
		if _, err := c.conn.Write(batch); err != nil {
			return
		}
	}
}

// send adds a message to the next batch. If it returns false, no part of the message leaves.
func (c *channel) send(m *message) bool {
	m.Size = len(m.body)
	line, _ := json.Marshal(m) // texts and numbers only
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
