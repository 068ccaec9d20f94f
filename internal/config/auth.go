package config

import (
	"fmt"
	"net/netip"
	"net/url"

	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Auth configures authentication and authorization.
type Auth struct {
	Bindings []Binding `key:"bindings" empty:"unset" only:"file" usage:"role bindings that always apply, in addition to the bindings created with replictl auth bind"`
	OIDC     OIDC      `key:"oidc" usage:"the OpenID provider where people log in"`
	// TrustedProxies are networks, or single addresses.
	TrustedProxies []string       `key:"trusted_proxies" empty:"unset" only:"file" usage:"networks or addresses of the reverse proxies whose X-Forwarded-For header is trusted"`
	JWT            map[string]JWT `key:"jwt" only:"file" usage:"programs, such as CI jobs, that log in with a JWT from a trusted issuer. To give such a program a role, add a binding whose token field contains the name of the program's entry in this map"`
}

// Binding grants a role. Exactly one of User, Group and Token must be set.
type Binding struct {
	User      string   `key:"user" usage:"the user who gets the role"`
	Group     string   `key:"group" usage:"the group whose members get the role"`
	Token     string   `key:"token" usage:"a token name. All tokens with this name get the role"`
	Role      string   `key:"role" need:"write for example role: viewer" choices:"viewer operator approver author admin delegate" usage:"viewer, operator, approver, author, admin or delegate"`
	Clusters  []string `key:"clusters" usage:"the clusters to which the role applies, as names or patterns (default: all)"`
	Playbooks []string `key:"playbooks" usage:"the playbooks to which the role applies, as names or patterns (default: all)"`
}

// OIDC configures the OpenID provider where people log in. It is disabled if Issuer is empty.
type OIDC struct {
	Issuer           string   `key:"issuer" usage:"URL of the OpenID provider where people log in"`
	ClientID         string   `key:"client_id" usage:"client ID of this installation at the provider"`
	ClientSecretFile string   `key:"client_secret_file" usage:"file with the client secret, if the provider gave one"`
	RedirectURL      string   `key:"redirect_url" usage:"redirect URL that is registered at the provider (default: api.advertise with /login/callback)"`
	Scopes           []string `key:"scopes" usage:"scopes to request in addition to openid"`
	UserClaim        string   `key:"user_claim" usage:"the claim that holds the user name (default: email, which the provider must say is verified)"`
	GroupsClaim      string   `key:"groups_claim" usage:"the claim with a user's groups: a list, or an object whose keys are the groups"`
}

// JWT describes the signed tokens that identify one program.
type JWT struct {
	Issuer   string            `key:"issuer" need:"write the URL of the issuer of the tokens" usage:"URL of the issuer of the tokens"`
	Audience string            `key:"audience" need:"write the audience that the tokens are made for" usage:"the audience (aud) that a token must have"`
	Claims   map[string]string `key:"claims" need:"write for example {sub: \"repo:my/project:ref:refs/heads/main\"}" usage:"the claims that a token must have, with their values"`
}

func (a *Auth) complete() {
	for i := range a.Bindings {
		for _, patterns := range []*[]string{&a.Bindings[i].Clusters, &a.Bindings[i].Playbooks} {
			if len(*patterns) == 0 {
				*patterns = []string{"*"}
			}
		}
	}
}

// Records converts the bindings to record.Binding.
func (a Auth) Records() []record.Binding {
	bindings := make([]record.Binding, len(a.Bindings))
	for i, b := range a.Bindings {
		bindings[i] = record.Binding{User: b.User, Group: b.Group, Token: b.Token, Role: record.Role(b.Role), Clusters: b.Clusters, Playbooks: b.Playbooks}
	}
	return bindings
}

// ClientSecret reads the secret for the provider, if there is one.
func (o OIDC) ClientSecret() (string, error) {
	if o.ClientSecretFile == "" {
		return "", nil
	}
	text, err := textfile.ReadFile(o.ClientSecretFile, textfile.MaxSize)
	if err != nil {
		return "", fmt.Errorf("read auth.oidc.client_secret_file: %w", err)
	}
	return yamltree.Trim(string(text)), nil
}

// Proxies are the networks of the reverse proxies.
func (a *Auth) Proxies() []netip.Prefix { return networksOf(a.TrustedProxies) }

func (a Auth) check(s *source, t TLS) {
	for i, text := range a.TrustedProxies {
		if network, err := parseNetwork(text); err != nil {
			s.invalid(fmt.Sprintf("auth.trusted_proxies[%d]", i), "%q is not a network; write for example 10.1.2.0/24 or 10.1.2.3", text)
		} else if network.Bits() == 0 {
			s.invalid(fmt.Sprintf("auth.trusted_proxies[%d]", i), "%s matches every address, so any client could forge its address; list only your proxies", text)
		}
	}
	for key, given := range map[string]bool{"auth.oidc": a.OIDC.Issuer != "", "auth.jwt": len(a.JWT) > 0} {
		if given && !t.Used() {
			s.invalid(key, "is set, but logging in requires TLS; set tls.cert_file, tls.key_file and tls.ca_file")
		}
	}
	records := a.Records()
	for i := range records {
		if err := records[i].Check(); err != nil {
			s.invalid(fmt.Sprintf("auth.bindings[%d]", i), "%v", err)
		}
	}
	a.OIDC.check(s)
	for name, program := range a.JWT {
		key := "auth.jwt." + name
		if err := record.CheckCallerName(name); err != nil {
			s.invalid(key, "%v", err)
		}
		checkIssuer(s, key+".issuer", program.Issuer)
		if program.Audience == "" {
			s.invalid(key+".audience", "is empty, so tokens issued for other services would be accepted; set the audience")
		}
		if len(program.Claims) == 0 {
			s.invalid(key+".claims", "is empty, so anybody with a token from the issuer could log in; add a claim such as sub")
		}
	}
}

func (o OIDC) check(s *source) {
	given := o.ClientID + o.ClientSecretFile + o.RedirectURL
	switch {
	case o.Issuer == "" && given != "":
		s.missing("auth.oidc.issuer")
	case o.Issuer == "":
		return
	case o.ClientID == "":
		s.missing("auth.oidc.client_id")
	}
	checkIssuer(s, "auth.oidc.issuer", o.Issuer)
	if u, err := url.Parse(o.RedirectURL); o.RedirectURL != "" && (err != nil || u.Scheme != "https" || u.Host == "" || u.Path != "/login/callback") {
		s.invalid("auth.oidc.redirect_url", "%q is not a valid URL; write for example https://playbooks.example.org/login/callback", o.RedirectURL)
	}
}

// checkIssuer validates an issuer URL. It requires HTTPS, except on loopback, so that responses cannot be tampered with.
func checkIssuer(s *source, key, issuer string) {
	u, ok := webURL(issuer)
	switch {
	case !ok || u.User != nil || u.RawQuery != "" || u.Fragment != "":
		s.invalid(key, "%q is not a valid issuer URL; write for example https://login.example.org", hideSecrets(issuer))
	case u.Scheme != "https" && !loopback(u.Hostname()):
		s.invalid(key, "%s does not begin with https://, so an attacker could impersonate the issuer; use an https:// URL", issuer)
	}
}
