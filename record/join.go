package record

// Guest is a node that has joined with an invitation.
type Guest struct {
	Node string `json:"node"`
	// Machine is that of its JoinRequest. The API does not show it.
	Machine string `json:"machine,omitempty"`
	// Datastore has the driver and the marks that it reported, if any.
	Datastore *Upkeep `json:"datastore,omitempty"`
	// Foreign is true if it joined disabled.
	Foreign bool `json:"foreign,omitempty"`
}

// JoinRequest asks to join a cluster with an invitation.
type JoinRequest struct {
	Token   string   `json:"token" maxLength:"200"`
	Node    string   `json:"node" minLength:"1" maxLength:"253" doc:"The name that the node wants. An invitation for one node overrides it."`
	Machine string   `json:"machine" pattern:"^[0-9a-f]{64}$" doc:"A value that only this machine can repeat. A request with the same node and machine uses nothing up."`
	Driver  string   `json:"driver,omitempty" maxLength:"64" doc:"The driver of the node's agent."`
	Marks   []string `json:"marks,omitempty" maxItems:"64" doc:"What identifies the node's datastore."`
	Alone   bool     `json:"alone,omitempty" doc:"The node's server is a primary without other members."`
	Request []byte   `json:"request,omitempty" doc:"A certificate request (PKCS #10, DER) for an ECDSA key on P-256. A check needs none."`
}

// JoinAnswer says which node a guest is, or would be.
type JoinAnswer struct {
	Cluster      string `json:"cluster"`
	Node         string `json:"node"`
	Repeated     bool   `json:"repeated,omitempty" doc:"This machine has joined with the invitation before."`
	Disabled     string `json:"disabled,omitempty" doc:"Why the node has joined disabled."`
	Status       Status `json:"status,omitempty" doc:"Of the node, once it has joined and its agent is connected."`
	StatusReason string `json:"status_reason,omitempty"`
	Certificate  string `json:"certificate,omitempty" doc:"PEM, with those of the authorities above it, the root last. A check has none."`
}
