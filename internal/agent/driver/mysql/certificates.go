package mysql

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"net"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// noAccount is the user name for a connection that is not verified. It explains the refusal in the server's log.
const noAccount = "repliagent-certificate-check"

// Certificates logs in, because the server blocks a host after max_connect_errors connections that end before their login. A failed
// verification ends a connection in that way too. So while the server presents a certificate that has failed, the driver skips the
// verification, and sends neither its user nor its password.
func (m *mysql) Certificates(ctx context.Context) []driver.Presented {
	settings := m.settingsFor(m.config.Address)
	if settings.TLS == nil {
		return nil
	}
	verify, unverifiedCert := settings.TLS.VerifyConnection, m.unverifiedCert.Load()
	if unverifiedCert != nil {
		settings.User, settings.Passwd, settings.TLS.InsecureSkipVerify, verify = noAccount, "", true, nil
	}
	var chain []*x509.Certificate
	var failure error
	settings.TLS.VerifyConnection = func(state tls.ConnectionState) error {
		chain = state.PeerCertificates
		if verify != nil {
			failure = verify(state)
		}
		return failure
	}
	connector, _ := gomysql.NewConnector(settings) // cannot fail with these settings
	conn, err := connector.Connect(ctx)
	if err == nil {
		_ = conn.Close()
	} else if failed, is := errors.AsType[*tls.CertificateVerificationError](err); is {
		chain, failure = failed.UnverifiedCertificates, failed
	}
	if failure != nil {
		m.unverifiedCert.Store(chain[0])
	} else if len(chain) > 0 && !chain[0].Equal(unverifiedCert) {
		m.unverifiedCert.Store(nil)
	}
	return []driver.Presented{{Port: driver.ClientPort, Chain: chain}}
}

// startTLS asks the server to switch a new connection to TLS. It does so only over loopback, where max_connect_errors does not apply.
func startTLS(conn net.Conn) error {
	if at, isTCP := conn.RemoteAddr().(*net.TCPAddr); !isTCP || !at.IP.IsLoopback() {
		return errors.New("the address is not local")
	}
	var header [4]byte
	if _, err := io.ReadFull(conn, header[:]); err != nil {
		return err
	}
	if _, err := io.CopyN(io.Discard, conn, int64(binary.LittleEndian.Uint16(header[:]))); err != nil { // the greeting
		return err
	}
	const length, sequence, protocol41, ssl, utf8 = 32, 1, 0x200, 0x800, 33
	request := [4 + length]byte{0: length, 3: sequence, 12: utf8}
	binary.LittleEndian.PutUint32(request[4:], protocol41|ssl)
	_, err := conn.Write(request[:])
	return err
}
