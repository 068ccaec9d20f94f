package record

import "time"

// WaitCause says why a run waits for a node or for another leader. It is one of the codes, such as CauseCopies or CodeDataLoss.
type WaitCause string

// The keys of Wait.Data that decisions depend on. All other keys are only displayed. The events and errors that are made from a wait
// have the same keys. The names and the encodings are released.
var (
	KeyCause = textKey[WaitCause]("code")
	KeyStep  = textKey[string]("step") // the step that waits
	KeyNext  = textKey[string]("next") // the node that the run wants to stop
	// KeyNamed is a sample of the nodes that the run waits for. See Wait.NamedNodes.
	KeyNamed = plainKey[[]any]("named")

	KeyRun      = textKey[string]("run")           // the ID of the run that is in the way, or of a campaign's child
	KeyNeeds    = textKey[WaitReason]("needs")     // why that run waits for a person
	KeyHold     = plainKey[map[string]any]("hold") // the result of Hold.Data
	KeyWait     = plainKey[map[string]any]("wait") // what the hold of a neighbour waits for
	KeyRollback = plainKey[bool]("rollback")       // a rollback waits for the hold
	KeyFreeze   = textKey[string]("freeze")        // the name of the freeze

	KeyClusterRule  = plainKey[bool]("cluster_rule") // the window, guard or limit comes from the cluster's document
	KeyDefaultLimit = plainKey[bool]("default")      // the limit is not the playbook's own max_unavailable
	KeyTimeout      = durationKey("timeout")
	KeyOnTimeout    = textKey[string]("on_timeout")     // a value of the playbook's key with that name
	KeyGuardError   = plainKey[map[string]any]("error") // why a guard is not true

	KeyHandedOver = plainKey[bool]("handed_over") // the node has just handed its role over
	KeyOverdue    = plainKey[bool]("overdue")     // the wait has lasted long enough to notify a person
	KeyUnsettled  = plainKey[bool]("unsettled")   // the split may still be a hand-over

	// KeySplit has a split that lasts while the run waits for something else. See Split.Data.
	KeySplit = plainKey[map[string]any]("split")

	KeyStatus = textKey[Status]("status") // the status of the awaited node
	KeySilent = textKey[string]("silent") // a node that has stopped reporting during a split
	KeyTie    = plainKey[bool]("tie")     // no side of the split is clearly the stray one

	// KeyNeedsPerson lists the IDs of the awaited nodes that no waiting will make healthy.
	KeyNeedsPerson = plainKey[[]any]("needs_person")

	KeyUnhealthy    = plainKey[int64]("unhealthy")    // how many nodes of a batch fail the health check
	KeyClusterFault = plainKey[bool]("cluster_fault") // they fail it only because of a fault of the whole cluster
	KeyInDoubt      = plainKey[bool]("in_doubt")      // the step's action was interrupted

	KeyConfirmation = plainKey[bool]("confirmation") // a confirmation is enough, instead of an approval
	KeyThen         = textKey[RunState]("then")      // the run's next state
	KeyKill         = plainKey[bool]("kill")         // the run is stopping its actions
)

// WaitKey reads and writes one key of a wait's data as a value of type T.
type WaitKey[T any] struct {
	name   string
	encode func(T) any
	decode func(any) T
}

// plainKey declares a key whose type a Document can hold directly.
func plainKey[T bool | int64 | []any | map[string]any](name string) WaitKey[T] {
	return WaitKey[T]{name, func(value T) any { return value }, func(stored any) T {
		value, _ := stored.(T)
		return value
	}}
}

func textKey[T ~string](name string) WaitKey[T] {
	return WaitKey[T]{name, func(value T) any { return string(value) }, func(stored any) T {
		text, _ := stored.(string)
		return T(text)
	}}
}

func durationKey(name string) WaitKey[time.Duration] {
	return WaitKey[time.Duration]{name, func(value time.Duration) any { return value.String() }, func(stored any) time.Duration {
		text, _ := stored.(string)
		value, _ := time.ParseDuration(text)
		return value
	}}
}

// Get returns the key's value, or the zero value if the key is missing.
func (k WaitKey[T]) Get(data Document) T { return k.decode(data[k.name]) }

// In reports whether the data has the key.
func (k WaitKey[T]) In(data Document) bool { return data[k.name] != nil }

// Set stores a value, even if it is the zero value.
func (k WaitKey[T]) Set(data Document, value T) { data[k.name] = k.encode(value) }

// Delete removes the key.
func (k WaitKey[T]) Delete(data Document) { delete(data, k.name) }

// Is pairs the key with a value, for WaitData.
func (k WaitKey[T]) Is(value T) WaitValue { return WaitValue{k.name, k.encode(value)} }

// WaitValue is a key with its encoded value.
type WaitValue struct {
	name    string
	encoded any
}

// WaitData builds the data of a wait. It adds the values to shown, which has the keys that are only displayed, and may be nil.
func WaitData(shown Document, values ...WaitValue) Document {
	if shown == nil {
		shown = Document{}
	}
	for _, v := range values {
		shown[v.name] = v.encoded
	}
	return shown
}

// Cause returns the cause of a wait, or "" if it has none. The receiver may be nil.
func (w *Wait) Cause() WaitCause {
	if w == nil {
		return ""
	}
	return KeyCause.Get(w.Data)
}

// IsForRun reports whether the wait is for the run with the given ID.
func (w *Wait) IsForRun(id string) bool { return KeyRun.In(w.Data) && KeyRun.Get(w.Data) == id }

// OnlySettles reports whether a health check has found all its nodes healthy, so that they only have to stay so.
func (w *Wait) OnlySettles() bool { return KeyUnhealthy.In(w.Data) && KeyUnhealthy.Get(w.Data) == 0 }

// NeedsPerson reports whether the wait is for nodes that only a person can repair. The receiver may be nil.
func (w *Wait) NeedsPerson() bool { return w != nil && KeyNeedsPerson.In(w.Data) }

// HoldRun returns the run ID of the hold that the wait names, or "".
func (w *Wait) HoldRun() string { return KeyRun.Get(KeyHold.Get(w.Data)) }

// NamedNodes returns the IDs of the nodes in KeyNamed.
func (w *Wait) NamedNodes() []string {
	items := KeyNamed.Get(w.Data)
	ids := make([]string, len(items))
	for i := range items {
		item, _ := items[i].(map[string]any)
		ids[i], _ = item["node"].(string)
	}
	return ids
}
