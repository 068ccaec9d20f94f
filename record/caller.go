package record

// Caller is who made a request, as it was authenticated.
type Caller struct {
	Name string     `json:"name"`
	Kind CallerKind `json:"kind"`
	// How is how the caller was authenticated, such as "token" or "certificate".
	How     string   `json:"how,omitempty"`
	TokenID string   `json:"token_id,omitempty"` // of the token or the session that it was done with
	Address string   `json:"address,omitempty"`  // of the client, without its port
	Groups  []string `json:"groups,omitempty"`
	// OnBehalfOf is the user for whom the caller asks, if that is another one.
	OnBehalfOf string `json:"on_behalf_of,omitempty"`
}

// LoginName is the name of the tokens that replictl login makes, and HowLogin how their callers are authenticated.
const (
	LoginName = "login"
	HowLogin  = "login"
)

// CallerKind is what a caller is.
type CallerKind string

// The kinds of caller.
const (
	CallerToken      CallerKind = "token" // of a program; who uses a personal token is a user
	CallerUser       CallerKind = "user"
	CallerNode       CallerKind = "node"
	CallerController CallerKind = "controller"
	CallerSchedule   CallerKind = "schedule"
	CallerCampaign   CallerKind = "campaign"
	CallerAnonymous  CallerKind = "anonymous" // the installation has no login
)

// Actor is the caller as runs and events show it: alice, ci (token).
func (c Caller) Actor() string {
	switch {
	case c.OnBehalfOf != "":
		return c.OnBehalfOf
	case c.Kind == CallerToken, c.Kind == CallerNode, c.Kind == CallerController:
		return c.Name + " (" + string(c.Kind) + ")"
	}
	return c.Name
}

// Program is the program that asks on behalf of a user, as Actor shows it if it asks for itself; "" if nobody asks for another.
func (c Caller) Program() string {
	if c.OnBehalfOf == "" {
		return ""
	}
	c.OnBehalfOf = ""
	return c.Actor()
}
