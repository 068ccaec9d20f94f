package record

// Guest is a node that has joined with an invitation.
type Guest struct {
	Node string `json:"node"`
	// Machine is copied from the node's JoinRequest. The API omits it.
	Machine string `json:"machine,omitempty"`
	// Datastore holds the driver and the datastore identifiers (Upkeep.Marks) that the node reported, if any.
	Datastore *Upkeep `json:"datastore,omitempty"`
	// Foreign is true if the node was disabled as it joined, because it belongs to another datastore.
	Foreign bool `json:"foreign,omitempty"`
}

// JoinRequest asks to join a cluster with an invitation.
type JoinRequest struct {
	Token   string   `json:"token" maxLength:"200"`
	Node    string   `json:"node" minLength:"1" maxLength:"253" doc:"The name that the node wants. An invitation for one node overrides it."`
	Machine string   `json:"machine" pattern:"^[0-9a-f]{64}$" doc:"A value that only this machine can reproduce. Repeating a request with the same node and machine does not count as another use of the invitation."`
	Driver  string   `json:"driver,omitempty" maxLength:"64" doc:"The driver of the node's agent."`
	Marks   []string `json:"marks,omitempty" maxItems:"64" doc:"Values that identify the node's datastore."`
	Alone   bool     `json:"alone,omitempty" doc:"The node's server is a primary without other members."`
	Request []byte   `json:"request,omitempty" doc:"A certificate request (PKCS #10, DER) for an ECDSA key on P-256. It is not needed to check an invitation."`
}

// JoinAnswer tells a joining machine its cluster and node name. After a dry run, it gives the names that the machine would get.
type JoinAnswer struct {
	Cluster      string `json:"cluster"`
	Node         string `json:"node"`
	Repeated     bool   `json:"repeated,omitempty" doc:"This machine has joined with the invitation before."`
	Disabled     string `json:"disabled,omitempty" doc:"Why the node was disabled as it joined."`
	Status       Status `json:"status,omitempty" doc:"The node's status, once it has joined and its agent is connected."`
	StatusReason string `json:"status_reason,omitempty"`
	Certificate  string `json:"certificate,omitempty" doc:"The node's certificate chain as PEM, with the root last. It is absent if the request only checks the invitation."`
}
