package record

// EventHookTest is the type of the message that replictl notify test sends. It belongs to no run, and is never stored.
const EventHookTest EventType = "hook.test"

// HookState is what a replica says about one of its hooks.
type HookState struct {
	Name string `json:"name"`
	// Settings and Receiver are digests, for a comparison with other replicas. Receiver covers the URL and the secrets.
	Settings string `json:"settings"`
	Receiver string `json:"receiver"`
	// Failure says why the hook does not work, or is "".
	Failure string `json:"failure,omitempty"`
}

// HookTest is the result of a test message.
type HookTest struct {
	Hook      string `json:"hook"`
	Format    string `json:"format"`
	Leader    string `json:"leader"` // the replica that has sent the message
	Delivered bool   `json:"delivered"`
	Answer    string `json:"answer"` // what the receiver has answered, or why it has not
	// OpenIncident is the key of the test's incident, if PagerDuty has not taken the message that resolves it.
	OpenIncident string `json:"open_incident,omitempty"`
}
