package driver

import (
	"encoding/json"
	"time"
)

// Recall returns what Facts.Remember has last saved, or the zero value.
func Recall[T any](c Config) (memory T) {
	if c.Memory != nil {
		_ = json.Unmarshal([]byte(c.Memory()), &memory) // the memory is empty at first
	}
	return memory
}

// Remember sets Memory to a value that has a JSON encoding.
func (f *Facts) Remember(memory any) {
	encoded, _ := json.Marshal(memory) // after an error, the earlier memory stays
	f.Memory = string(encoded)
}

// LastSeen says in a driver's memory when something was last seen, such as a replica. Unlike a plain time, it does not change with each
// status check.
type LastSeen struct {
	Present bool      `json:"present,omitempty"`
	At      time.Time `json:"at,omitzero"`
}

// SeenAt returns the LastSeen of something that was last seen at the given time. The argument checked is the time of the latest check.
func SeenAt(at, checked time.Time) LastSeen {
	if at.Before(checked) {
		return LastSeen{At: at}
	}
	return LastSeen{Present: true}
}

// Time returns the time for a new agent. What was present for the previous agent counts as seen just now, because nobody has seen it leave.
func (l LastSeen) Time() time.Time {
	if l.Present {
		return time.Now()
	}
	return l.At
}
