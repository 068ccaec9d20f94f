package wire

import "encoding/json"

// The agents of a shard never connect to each other. The leader collects their requests, and forwards them.

// MemberRequest is a request of one agent to others.
type MemberRequest struct {
	ID string `json:"id"`
	// To is a node of the sender's cluster. If it is empty, the request goes to all other nodes of the sender's shard that take such requests.
	To string `json:"to,omitempty"`
	// Kind selects the handler. The leader forwards a kind that begins with MemberOrderPrefix only while a run works on the sender.
	Kind      string          `json:"kind"`
	Body      json.RawMessage `json:"body,omitempty"`
	TimeoutMS int64           `json:"timeout_ms"`
}

// MemberOrderPrefix begins the kinds of requests that begin a change on another node.
const MemberOrderPrefix = "begin."

// MemberAnswer is the answer of one node. It has a body or an error.
type MemberAnswer struct {
	Node  string          `json:"node"`
	Body  json.RawMessage `json:"body,omitempty"`
	Error string          `json:"error,omitempty"`
}

// MemberPoll delivers answers to an agent, and asks for its new requests.
type MemberPoll struct {
	Metadata map[string]string `json:"metadata"` // MetaTerm and MetaInstallation
	// Session identifies the collector. An agent hands each unanswered request to each session once. It hands none to an empty session.
	Session string `json:"session,omitempty"`
	// Answers has the answers by the ID of their request.
	Answers map[string][]MemberAnswer `json:"answers,omitempty"`
}

// MemberRequests is the response to a MemberPoll.
type MemberRequests struct {
	Requests []MemberRequest `json:"requests"`
}

// MemberDelivery is a forwarded request. The leader sets From.
type MemberDelivery struct {
	Metadata map[string]string `json:"metadata"` // MetaTerm and MetaInstallation
	From     string            `json:"from"`
	Kind     string            `json:"kind"`
	Body     json.RawMessage   `json:"body,omitempty"`
}
