//go:build failpoints

package record

import "time"

// ReplaceWallClock replaces the wall clock that Now and StartClock read. Call it only from an init function.
func ReplaceWallClock(now func() time.Time) { wall = now }
