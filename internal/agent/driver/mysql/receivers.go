package mysql

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// A replica's I/O thread stops permanently after SOURCE_RETRY_COUNT failed attempts to connect. So a source that was down for long has to
// start the I/O threads of its replicas again. It also wakes those that sleep until their next attempt, by default for a minute.

// shortestRetries is how long a replica of MySQL 8.4 keeps trying by default: ten attempts, a minute apart.
const shortestRetries = 9 * time.Minute

// attemptNumber finds the number of the failed attempt in MySQL's Last_IO_Error. Older 8.0 releases print "retries".
var attemptNumber = regexp.MustCompile(`(?:This was attempt|\d retries:) (\d+)`)

// failedToConnect reports whether the I/O thread is stopped, and its last error was a failed connection.
func failedToConnect(link fields) bool {
	const shuttingDown, noSocket, noConnection, unknownHost, goneAway, connectionLost = 1053, 2002, 2003, 2005, 2006, 2013
	return link["replica_io_running"] == "No" &&
		slices.Contains([]int64{shuttingDown, noSocket, noConnection, unknownHost, goneAway, connectionLost}, link.number("last_io_errno"))
}

// gaveUp reports whether the I/O thread has certainly used up its attempts. STOP REPLICA leaves the same state and error number, but a
// lower attempt. MariaDB does not report the attempt.
func gaveUp(link fields) bool {
	attempt := attemptNumber.FindStringSubmatch(link["last_io_error"])
	return link["replica_io_running"] == "No" && attempt != nil && attempt[1] == link["source_retry_count"]
}

// judgeReceiver decides whether to start the I/O thread of a replica that was connected before this server's stop. If the thread may
// need an operator instead, the result "problem" says why.
func (was savedState) judgeReceiver(own *server, connected []member, r reply) (start bool, problem string) {
	switch {
	case r.Refused, r.isAmong(connected):
	case r.err() != nil:
		if was.Time > 0 && time.Duration(own.number("now")-was.Time)*time.Second >= shortestRetries {
			return false, "may have given up connecting, and cannot be queried"
		}
	case !was.stillFollows(r, own):
	case gaveUp(r.Server.link()):
		return true, ""
	case failedToConnect(r.Server.link()):
		return false, "has given up connecting, or somebody has stopped it"
	}
	return false, ""
}

// noteWaking, followed by a replica's ID, is set from just before the driver stops that replica's I/O thread until it has started it again.
const noteWaking = "waking."

// sleeps reports whether a former replica may wait long before it connects again. MariaDB discards the relay log if both threads are
// stopped, so a replica without its SQL thread is left alone.
func (was savedState) sleeps(own *server, r reply) bool {
	const shortSleep = 5 // seconds
	link := r.Server.link()
	return was.stillFollows(r, own) && link["replica_io_running"] == "Connecting" && link.is("replica_sql_running") && link.number("connect_retry") > shortSleep
}

// wake makes a replica connect at once. Without the right to do so, the replica connects in its own time.
func (was savedState) wake(ctx context.Context, own *server, r reply, notes driver.Notes) error {
	note := noteWaking + r.ID
	begun := notes.Get(note) != ""
	switch {
	case r.err() != nil && begun && !r.Refused:
		return r.err()
	case r.err() != nil:
		return nil
	case was.sleeps(own, r):
		if err := notes.Set(note, "true"); err != nil {
			return err
		}
		if err := r.Server.controlThreads(ctx, "STOP", []string{receiver}); isMissingRight(err) {
			return notes.Set(note, "")
		} else if err != nil {
			return err
		}
	case !begun || !was.stillFollows(r, own):
		return nil
	}
	if err := r.Server.controlThreads(ctx, "START", []string{receiver}); err != nil {
		return err
	}
	return notes.Set(note, "")
}

// startReceivers starts the I/O threads that sleep, or have given up during this server's stop. It warns if it cannot start the latter.
func (was savedState) startReceivers(ctx context.Context, own *server, connected []member, replicas []reply, notes driver.Notes) error {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	halfWoken := func(r reply) bool { return notes.Get(noteWaking+r.ID) != "" }
	others := slices.DeleteFunc(slices.Clone(replicas), halfWoken)
	for i, err := range driver.Each(replicas, func(r reply) error { return was.wake(ctx, own, r, notes) }) {
		if err != nil {
			return driver.Harmless(reason.Errorf("its replica %s may be left with a stopped I/O thread: %w", replicas[i].as(reason.Named), err))
		}
	}
	replicas = others
	problems := driver.Each(replicas, func(r reply) string {
		start, problem := was.judgeReceiver(own, connected, r)
		if !start {
			return problem
		}
		if err := r.Server.controlThreads(ctx, "START", []string{receiver}); err != nil {
			return "has given up connecting, and could not be started (" + err.Error() + ")"
		}
		return ""
	})
	for i, problem := range problems {
		if problem == "" {
			continue
		}
		if err := driver.Warn(notes, reason.Errorf("its replica %s %s", replicas[i].as(reason.Named), problem).
			Advise("to resume replication, run START REPLICA IO_THREAD there")); err != nil {
			return err
		}
	}
	return nil
}
