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

// ProgramConfig is which tokens of a CI system, or of another issuer, are for programs of a name.
type ProgramConfig struct {
	Name     string // which bindings name, as that of tokens
	Issuer   string // URL
	Audience string
	// Claims must all be in the token, with these values; one value of a list is enough.
	Claims map[string]string
}

// Programs knows programs by their tokens.
type Programs struct {
	configs []ProgramConfig
	issuers map[string]*issuer
}

// NewPrograms makes programs known; it asks no issuer yet.
func NewPrograms(configs []ProgramConfig, client *http.Client) *Programs {
	p := &Programs{configs: configs, issuers: map[string]*issuer{}}
	for i := range configs {
		p.issuers[configs[i].Issuer] = &issuer{url: configs[i].Issuer, http: bounded(client)}
	}
	return p
}

// maxSigned bounds a signed token.
const maxSigned = 16 << 10

// IsSigned reports whether a token has the form of those that Identify takes.
func IsSigned(token string) bool { return strings.Count(token, ".") == 2 && len(token) <= maxSigned }

// Identify returns the name of the program that a signed token is for, and the token's subject. ErrUnavailable if its issuer does
// not answer; other errors refuse the token.
func (p *Programs) Identify(ctx context.Context, signed string) (name, subject string, _ error) {
	claimed := issuerOf(signed)
	known := p.issuers[claimed]
	if known == nil {
		return "", "", fmt.Errorf("the token is of no known program: auth.jwt has none with the issuer %.300q", claimed)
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
	return "", "", fmt.Errorf("the token is of no known program: %s", strings.Join(reasons, "; "))
}

// issuerOf is who a token says has signed it; "" if it cannot be read.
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

// claims are what a token says, as JSON values.
type claims map[string]any

// text is the text of a claim, "" if it has none.
func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// texts are the texts of a claim that is a list of them, or one.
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

// lacking says which of the claims that are wanted are missing or others; "" if all are there.
func (c claims) lacking(wanted map[string]string) string {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if texts := c.texts(name); !slices.Contains(texts, wanted[name]) {
			others = append(others, fmt.Sprintf("its claim %s is %.300q and not %q", name, strings.Join(texts, ", "), wanted[name]))
		}
	}
	return strings.Join(others, ", ")
}
