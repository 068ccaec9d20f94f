package view

import (
	"cmp"

	"github.com/replicante-io/playbooks/record"
)

// farBehind maps each unit of replication lag to the threshold at which the lag is highlighted. Other units, such as messages, use
// farBehindCount.
var farBehind = map[string]float64{"seconds": 10, "milliseconds": 10_000, "bytes": 16 << 20}

const farBehindCount = 1000

// Lags reports whether a copy is far behind its primary. The result is for display only, and affects no run.
func Lags(shard record.Shard) bool {
	return shard.Lag != nil && shard.Lag.Value >= cmp.Or(farBehind[shard.Lag.Unit], farBehindCount)
}
