package mysql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/retry"
)

const noteBefore = "before"

// guards are the settings that protect data. A restart must not turn them off unnoticed.
var guards = []string{"read_only", "super_read_only", "rpl_semi_sync_source_enabled", "rpl_semi_sync_replica_enabled"}

// before is what a restart forgets, because commands have set it and the server's file may say otherwise.
type before struct {
	StartID string `json:"start_id"`
	// On has those of the guards that were on.
	On []string `json:"on,omitempty"`
	// Primary is true if it had no source. Then Replicas were connected, and ReadOnly has the ids of those that were known to be so.
	Primary  bool     `json:"primary,omitempty"`
	Replicas []member `json:"replicas,omitempty"`
	ReadOnly []string `json:"read_only,omitempty"`
	// Source is the address of its source, and Threads are the threads of its replication that ran.
	Source  string   `json:"source,omitempty"`
	Threads []string `json:"threads,omitempty"`
}

// Prepare notes the server's place in replication. It also tries the rights that Finish needs, with statements that change nothing.
func (m *mysql) Prepare(ctx context.Context, notes driver.Notes) error {
	own, err := m.read(ctx, m.config.Address)
	if err != nil {
		return err
	}
	if own.number("uptime") == 0 && !retry.Sleep(ctx, time.Second) { // the next start needs another second for its id
		return ctx.Err()
	}
	if own.isGalera() {
		if own.isLastNode() {
			return errors.New(lastNode)
		}
		return nil
	}
	was := before{StartID: own.startID(), Primary: own.link == nil,
		On: slices.DeleteFunc(slices.Clone(guards), func(guard string) bool { return !own.is(guard) })}
	if err := own.exec(ctx, "SET GLOBAL read_only = @@global.read_only"); err != nil {
		return fmt.Errorf("read_only could not be restored after the start; see repliagent check: %w", err)
	}
	if was.Primary {
		if was.Replicas, err = own.replicas(ctx); err != nil {
			return err
		}
		asking, cancel := context.WithTimeout(ctx, 2*time.Second) // the action has hours
		defer cancel()
		for _, a := range m.ask(asking, was.Replicas) {
			if a.err == nil && a.server.is("read_only") {
				was.ReadOnly = append(was.ReadOnly, a.ID)
			}
		}
	} else {
		was.Source = own.sourceAddress()
	}
	was.Threads = own.threads()
	if err := own.order(ctx, "START", was.Threads); err != nil {
		return fmt.Errorf("replication could not be started after the start; see repliagent check: %w", err)
	}
	text, _ := json.Marshal(was) // it has only texts
	return notes.Set(noteBefore, string(text))
}

// Finish gives a server that has started again the place that it had.
func (m *mysql) Finish(ctx context.Context, notes driver.Notes) error {
	if notes.Get(noteBefore) == "" {
		return nil
	}
	var was before
	if err := json.Unmarshal([]byte(notes.Get(noteBefore)), &was); err != nil {
		return fmt.Errorf("read the notes about its stop: %w", err)
	}
	own, err := m.read(ctx, m.config.Address)
	switch {
	case err != nil || own.startID() == was.StartID:
		return err
	case was.Source != "" && own.link == nil:
		return m.checkPromoted(ctx, own, was.Source, notes)
	case was.Primary != (own.link == nil): // somebody has given it another role
		return nil
	}
	for _, guard := range was.On {
		if err := own.turnOn(ctx, guard, notes); err != nil {
			return err
		}
	}
	if was.Primary && !slices.Contains(was.On, "read_only") {
		return m.lead(ctx, own, was)
	}
	running := own.threads()
	if slices.Contains(was.On, "rpl_semi_sync_replica_enabled") && !own.is("rpl_semi_sync_replica_status") &&
		slices.Contains(running, receiver) && slices.Contains(was.Threads, receiver) { // it reads that setting only when it starts
		if err := own.order(ctx, "STOP", []string{receiver}); err != nil {
			return fmt.Errorf("make its replication semi-synchronous again: %w", err)
		}
		running = slices.DeleteFunc(running, func(thread string) bool { return thread == receiver })
	}
	if err := own.order(ctx, "START", slices.DeleteFunc(was.Threads, func(thread string) bool { return slices.Contains(running, thread) })); err != nil {
		return fmt.Errorf("start its replication again: %w", err)
	}
	return nil
}

// turnOn turns a guard on again. A guard whose plugin is missing is only a warning, because an operator may have removed the plugin on purpose.
func (s *server) turnOn(ctx context.Context, guard string, notes driver.Notes) error {
	at := slices.IndexFunc(s.names, func(name string) bool { return newWords.Replace(name) == guard })
	switch {
	case at < 0:
		return driver.Warn(notes, "%s was on before the restart, and the server no longer knows it; load its plugin, and turn it on", guard)
	case s.is(guard):
		return nil
	}
	if err := s.exec(ctx, "SET GLOBAL "+s.names[at]+" = ON"); err != nil {
		return fmt.Errorf("turn %s on again: %w", s.names[at], err)
	}
	return nil
}

// checkPromoted judges a replica that has started without a source. Either somebody has promoted it, or it has lost its settings.
func (m *mysql) checkPromoted(ctx context.Context, own *server, address string, notes driver.Notes) error {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	switch source, err := m.read(ctx, address); {
	case err == nil && source.follows(own.id()):
		return nil
	case err == nil && !source.is("read_only"):
		return fmt.Errorf("it was a replica of %s, which is still writable, and has started without a source; make one of the two a replica of the other", address)
	}
	return driver.Warn(notes, "it was a replica of %s, and has started without a source; unless it was promoted, make it a replica again", address)
}

// lead makes a primary writable again, unless one of its replicas may have taken its place. If the server is writable already, by its file or by an
// operator's decision, only a second writable server is an error.
func (m *mysql) lead(ctx context.Context, own *server, was before) error {
	connected, err := own.replicas(ctx)
	if err != nil {
		return err
	}
	asking, cancel := driver.PeerContext(ctx)
	defer cancel()
	var doubt error
	for _, a := range m.ask(asking, was.Replicas) {
		switch {
		case errors.Is(a.err, syscall.ECONNREFUSED): // it is down
		case a.err != nil && slices.ContainsFunc(connected, func(r member) bool { return r.ID == a.ID }):
		case a.err != nil:
			doubt = fmt.Errorf("its replica %s has not connected again, and cannot be asked (%w)", a, a.err)
		case !a.server.is("read_only") && (slices.Contains(was.ReadOnly, a.ID) || !a.server.follows(own.id())):
			return fmt.Errorf("its replica %s has become writable; make one of the two a read-only replica of the other", a)
		case !a.server.follows(own.id()):
			doubt = fmt.Errorf("its replica %s no longer follows it", a)
		}
	}
	switch {
	case !own.is("read_only"):
		return nil
	case doubt != nil:
		return fmt.Errorf("it stays read-only, because %w; if no other server is the primary, run SET GLOBAL read_only = OFF", doubt)
	}
	if err := own.exec(ctx, "SET GLOBAL read_only = OFF"); err != nil { // that ends super_read_only too
		return fmt.Errorf("make it writable again: %w", err)
	}
	return nil
}

// The threads of replication.
const (
	receiver = "IO_THREAD"
	applier  = "SQL_THREAD"
)

// threads returns the threads of the server's replication that run, also if they only try to connect.
func (s *server) threads() (running []string) {
	if s.link != nil && s.link["replica_io_running"] != "No" {
		running = append(running, receiver)
	}
	if s.link.is("replica_sql_running") {
		running = append(running, applier)
	}
	return running
}

// order sends START or STOP to threads of the server's replication. Starting one that runs changes nothing.
func (s *server) order(ctx context.Context, verb string, threads []string) error {
	if len(threads) == 0 {
		return nil
	}
	which := strings.Join(threads, ", ")
	return s.exec(ctx, verb+s.choose(" SLAVE ? "+which, " REPLICA "+which+" FOR CHANNEL ?"), s.link[s.choose("connection_name", "channel_name")])
}
