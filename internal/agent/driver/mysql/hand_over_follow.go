package mysql

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
)

// TryReplication implements handover.Server.
func (m *mover) TryReplication(ctx context.Context, address string) error {
	own, err := m.identify(ctx, m.config.Address)
	if err == nil {
		own.Links, err = own.readLinks(ctx)
	}
	if err != nil {
		return err
	}
	switch {
	case m.file().ReplicationTLS != nil:
		err = m.logInAsReplica(ctx, address, true)
	case own.link() != nil:
		err = m.logInAsReplica(ctx, address, own.link().is("source_ssl_allowed"))
	default:
		m.offersTLS.Delete(address)
		_, err = m.encryptsTo(ctx, address)
	}
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case deniesAccess(err):
		return new(handover.Denial("the replication login is refused: %s", err).
			Advise("correct datastore.hand_over.replication, or %s", grantAdvice))
	case unverified || errors.Is(err, gomysql.ErrNoTLS):
		return new(handover.Refusal("TLS fails: %s", err).Advise("correct that server's certificate, or datastore.hand_over.replication.tls"))
	}
	return err
}

// encryptsTo reports whether a server offers TLS. If the agent's file says nothing of TLS, a replica keeps its own settings, and the old
// primary, which has none, encrypts if it can.
func (m *mover) encryptsTo(ctx context.Context, address string) (bool, error) {
	if offers, known := m.offersTLS.Load(address); known {
		return offers.(bool), nil
	}
	err := m.logInAsReplica(ctx, address, true)
	offers := !errors.Is(err, gomysql.ErrNoTLS)
	if !offers {
		err = m.logInAsReplica(ctx, address, false)
	}
	if err == nil {
		m.offersTLS.Store(address, offers)
	}
	return offers, err
}

// logInAsReplica tests the replication login and its privilege.
func (m *mover) logInAsReplica(ctx context.Context, address string, encrypted bool) (err error) {
	login := m.file().Replication
	settings := gomysql.NewConfig()
	settings.Net, settings.Addr, settings.User = "tcp", address, login.User
	settings.DialFunc = func(ctx context.Context, _, address string) (net.Conn, error) {
		return m.config.DialPlain(ctx, address)
	}
	if settings.Passwd, err = login.Password(); err != nil {
		return err
	}
	if files := m.file().ReplicationTLS; files != nil {
		if settings.TLS, err = files.Load(); err != nil {
			return new(handover.Refusal("%s", err).Advise("correct datastore.hand_over.replication.tls"))
		}
		settings.TLS = settings.TLS.Clone()
		settings.TLS.ServerName, _, _ = net.SplitHostPort(address)
	} else if encrypted {
		settings.TLS = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // like a replica without a CA
	}
	return withSession(ctx, settings, func(source *server) error {
		missing, err := source.missingRights(ctx, replicationRight)
		if err == nil && len(missing) > 0 {
			return new(handover.Denial("the user %s lacks the privilege %s", login.User, replicationRight).Advise(grantAdvice))
		}
		return err
	})
}

// Follow implements handover.Server. A replica keeps its delay, its filters and the name of its connection.
func (m *mover) Follow(ctx context.Context, move handover.Move, address, position string) error {
	successor := handover.DetailsOf[details](move.Successor)
	return m.change(ctx, move, func(ctx context.Context, own *admin) (err error) {
		switch {
		case move.Self == move.Primary.Node:
			err = m.demote(ctx, own, move, address, position)
			m.dismissClients(ctx, own, move)
		case own.link() == nil:
			err = reason.Errorf("somebody has removed its source").Advise("unless it has taken writes, make it a replica of %s", move.Successor.Node)
		case !own.isHeadingFor(address):
			err = m.changeSource(ctx, own, address, nil)
		}
		if err != nil {
			return err
		}
		return own.awaitSource(ctx, successor.ServerID)
	})
}

// isHeadingFor reports whether the server replicates from an address, or is about to. After a failed attempt to connect, it would sleep.
func (s *server) isHeadingFor(address string) bool {
	return s.link() != nil && s.sourceAddress() == address && len(s.threads()) == 2 && s.link().number("last_io_errno") == 0
}

// demote makes the old primary a replica, if it has exactly the writes up to its final position.
func (m *mover) demote(ctx context.Context, own *admin, move handover.Move, address, position string) error {
	now, err := m.keepFence(ctx, own, position)
	if err != nil {
		return err
	}
	final, _ := now.parsePosition(position) // keepFence has parsed it
	if !now.includes(final) {               // a replica skips the transactions with its own server_id
		return reason.Errorf("it has lost its own last writes, probably in a crash, and replication would not bring them back").
			Advise("load a new copy from %s, and make it a replica of that server", move.Successor.Node)
	}
	primary, successor := handover.DetailsOf[details](move.Primary), handover.DetailsOf[details](move.Successor)
	// As a source, it would make its applier wait for acknowledgements. No commit of a client is waiting any more.
	scope := own.choose("GLOBAL", "PERSIST")
	if own.spelled(semiSyncSource) != "" && (primary.SemiSync.Source || own.is(semiSyncSource)) {
		if err := own.setSemiSync(ctx, scope, semiSyncSource, false); err != nil {
			return err
		}
	}
	if own.spelled(semiSyncReplica) != "" && primary.SemiSync.Source {
		if err := own.setSemiSync(ctx, scope, semiSyncReplica, true); err != nil {
			return err
		}
	}
	if own.isHeadingFor(address) {
		return nil
	}
	first, err := m.firstLink(ctx, own, address, successor)
	if err != nil {
		return err
	}
	if own.isMaria() {
		if err := own.resumeAfterOwnWrites(ctx); err != nil {
			return fmt.Errorf("set its position as a replica: %w", err)
		}
	}
	return m.changeSource(ctx, own, address, first)
}

// resumeAfterOwnWrites makes MariaDB count its own writes as applied. MASTER_DEMOTE_TO_SLAVE does the same, but only from 10.10.
func (s *server) resumeAfterOwnWrites(ctx context.Context) error {
	if err := s.controlThreads(ctx, "STOP", s.threads()); err != nil {
		return err
	}
	now, err := s.readProgress(ctx)
	if err != nil {
		return err
	}
	return s.exec(ctx, "SET GLOBAL gtid_slave_pos = ?", latestGTIDs(now.Written, now.Applied))
}

// dismissClients closes the sessions at the old primary, whose clients would otherwise stay. It does so once, even if the server cannot
// follow yet, and leaves administrators alone.
func (m *mover) dismissClients(ctx context.Context, own *admin, move handover.Move) {
	if m.dismissed.Load() != move.ID && m.closeSessions(ctx, own, cmp.Or(m.file().Admin.User, defaultAdmin)) == nil {
		m.dismissed.Store(move.ID)
	}
}

// linkOption is an option of CHANGE REPLICATION SOURCE, in MySQL's spelling. Its value is a string, a number or a keyword.
type linkOption struct {
	name  string
	value any
}

// keyword is a constant that is not quoted.
type keyword string

// firstLink returns the options that only the old primary lacks. It retries as the successor did.
func (m *mover) firstLink(ctx context.Context, own *admin, address string, successor details) ([]linkOption, error) {
	options := []linkOption{{"SOURCE_CONNECT_RETRY", max(1, successor.Link.ConnectRetry)}}
	if own.isMaria() {
		options = append(options, linkOption{"SOURCE_USE_GTID", keyword("slave_pos")})
	} else {
		options = append(options, linkOption{"SOURCE_AUTO_POSITION", 1}, linkOption{"SOURCE_RETRY_COUNT", max(0, successor.Link.RetryCount)})
	}
	if m.file().ReplicationTLS != nil {
		return options, nil
	}
	encrypts, err := m.encryptsTo(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("log in to %s: %w", address, err)
	}
	return append(options, linkOption{"SOURCE_SSL", encrypts}, linkOption{"SOURCE_SSL_VERIFY_SERVER_CERT", encrypts && successor.Link.Verifies}), nil
}

// changeSource makes the server replicate from an address, with the login and the TLS settings of the agent's file.
func (m *mover) changeSource(ctx context.Context, own *admin, address string, options []linkOption) error {
	host, portText, _ := net.SplitHostPort(address)
	port, err := strconv.Atoi(portText)
	if err != nil {
		return fmt.Errorf("%s has no port number", address)
	}
	password, err := m.file().Replication.Password()
	if err != nil {
		return err
	}
	options = append(options, []linkOption{{"SOURCE_HOST", host}, {"SOURCE_PORT", port}, {"SOURCE_USER", m.file().Replication.User}, {"SOURCE_PASSWORD", password}}...)
	if files := m.file().ReplicationTLS; files != nil {
		options = append(options, []linkOption{{"SOURCE_SSL", true}, {"SOURCE_SSL_VERIFY_SERVER_CERT", !files.OnlyCA},
			{"SOURCE_SSL_CA", files.CAFile}, {"SOURCE_SSL_CERT", files.CertFile}, {"SOURCE_SSL_KEY", files.KeyFile}}...)
	} else if !own.isMaria() { // without TLS, caching_sha2_password needs that key
		options = append(options, linkOption{"GET_SOURCE_PUBLIC_KEY", true})
	}
	if err := own.controlThreads(ctx, "STOP", own.threads()); err != nil {
		return fmt.Errorf("stop its replication: %w", err)
	}
	statement, args := own.changeStatement(options)
	err = own.exec(ctx, statement, args...)
	if refusal, refused := errors.AsType[*gomysql.MySQLError](err); refused { // its text may quote the password
		return fmt.Errorf("the server refuses to change its source, with error %d", refusal.Number)
	} else if err != nil {
		return fmt.Errorf("change its source: %w", err)
	}
	if err := own.controlThreads(ctx, "START", []string{receiver, applier}); err != nil {
		return fmt.Errorf("start its replication: %w", err)
	}
	return nil
}

func (s *server) changeStatement(options []linkOption) (statement string, args []any) {
	var parts []string
	for _, o := range options {
		if word, isKeyword := o.value.(keyword); isKeyword {
			parts = append(parts, o.name+" = "+string(word))
		} else {
			parts, args = append(parts, o.name+" = ?"), append(args, o.value)
		}
	}
	list := strings.Join(parts, ", ")
	older := strings.ReplaceAll(list, "SOURCE", "MASTER")
	switch {
	case s.isMaria():
		return "CHANGE MASTER ? TO " + older, append([]any{s.channel()}, args...)
	case !s.atLeast(8, 0, 23):
		return "CHANGE MASTER TO " + older + " FOR CHANNEL ?", append(args, s.channel())
	}
	return "CHANGE REPLICATION SOURCE TO " + list + " FOR CHANNEL ?", append(args, s.channel())
}

// awaitSource waits until the server receives the binary log of the source with a server_id. A source names its log file only after it
// has accepted the replica's position.
func (a *admin) awaitSource(ctx context.Context, id string) (err error) {
	const timeout, interval = 2 * time.Second, 5 * time.Millisecond
	for began := time.Now(); ; {
		if a.Links, err = a.readLinks(ctx); err != nil {
			return err
		}
		link := a.link()
		fault := linkFault(link)
		switch {
		case link == nil:
			return errors.New("somebody has changed its source")
		case fault == nil && a.follows(id) && link["source_log_file"] != "":
			return a.syncSettings()
		case time.Since(began) < timeout && retry.Sleep(ctx, interval):
		case fault != nil:
			return fault
		default:
			return errors.New("it has not received the binary log of that server yet")
		}
	}
}
