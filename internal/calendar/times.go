package calendar

import "time"

// Times are when something is due: those of a Cron, or Once.
type Times interface {
	// Next is the first time after another one. It is false if there is none.
	Next(after time.Time) (time.Time, bool)
}

// Once is a single time.
type Once time.Time

// Next implements Times.
func (o Once) Next(after time.Time) (time.Time, bool) {
	at := time.Time(o)
	return at, at.After(after)
}
