package record

import "time"

// wall reads the wall clock.
var wall = time.Now

// Now returns the current time in the form that records use: UTC, truncated to milliseconds.
func Now() time.Time { return Time(wall()) }

// Clock reads the wall clock once, when it starts, and then advances with the monotonic clock. It never goes back, even if the
// system time is changed.
type Clock struct {
	wall  time.Time
	start time.Time // monotonic reading at the start
}

// StartClock starts a Clock.
func StartClock() Clock { return Clock{wall: wall().Round(0), start: time.Now()} }

// Now returns the clock's current time in UTC, truncated to milliseconds.
func (c Clock) Now() time.Time { return Time(c.wall.Add(time.Since(c.start))) }
