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
// start the I/O threads of its replicas again.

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

// startReceivers starts the I/O threads that have given up during this server's stop, and warns if it cannot.
func (was savedState) startReceivers(ctx context.Context, own *server, connected []member, replicas []reply, notes driver.Notes) error {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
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
