package openid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// found holds a user's claims from the ID token and from the userinfo endpoint. The endpoint is called only if the token lacks a
// needed claim. By default, providers return the profile and email claims only there: see OpenID Connect Core, section 5.4.
type found struct {
	token, userInfo claims
	failed          error // why userInfo could not be read
}

const emailClaim = "email"

func (p *Provider) userClaim() string   { return cmp.Or(p.config.UserClaim, emailClaim) }
func (p *Provider) groupsClaim() string { return cmp.Or(p.config.GroupsClaim, "groups") }

// lacks reports whether the ID token is missing a claim that the login needs.
func (p *Provider) lacks(token claims) bool {
	_, verified := token["email_verified"]
	return token.text(p.userClaim()) == "" || token[p.groupsClaim()] == nil || p.userClaim() == emailClaim && !verified
}

var errOtherSubject = errors.New("the provider's userinfo response and its ID token identify different users")

// userInfo fetches claims from the provider's userinfo endpoint. It returns errOtherSubject if they belong to a different subject.
func userInfo(ctx context.Context, provider *oidc.Provider, login *oauth2.Token, subject string) (claims, error) {
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(login))
	if err != nil {
		return nil, err
	}
	if info.Subject != subject {
		return nil, errOtherSubject
	}
	claims := claims{}
	return claims, info.Claims(&claims)
}

func (p *Provider) userOf(found *found) (User, error) {
	claim, from := p.userClaim(), found.token
	if from.text(claim) == "" {
		from = found.userInfo
	}
	user := User{Name: from.text(claim), Found: found.String()}
	if user.Name == "" {
		return User{}, fmt.Errorf("the provider sends no text in the claim %s, which names users: see auth.oidc.user_claim; it sends %s", claim, found)
	}
	if claim == emailClaim {
		verified, known := from["email_verified"]
		if !known && found.userInfo.text(emailClaim) == user.Name { // trust email_verified from userinfo only for the same address
			verified, known = found.userInfo["email_verified"]
		}
		if verified != true && verified != "true" && (known || p.config.UserClaim == "") { // Cognito sends the string "true"
			return User{}, fmt.Errorf("the provider does not say that it has verified the address %.300q; if the provider verifies all addresses, set auth.oidc.user_claim: email", user.Name)
		}
	}
	user.Groups, user.NoGroups = p.groupsOf(found)
	return user, nil
}

// groupsOf returns the user's groups, or the reason why they are unknown.
func (p *Provider) groupsOf(found *found) (groups []string, why string) {
	claim := p.groupsClaim()
	for _, claims := range []claims{found.token, found.userInfo} {
		if value, sent := claims[claim]; sent && value != nil {
			if groups, understood := groupNames(value); understood {
				return groups, ""
			}
			return nil, fmt.Sprintf("the claim %s is neither a list of texts nor an object whose keys are groups", claim)
		}
	}
	names, _ := found.token["_claim_names"].(map[string]any)
	switch {
	case names[claim] != nil || found.token["hasgroups"] == true:
		return nil, "the provider leaves out the groups of people who are in many (Entra ID: more than 200): " +
			"have it send only the groups that are assigned to this application, or app roles with auth.oidc.groups_claim: roles"
	case found.failed != nil:
		return nil, fmt.Sprintf("the provider's token has no claim %s, and its userinfo endpoint cannot be read: %.300q", claim, found.failed.Error())
	}
	return nil, fmt.Sprintf("the provider sends no claim %s: see auth.oidc.groups_claim and auth.oidc.scopes", claim)
}

// groupNames extracts the groups from a claim. The claim may be a string, a list of strings, or an object keyed by group, which is
// how Zitadel sends roles.
func groupNames(value any) (names []string, understood bool) {
	if object, ok := value.(map[string]any); ok {
		return slices.Sorted(maps.Keys(object)), true
	}
	names = claims{"": value}.texts("")
	list, isList := value.([]any)
	return names, len(names) > 0 || isList && len(list) == 0
}

// maxNamed limits the number of claim names in a log line.
const maxNamed = 40

// String names the claims, without their values.
func (f *found) String() string {
	named := func(claims claims) string {
		names := slices.Sorted(maps.Keys(claims))
		return fmt.Sprintf("%.1000q", strings.Join(names[:min(len(names), maxNamed)], ", "))
	}
	text := "in its token: " + named(f.token)
	switch {
	case f.failed != nil:
		text += fmt.Sprintf("; its userinfo endpoint cannot be read: %.300q", f.failed.Error())
	case f.userInfo != nil:
		text += "; from userinfo: " + named(f.userInfo)
	}
	return text
}
