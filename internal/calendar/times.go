package calendar

import "time"

// Times is a sequence of due times. Cron and Once implement it.
type Times interface {
	// Next returns the first due time after the given time, or false if there is none.
	Next(after time.Time) (time.Time, bool)
}

// Once is a single time.
type Once time.Time

// Next implements Times.
func (o Once) Next(after time.Time) (time.Time, bool) {
	at := time.Time(o)
	return at, at.After(after)
}
