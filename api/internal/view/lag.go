package view

import (
	"cmp"

	"github.com/replicante-io/playbooks/record"
)

// farBehind is the least lag that is worth a person's look, by unit. Other units count things, such as messages.
var farBehind = map[string]float64{"seconds": 10, "milliseconds": 10_000, "bytes": 16 << 20}

const farBehindCount = 1000

// Lags reports whether a copy is far behind its primary. No run decides by this.
func Lags(shard record.Shard) bool {
	return shard.Lag != nil && shard.Lag.Value >= cmp.Or(farBehind[shard.Lag.Unit], farBehindCount)
}
