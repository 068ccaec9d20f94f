package openid

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
)

// ProgramConfig describes the signed tokens that identify one program, such as a CI job.
type ProgramConfig struct {
	Name     string // the token name by which role bindings refer to the program
	Issuer   string // URL
	Audience string
	// Claims lists the claims that the token must have, with their values. If the token's claim is a list, it must contain the value.
	Claims map[string]string
}

// Programs authenticates programs by their signed tokens.
type Programs struct {
	configs []ProgramConfig
	issuers map[string]*issuer
}

// NewPrograms returns an authenticator for the configured programs. It does not contact any issuer yet.
func NewPrograms(configs []ProgramConfig, client *http.Client) *Programs {
	p := &Programs{configs: configs, issuers: map[string]*issuer{}}
	for i := range configs {
		p.issuers[configs[i].Issuer] = &issuer{url: configs[i].Issuer, http: bounded(client)}
	}
	return p
}

// maxSigned is the maximum size of a signed token, in bytes.
const maxSigned = 16 << 10

// IsSigned reports whether token has the form of a JWT. It does not verify the token.
func IsSigned(token string) bool { return strings.Count(token, ".") == 2 && len(token) <= maxSigned }

// Identify verifies a signed token, and returns the program's name and the token's subject. It returns ErrUnavailable if the issuer
// does not respond. Any other error means that the token is rejected.
func (p *Programs) Identify(ctx context.Context, signed string) (name, subject string, _ error) {
	claimed := issuerOf(signed)
	known := p.issuers[claimed]
	if known == nil {
		return "", "", fmt.Errorf("the token matches no configured program: auth.jwt has none with the issuer %.300q", claimed)
	}
	provider, err := known.discover(ctx)
	if err != nil {
		return "", "", err
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, known.http), discoverTimeout)
	defer cancel()
	// The audience is checked below: several programs can have one issuer.
	token, err := provider.Verifier(&oidc.Config{SkipClientIDCheck: true}).Verify(ctx, signed)
	if err != nil {
		return "", "", fmt.Errorf("the token is not valid: %w", err)
	}
	claims := claims{}
	if err := token.Claims(&claims); err != nil {
		return "", "", fmt.Errorf("the token is not valid: %w", err)
	}
	var reasons []string
	for i := range p.configs {
		config := &p.configs[i]
		if config.Issuer != known.url {
			continue
		}
		why := claims.lacking(config.Claims)
		if !slices.Contains(token.Audience, config.Audience) {
			why = fmt.Sprintf("its audience is %.300q and not %q", strings.Join(token.Audience, ", "), config.Audience)
		}
		if why == "" {
			return config.Name, token.Subject, nil
		}
		reasons = append(reasons, "for "+config.Name+", "+why)
	}
	slices.Sort(reasons)
	return "", "", fmt.Errorf("the token matches no configured program: %s", strings.Join(reasons, "; "))
}

// issuerOf returns a token's unverified issuer claim, or "" if the token is malformed.
func issuerOf(signed string) string {
	parts := strings.Split(signed, ".")
	if !IsSigned(signed) {
		return ""
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return ""
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	if json.Unmarshal(payload, &claims) != nil {
		return ""
	}
	return claims.Issuer
}

// claims holds the claims of a token as JSON values.
type claims map[string]any

// text returns the value of a claim, or "" if the claim is missing or not a string.
func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// texts returns the values of a claim as strings. The claim may be a list or a single value.
func (c claims) texts(name string) []string {
	values, isList := c[name].([]any)
	if !isList {
		values = []any{c[name]}
	}
	texts := []string{}
	for _, value := range values {
		switch value := value.(type) {
		case string:
			texts = append(texts, value)
		case bool:
			texts = append(texts, strconv.FormatBool(value))
		case float64:
			texts = append(texts, strconv.FormatFloat(value, 'f', -1, 64))
		}
	}
	return texts
}

// lacking describes the wanted claims that are missing or have other values. It returns "" if all match.
func (c claims) lacking(wanted map[string]string) string {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if texts := c.texts(name); !slices.Contains(texts, wanted[name]) {
			others = append(others, fmt.Sprintf("its claim %s is %.300q and not %q", name, strings.Join(texts, ", "), wanted[name]))
		}
	}
	return strings.Join(others, ", ")
}
