package replica

import (
	"cmp"
	"time"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/transport"
)

// logins returns the OpenID provider for users, and the JWT verifier for programs. Each is nil if it is not configured. The
// argument "redirect" is the default OpenID redirect URL.
func logins(auth config.Auth, redirect string) (*openid.Provider, *openid.Programs, error) {
	client := transport.NewClient(transport.ClientConfig{DialTimeout: 3 * time.Second, Timeout: 5 * time.Second, Idle: 10, IdlePerHost: 2,
		IdleTimeout: time.Minute, ForPeople: true})
	var provider *openid.Provider
	if auth.OIDC.Issuer != "" {
		secret, err := auth.OIDC.ClientSecret()
		if err != nil {
			return nil, nil, err
		}
		provider = openid.NewProvider(openid.ProviderConfig{
			Issuer: auth.OIDC.Issuer, ClientID: auth.OIDC.ClientID, ClientSecret: secret, RedirectURL: cmp.Or(auth.OIDC.RedirectURL, redirect),
			Scopes: auth.OIDC.Scopes, UserClaim: auth.OIDC.UserClaim, GroupsClaim: auth.OIDC.GroupsClaim, HTTP: client,
		})
	}
	if len(auth.JWT) == 0 {
		return provider, nil, nil
	}
	programs := []openid.ProgramConfig{}
	for name, program := range auth.JWT {
		programs = append(programs, openid.ProgramConfig{Name: name, Issuer: program.Issuer, Audience: program.Audience, Claims: program.Claims})
	}
	return provider, openid.NewPrograms(programs, client), nil
}
