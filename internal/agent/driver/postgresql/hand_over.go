package postgresql

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// mover is the driver's part of a hand-over. This file has the steps of the replicas, and hand_over_fence.go those of the primary.
type mover struct {
	*postgresql
	file *driver.HandOverConfig

	// copied is the last try of refreshPassword.
	copied struct {
		password string
		at       time.Time
	}

	mu      sync.Mutex // no other lock is taken while mu is held
	admin   *admin     // nil until it is needed
	restart *restart   // the last one that was ordered, or nil
}

var (
	_ driver.Mover        = (*postgresql)(nil)
	_ driver.MemberFinder = (*postgresql)(nil)
)

func (p *postgresql) Moving() handover.Server { return p.mover }

func (m *mover) close() {
	m.mu.Lock()
	admin, restart := m.admin, m.restart
	m.mu.Unlock()
	if admin != nil {
		admin.Close()
	}
	restart.abandon()
}

func (p *postgresql) FindMembers(ctx context.Context) ([]string, error) {
	primary, err := readServer(ctx, p.own())
	if err != nil {
		return nil, err
	}
	addresses := slices.Clone(p.peers)
	if primary.Standby {
		chain, err := p.chainAbove(ctx, primary)
		if err != nil {
			return nil, err
		}
		primary = chain[len(chain)-1]
		addresses = append(addresses, primary.Address)
	}
	for _, to := range primary.standbys() {
		if to.Host == "" || len(p.peers) > 0 {
			continue
		}
		address := pg.JoinAddress(to.Host, primary.Settings["port"])
		if found, err := readServer(ctx, p.servers.Get(address)); slices.Contains(addresses, address) || err == nil && !found.Standby {
			return nil, fmt.Errorf("several of them run on %s, and PostgreSQL does not know their ports", to.Host)
		}
		addresses = append(addresses, address)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses), nil
}

// longWriteQuery returns when the oldest statement began that has been writing, or building an index, for a while.
const longWriteQuery = `SELECT extract(epoch FROM min(query_start))::bigint FROM pg_stat_activity WHERE backend_type = 'client backend' AND state = 'active'
 AND query_start < now() - interval '10s' AND wait_event IS DISTINCT FROM 'SyncRep'
 AND (backend_xid IS NOT NULL OR pid IN (SELECT pid FROM pg_stat_progress_create_index))`

// addLongWrite reports a statement on a primary that its hand-over would roll back.
func (m *mover) addLongWrite(ctx context.Context, f *driver.Facts) error {
	answer, err := m.own().Run(ctx, longWriteQuery)
	if since, _ := strconv.ParseInt(string(answer), 10, 64); since > 0 {
		f.AddWork(record.WorkLongWrite, time.Unix(since, 0), reason.Text("a long write or a change of the schema").
			Advise("If the run goes on now, that statement is rolled back. See pg_stat_activity."))
	}
	return err
}

const identityQuery = `SELECT json_build_object('System', (SELECT system_identifier::text FROM pg_control_system()),
 'Started', extract(epoch FROM pg_postmaster_start_time())::text, 'Standby', pg_is_in_recovery())`

// id is the server's handover.Peer.ID.
func (s *server) id() string { return s.System + "/" + s.Started }

func (m *mover) Ask(ctx context.Context, address string) (handover.Peer, error) {
	var s server
	answer, err := m.servers.Get(address).Run(ctx, identityQuery)
	if err == nil {
		err = json.Unmarshal(answer, &s)
	}
	if err != nil {
		return handover.Peer{}, refusalOf(m.adviseRule(ctx, address, err), "check datastore.user and its password")
	}
	return handover.Peer{ID: s.id(), Leads: !s.Standby}, nil
}

// refusalOf turns a rejected login into a lasting problem. The advice is for an error that has none.
func refusalOf(err error, advice string) error {
	if !pg.RefusesLogin(err) {
		return err
	}
	why := reason.Of(err).Value()
	return new(handover.Denial("%s", why.Cause).Advise("%s", cmp.Or(why.Advice, advice)))
}

func (m *mover) TryReplication(ctx context.Context, address string) error {
	c := m.config
	password, err := m.file.Replication.Password()
	if err != nil {
		return err
	}
	c.User, c.Password, c.TLS = m.file.Replication.User, password, &tls.Config{InsecureSkipVerify: true} // as with sslmode=prefer
	if given := m.file.ReplicationTLS; given != nil {
		if c.TLS, err = given.Load(); err != nil {
			return new(handover.Refusal("datastore.hand_over.replication.tls cannot be used: %s", err))
		}
	}
	err = pg.NewClient(c, address).TryReplication(ctx)
	if err != nil && m.file.ReplicationTLS == nil {
		c.TLS = nil
		if plain := pg.NewClient(c, address).TryReplication(ctx); plain == nil || !pg.RefusesLogin(err) {
			err = plain
		}
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return new(handover.Refusal("%s", err).Advise("correct that certificate, or datastore.hand_over.replication.tls"))
	}
	return refusalOf(err, fmt.Sprintf("check the password of %s, and that pg_hba.conf of each member admits it to the database replication from all others", c.User))
}

// A position is a byte offset in the WAL.
const (
	flushedQuery  = `SELECT pg_current_wal_flush_lsn() - '0/0'`
	replayedQuery = `SELECT coalesce(pg_last_wal_replay_lsn(), CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END) - '0/0'`
)

func (m *mover) Position(ctx context.Context) (string, error) {
	position, err := m.own().Run(ctx, flushedQuery)
	return string(position), err
}

func (m *mover) HasApplied(ctx context.Context, address, position string) (bool, error) {
	wanted, err := strconv.ParseUint(position, 10, 64)
	if err != nil {
		return false, errors.New("the position is not valid")
	}
	answer, err := m.servers.Get(address).Run(ctx, replayedQuery)
	replayed, _ := strconv.ParseUint(string(answer), 10, 64) // after an error it is 0
	return err == nil && replayed >= wanted, err
}

// poll calls try() until it succeeds or the timeout has passed, and returns its last error. It is quick at first, because clients wait.
func poll(ctx context.Context, timeout time.Duration, try func(context.Context) error) (last error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for began := time.Now(); ; {
		err := try(ctx)
		if err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		if err == nil || !retry.Sleep(ctx, pollPause(began)) {
			return last
		}
	}
}

func pollPause(began time.Time) time.Duration {
	return min(max(time.Since(began)/50, 2*time.Millisecond), 100*time.Millisecond)
}

// stepTimeout is how long a step waits for its effect. Package handover then repeats it.
const stepTimeout = 5 * time.Second

func (m *mover) Prepare(ctx context.Context, move handover.Move) error {
	a, err := m.asAdmin(ctx)
	switch {
	case err != nil:
		return err
	case move.Self == move.Primary.Node:
		return checkpointTwice(ctx, a)
	case move.Self == move.Successor.Node:
		return createSlots(ctx, a, move)
	}
	// A slot of the successor keeps the WAL from its last restart point on, which a follower must have reached.
	answer, err := m.servers.Get(m.ownSource(ctx)).Run(ctx, flushedQuery)
	flushed, _ := strconv.ParseInt(string(answer), 10, 64)
	return cmp.Or(err, poll(ctx, 2*stepTimeout, func(ctx context.Context) error {
		own, err := readServer(ctx, m.own())
		if err == nil && own.Flushed < flushed {
			err = errors.New("it has not received the primary's latest WAL")
		}
		return err
	}))
}

// ownSource returns the address from which this standby streams, or its own.
func (m *mover) ownSource(ctx context.Context) string {
	if own, err := readServer(ctx, m.own()); err == nil && len(own.upstreams()) > 0 {
		return own.upstreams()[0]
	}
	return m.config.Address
}

// checkpointTwice leaves little for the checkpoint of the shutdown. A second one writes what has changed during a slow first one.
func checkpointTwice(ctx context.Context, a *admin) error {
	began := time.Now()
	if err := a.Checkpoint(ctx); err != nil || time.Since(began) < 100*time.Millisecond {
		return err
	}
	return a.Checkpoint(ctx)
}

// literal quotes a text for SQL, whatever standard_conforming_strings is.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`, "\x00", "").Replace(text) + "'"
}

func slotsNamed(names []string) string {
	quoted := []string{"NULL"}
	for _, name := range names {
		quoted = append(quoted, literal(name))
	}
	return " FROM pg_replication_slots WHERE slot_type = 'physical' AND slot_name IN (" + strings.Join(quoted, ", ") + ")"
}

// createSlots gives the successor a slot that keeps WAL for each of its future standbys. It replaces a slot that keeps none.
func createSlots(ctx context.Context, a *admin, move handover.Move) error {
	for _, name := range neededSlots(move) {
		_, err := a.Run(ctx, "SELECT pg_drop_replication_slot(slot_name)"+slotsNamed([]string{name})+" AND (restart_lsn IS NULL OR wal_status = 'lost')")
		if err == nil {
			_, err = a.Run(ctx, "SELECT pg_create_physical_replication_slot("+literal(name)+", true) WHERE NOT EXISTS (SELECT"+slotsNamed([]string{name})+")")
		}
		if err != nil {
			return fmt.Errorf("create the slot %s: %w", name, err)
		}
	}
	return nil
}

func (m *mover) CleanUp(ctx context.Context, move handover.Move) error {
	if move.Self != move.Successor.Node {
		return nil
	}
	own := detailsOf(move.Successor)
	created := slices.DeleteFunc(neededSlots(move), func(name string) bool { return own.slot(name).Keeps })
	return m.run(ctx, "SELECT pg_drop_replication_slot(slot_name)"+slotsNamed(created)+" AND NOT active")
}

// A promotion erases a standby's name and slot. These notes keep them until the server is a standby again.
const (
	noteName = driver.PersistentPrefix + "standby_name"
	noteSlot = driver.PersistentPrefix + "standby_slot"
)

func (m *mover) Promote(ctx context.Context, move handover.Move) error {
	if err := m.run(ctx, "SELECT pg_promote(false) WHERE pg_is_in_recovery()"); err != nil {
		return err
	}
	if err := m.awaitStartup(ctx, m.leads); err != nil {
		return err
	}
	own := detailsOf(move.Successor)
	if err := errors.Join(m.config.Notes.Set(noteName, own.Name), m.config.Notes.Set(noteSlot, own.Slot)); err != nil {
		return err
	}
	return m.run(ctx, "ALTER SYSTEM RESET primary_conninfo", "ALTER SYSTEM RESET primary_slot_name", "SELECT pg_reload_conf()")
}

// awaitStartup waits for a step of a standby's startup process. Whenever a stream ends, even for a promotion or a new timeline, that process
// may sleep for wal_retrieve_retry_interval, by default 5 s. A reload wakes it.
func (m *mover) awaitStartup(ctx context.Context, done func(context.Context) error) error {
	began, wake := time.Now(), 50*time.Millisecond
	return poll(ctx, stepTimeout, func(ctx context.Context) error {
		err := done(ctx)
		if err != nil && time.Since(began) > wake {
			wake = 2 * time.Since(began)
			_ = m.run(ctx, "SELECT pg_reload_conf()") // it only saves time
		}
		return err
	})
}

var errStandby = errors.New("the server is still a standby")

// leads returns nil if this node's server is a primary.
func (m *mover) leads(ctx context.Context) error {
	own, err := m.Ask(ctx, m.config.Address)
	if err == nil && !own.Leads {
		return errStandby
	}
	return err
}

func (m *mover) Follow(ctx context.Context, move handover.Move, address, position string) error {
	wasPrimary := move.Self == move.Primary.Node
	if wasPrimary {
		if err := m.awaitStandby(ctx, move); err != nil {
			return err
		}
	}
	if err := m.pointAt(ctx, move, address); err != nil {
		return err
	}
	if err := m.awaitStartup(ctx, func(ctx context.Context) error { return m.streamsFrom(ctx, address) }); err != nil || !wasPrimary {
		return err
	}
	var dead []string
	for _, replica := range move.Replicas() {
		dead = append(dead, detailsOf(replica).Slot)
	}
	if err := m.run(ctx, "SELECT pg_drop_replication_slot(slot_name)"+slotsNamed(dead)); err != nil {
		return fmt.Errorf("it streams, but a standby still uses one of its former slots: %w", err)
	}
	return nil
}

// passwordFile is in the data directory. A password in primary_conninfo could be read with the driver's usual login.
const passwordFile = "replicante.pgpass"

// pointAt sets a standby's source. Of its connection string it keeps what is neither an address nor a login.
func (m *mover) pointAt(ctx context.Context, move handover.Move, address string) error {
	a, err := m.asAdmin(ctx)
	if err != nil {
		return err
	}
	own, err := readServer(ctx, a.Client)
	if err != nil {
		return err
	}
	password, err := m.file.Replication.Password()
	if err != nil {
		return err
	}
	values, slot := conninfoValues(own.Settings["primary_conninfo"]), detailsOf(move.Own()).Slot
	if move.Self == move.Primary.Node {
		slot, values["application_name"] = slotOfPrimary(move), nameOfPrimary(move)
		if detailsOf(move.Successor).RequiresTLS {
			values["sslmode"] = "require"
		}
	}
	for _, key := range []string{"hostaddr", "password", "passfile", "service"} {
		delete(values, key)
	}
	values["host"], values["port"], _ = net.SplitHostPort(address) // the agent's file has only valid addresses
	values["user"] = m.file.Replication.User
	if t := m.file.ReplicationTLS; t != nil {
		values["sslmode"], values["sslrootcert"], values["sslcert"], values["sslkey"] = "verify-full", t.CAFile, t.CertFile, t.KeyFile
		if t.OnlyCA {
			values["sslmode"] = "verify-ca"
		}
	}
	if password != "" {
		values["passfile"] = filepath.Join(a.dataDir, passwordFile)
		if err := a.view.WriteFile(values["passfile"], passwordLine(password), 0o600); err != nil {
			return err
		}
	}
	return m.run(ctx, "ALTER SYSTEM SET primary_slot_name = "+literal(slot), "ALTER SYSTEM SET primary_conninfo = "+literal(formatConninfo(values)),
		"SELECT pg_reload_conf()")
}

func passwordLine(password string) []byte {
	return []byte("*:*:*:*:" + strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(password) + "\n")
}

// refreshPassword copies a new password into the passwordFile of a standby that uses that file, once its source accepts the password.
// The calls must not overlap.
func (m *mover) refreshPassword(ctx context.Context) error {
	password, err := m.file.Replication.Password()
	if err != nil || password == "" || password == m.copied.password && time.Since(m.copied.at) < time.Minute {
		return err
	}
	m.copied.password, m.copied.at = password, time.Now()
	own, err := readServer(ctx, m.own())
	if err != nil {
		return err
	}
	source := conninfoValues(own.Settings["primary_conninfo"])
	if !own.Standby || filepath.Base(source["passfile"]) != passwordFile || source["user"] != m.file.Replication.User || len(own.upstreams()) == 0 {
		return nil
	}
	a, err := m.asAdmin(ctx)
	if err != nil {
		return err
	}
	path := filepath.Join(a.dataDir, passwordFile)
	if old, _, _ := a.view.ReadFile(path); bytes.Equal(old, passwordLine(password)) || !slices.Contains(m.file.Members, own.upstreams()[0]) {
		return nil
	}
	if err := m.TryReplication(ctx, own.upstreams()[0]); err != nil {
		return err
	}
	return a.view.WriteFile(path, passwordLine(password), 0o600)
}

func formatConninfo(values map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if value := values[key]; strings.ContainsAny(value, " \t'\\") {
			pairs = append(pairs, key+"='"+strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value)+"'")
		} else if value != "" {
			pairs = append(pairs, key+"="+value)
		}
	}
	return strings.Join(pairs, " ")
}

// streamsFrom returns nil once this standby has the new primary's timeline. A delayed standby connects only when it has replayed its WAL.
func (m *mover) streamsFrom(ctx context.Context, address string) error {
	source, err := readServer(ctx, m.servers.Get(address))
	if err != nil {
		return err
	}
	switch own, err := readServer(ctx, m.own()); {
	case err != nil:
		return err
	case !slices.Equal(own.conninfo().addresses, []string{address}):
		return errors.New("its primary_conninfo has not changed")
	case own.Waits == waitsForDelay:
	case own.Receiver == nil || own.upstreams()[0] != address || own.Receiver.Timeline != source.Timeline:
		return reason.Text("it does not stream from the new primary").Advise("see its log")
	}
	return nil
}
