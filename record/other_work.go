package record

import "time"

// OtherWork is work of other people or programs that a hand-over or a stop of the node would break, such as a backup.
type OtherWork struct {
	Kind WorkKind `json:"kind"`
	// What is a clause that names the work, such as "slot 3300 is moving to 10.0.0.2:6379".
	What string `json:"what"`
	// Since is when the work began, on the node's clock. If the datastore does not say, it is when the agent first saw the work.
	Since time.Time `json:"since"`
	// Advice has whole sentences. Advice that suggests a command says what the command can lose.
	Advice string `json:"advice,omitempty"`
}

// WorkKind is a kind of OtherWork.
type WorkKind string

// The kinds of work that a run waits for.
const (
	WorkBackup     WorkKind = "backup" // a backup or a dump
	WorkLock       WorkKind = "lock"   // a lock that keeps the data files unchanged, such as MongoDB's fsyncLock
	WorkResharding WorkKind = "resharding"
	WorkRewind     WorkKind = "rewind"
	WorkLongWrite  WorkKind = "long_write" // a long write, or a change of the schema
	WorkConsumer   WorkKind = "consumer"   // a consumer of changes that has stopped confirming them
)

// OtherWorkOverdueAfter is how long a run waits for other work before it notifies a person.
const OtherWorkOverdueAfter = 10 * time.Minute

// storableWork returns a copy that is truncated to the store's limits.
func storableWork(all []OtherWork) (stored []OtherWork) {
	const maxItems, maxKind = 8, 32
	for _, w := range all[:min(len(all), maxItems)] {
		stored = append(stored, OtherWork{WorkKind(CleanText(string(w.Kind), maxKind)), CleanCause(w.What, MaxName), Time(w.Since), CleanText(w.Advice, maxSentences)})
	}
	return stored
}

// AllOtherWork returns the other work on the node, the oldest first. The receiver may be nil.
func (u *Upkeep) AllOtherWork() []OtherWork {
	if u == nil {
		return nil
	}
	return u.OtherWork
}

// OtherWorkOverdue reports whether a wait for other work has lasted long enough to notify a person. The receiver may be nil.
func (w *Wait) OtherWorkOverdue() bool {
	return w.Cause() == CauseOtherWork && KeyOverdue.Get(w.Data)
}
