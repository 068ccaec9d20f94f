package record

import "strings"

// Caller is the authenticated identity behind a request.
type Caller struct {
	Name string     `json:"name"`
	Kind CallerKind `json:"kind"`
	// How is the authentication method, such as "token" or "certificate".
	How     string   `json:"how,omitempty"`
	TokenID string   `json:"token_id,omitempty"` // the token or session that authenticated the request
	Address string   `json:"address,omitempty"`  // the client's address, without the port
	Groups  []string `json:"groups,omitempty"`
	// OnBehalfOf names the user for whom a program makes the request. It is empty if the caller acts for itself.
	OnBehalfOf string `json:"on_behalf_of,omitempty"`
}

// LoginName is the name of the tokens that replictl login creates. HowLogin is the value of Caller.How for those tokens.
const (
	LoginName = "login"
	HowLogin  = "login"
)

// CallerKind is the type of a caller.
type CallerKind string

// The kinds of caller.
const (
	CallerToken      CallerKind = "token" // a program; a caller with a personal token is a CallerUser
	CallerUser       CallerKind = "user"
	CallerNode       CallerKind = "node"
	CallerController CallerKind = "controller"
	CallerSchedule   CallerKind = "schedule"
	CallerCampaign   CallerKind = "campaign"
	CallerAnonymous  CallerKind = "anonymous" // the installation has no login
)

// Actor returns the caller's name as runs and events show it, such as "alice" or "ci (token)".
func (c Caller) Actor() string {
	switch {
	case c.OnBehalfOf != "":
		return c.OnBehalfOf
	case c.Kind == CallerToken, c.Kind == CallerNode, c.Kind == CallerController:
		return c.Name + " (" + string(c.Kind) + ")"
	}
	return c.Name
}

// Label returns the caller's name as the audit shows it. For a caller that acts on behalf of a user, it returns "USER (by CALLER)".
func (c Caller) Label() string {
	if c.OnBehalfOf != "" {
		return c.OnBehalfOf + " (by " + c.Name + ")"
	}
	if name, _, _ := strings.Cut(c.Name, "/"); c.Kind == CallerCampaign { // a campaign's caller name is CAMPAIGN/RUN_ID
		return name + " (campaign)"
	}
	return c.Actor()
}

// Program returns the name of the program that acts on behalf of a user, such as "ci (token)". It returns "" if the caller acts for itself.
func (c Caller) Program() string {
	if c.OnBehalfOf == "" {
		return ""
	}
	c.OnBehalfOf = ""
	return c.Actor()
}
