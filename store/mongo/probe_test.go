//go:build integration

package mongo_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// secondary starts a fake MongoDB secondary whose replica set has no other live member. Its certificate comes from a private CA. It
// returns the server's address and that CA.
func secondary(t *testing.T) (address string, roots *x509.CertPool) {
	t.Helper()
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	roots = x509.NewCertPool()
	roots.AddCert(certified.Certificate())
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: certified.TLS.Certificates})
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	address = listener.Addr().String()
	hello, err := bson.Marshal(bson.D{{Key: "ok", Value: 1}, {Key: "setName", Value: "rs0"}, {Key: "secondary", Value: true}, {Key: "isWritablePrimary", Value: false},
		{Key: "hosts", Value: bson.A{address}}, {Key: "me", Value: address}, {Key: "minWireVersion", Value: 0}, {Key: "maxWireVersion", Value: 21}})
	must(t, err)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go answerHello(conn, hello)
		}
	}()
	return address, roots
}

// answerHello responds to every MongoDB wire message with the same document, until the connection closes.
func answerHello(conn net.Conn, document []byte) {
	defer conn.Close()
	const query, reply, message = 2004, 1, 2013
	for header := make([]byte, 16); ; {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		if _, err := io.CopyN(io.Discard, conn, int64(binary.LittleEndian.Uint32(header))-16); err != nil {
			return
		}
		code, body := uint32(message), make([]byte, 5) // flags, and the kind of the section
		if binary.LittleEndian.Uint32(header[12:]) == query {
			code, body = reply, make([]byte, 20) // the header fields: flags, cursor ID, starting position, document count
			body[16] = 1
		}
		body = append(body, document...)
		answer := binary.LittleEndian.AppendUint32(nil, uint32(16+len(body)))
		answer = binary.LittleEndian.AppendUint32(answer, 0)
		answer = append(answer, header[4:8]...)
		answer = binary.LittleEndian.AppendUint32(answer, code)
		if _, err := conn.Write(append(answer, body...)); err != nil {
			return
		}
	}
}

func TestASetWithoutAPrimaryIsReportedThroughAPrivateAuthority(t *testing.T) {
	at, roots := secondary(t)
	config := address{"mongodb://" + at + "/?replicaSet=rs0&serverSelectionTimeoutMS=300", "replicante"}.config(time.Hour)
	config.TLS = func() *tls.Config { return &tls.Config{RootCAs: roots} }
	s, err := mongo.Open(config)
	must(t, err)
	defer s.Close()
	if _, err := s.Check(soon(t)); !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), at+" answers: the set has no primary") {
		t.Errorf("check: %v", err)
	}
}

// countedConn counts the messages that a fake server sends.
type countedConn struct {
	net.Conn
	sent int
}

// Write ends the conversation at the second answer.
func (c *countedConn) Write(message []byte) (int, error) {
	if c.sent++; c.sent == 2 {
		return 0, io.EOF
	}
	return c.Conn.Write(message)
}

// A call can miss the driver's first heartbeat. It then needs the second one before its 10 s are over.
func TestASecondHeartbeatComesBeforeACallGivesUp(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	s, err := mongo.Open(address{"mongodb://" + listener.Addr().String(), "replicante"}.config(time.Hour))
	must(t, err)
	defer s.Close()
	conn, err := listener.Accept()
	must(t, err)
	must(t, conn.SetDeadline(time.Now().Add(8*time.Second)))
	hello, err := bson.Marshal(bson.M{"ok": 1, "minWireVersion": 0, "maxWireVersion": 21})
	must(t, err)
	monitor := &countedConn{Conn: conn}
	if answerHello(monitor, hello); monitor.sent != 2 {
		t.Errorf("want two heartbeats within 8 s; got %d", monitor.sent)
	}
}
