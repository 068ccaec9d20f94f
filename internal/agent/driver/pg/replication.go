package pg

import (
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// This file follows a standby over several status checks.

// GivenUpAfter is how long a standby may fail to stream from a sound server, without any progress, before it needs a person. PostgreSQL
// tries every 5 s.
const GivenUpAfter = 40 * time.Second

// WhichLags continues the description of a lag. It says whether the standby lacks more WAL than it has yet to replay.
func WhichLags(written, received, replayed int64) string {
	if received-replayed > written-received {
		return "; it receives the WAL, and its replay is slow or stuck"
	}
	return "; its replay keeps up, and the WAL arrives slowly or not at all"
}

// DescribeSpan returns a predicate about the upstream server.
func DescribeSpan(kept int64, span time.Duration) string {
	return fmt.Sprintf("keeps %d MB of WAL for it, and has written more than that within %s", kept>>20, driver.RoundSpan(span))
}

// ParseWALSize returns the bytes in the value of a setting such as wal_keep_size, or 0 if the value is invalid.
func ParseWALSize(text string) int64 {
	megabytes, _ := parseNumber(text, "MB", true)
	return int64(megabytes) << 20
}
