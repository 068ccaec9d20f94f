package config

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// maxReadings bounds the readings of an agent, and maxAttributes the expressions for its attributes.
const (
	maxReadings   = 20
	maxAttributes = 100
)

// Health has the readings of an agent, and the expressions that make facts of them.
type Health struct {
	Readings map[string]Reading `key:"readings" pattern:"reading" usage:"what expressions see, by name"`
	Interval time.Duration      `key:"interval" usage:"the longest time between two looks (default: 5s)"` // 0 if it is not given
	Timeout  time.Duration      `key:"timeout" usage:"how long a reading may take (default: 5s)"`

	Status           string            `key:"status" usage:"a status, or whether the node is healthy"`
	UnsafeToStop     string            `key:"unsafe_to_stop" usage:"why, or whether, it must not stop"`
	Role             string            `key:"role" usage:"as from a probe"`
	Shards           string            `key:"shards" usage:"as from a probe"`
	MinHealthyCopies Count             `key:"min_healthy_copies" usage:"as from a probe"`
	StartID          string            `key:"start_id" usage:"as from a probe"`
	StoreID          string            `key:"store_id" usage:"as from a probe"`
	StoreVersion     string            `key:"store_version" usage:"as from a probe"`
	Attributes       map[string]string `key:"attributes" usage:"an expression for each name"`

	// Facts are the compiled expressions. The status is first, if there is one.
	Facts []Fact
}

// Count is an expression that may be written as a whole number.
type Count string

// Fact is the expression for one fact.
type Fact struct {
	Key  string // in health, such as role or attributes.zone
	Expr *expr.Expr
}

// Reading is one source of values: exactly one of URL, Command and File is set.
type Reading struct {
	URL      string            `key:"url" usage:"what to GET"`
	Headers  map[string]string `key:"headers" usage:"headers without secrets"`
	User     string            `key:"user" usage:"for basic authentication"`
	Password *Secret           `key:"password" usage:"where that user's password is"`
	Token    *Secret           `key:"token" usage:"where a bearer token is"`
	TLS      *DatastoreTLS     `key:"tls" usage:"the files for a URL with https://"`

	Command []string          `key:"command" usage:"the program, with its arguments"`
	Env     map[string]string `key:"env" usage:"as for a probe"`
	Secrets map[string]string `key:"secrets" usage:"as for a probe"`
	AnyCode bool              `key:"any_code" usage:"use the text also after an error code"`

	File string `key:"file" usage:"an absolute path"`
}

func (r *Reading) origin() expr.Origin {
	switch {
	case r.URL != "":
		return expr.FromURL
	case r.File != "":
		return expr.FromFile
	}
	return expr.FromCommand
}

// factKeys are the keys of health that have one expression.
var factKeys = []struct {
	name   string
	kind   expr.Kind
	beside bool // it may stand beside a driver or a probe
}{
	{"status", expr.ForStatus, true}, {"unsafe_to_stop", expr.ForObjection, true},
	{"role", expr.ForText, false}, {"shards", expr.ForShards, false}, {"min_healthy_copies", expr.ForCount, false},
	{"start_id", expr.ForText, false}, {"store_id", expr.ForText, false}, {"store_version", expr.ForText, false},
}

// compile compiles the expressions in v, from which h has been decoded.
func (h *Health) compile(d *decoder, v yamltree.Value) {
	if len(h.Readings) > maxReadings || len(h.Attributes) > maxAttributes {
		d.Add(v, yamltree.CodeTooLarge, "must not be more than %d readings and %d attributes", maxReadings, maxAttributes)
		return
	}
	origins := map[string]expr.Origin{}
	for name, reading := range h.Readings {
		if expr.CanNameReading(name) {
			origins[name] = reading.origin()
		} else {
			d.Add(d.keys[v.Child("readings").Child(name).Path()], yamltree.CodeBadValue,
				"%q is not a valid name of a reading; use small letters, digits and '_', and no word of the language such as list or in", name)
		}
	}
	reader := &expr.Reader{Scope: expr.NewReadingScope(origins), YAML: d.Reader, Newer: d.Reader}
	add := func(key string, value yamltree.Value, kind expr.Kind) {
		if value.IsString() || value.IsInt() && kind == expr.ForCount { // any other has been reported
			h.Facts = append(h.Facts, Fact{key, reader.Fact(value, kind)})
		}
	}
	if copies, err := strconv.Atoi(string(h.MinHealthyCopies)); err == nil && copies < 1 {
		d.Add(v.Child("min_healthy_copies"), yamltree.CodeBadValue, "must be at least 1; remove it if there is no minimum")
	}
	for _, key := range factKeys {
		add(key.name, v.Child(key.name), key.kind)
	}
	for _, name := range slices.Sorted(maps.Keys(h.Attributes)) {
		add("attributes."+name, v.Child("attributes").Child(name), expr.ForAttribute)
	}
}

// ReadingsReport reports whether the facts of the node come from its readings. Otherwise these, if there are any, stand beside a driver or a probe.
func (a *Agent) ReadingsReport() bool { return a.Health != nil && a.reporter() == "" }

// reporter names what reports the facts of the node in the place of readings, or returns "".
func (a *Agent) reporter() string {
	switch {
	case a.Probe != nil:
		return "the probe"
	case a.Datastore == nil:
		return ""
	case a.Datastore.Driver != "service":
		return "the driver " + a.Datastore.Driver
	case a.Health == nil || a.Health.Status == "":
		return "without health.status, the driver service"
	}
	return ""
}

// Passwords returns where the passwords and tokens of the readings are, as NAME/password and NAME/token. H may be nil.
func (h *Health) Passwords() map[string]Secret {
	passwords := map[string]Secret{}
	if h == nil {
		return passwords
	}
	for name, reading := range h.Readings {
		for key, secret := range map[string]*Secret{"password": reading.Password, "token": reading.Token} {
			if secret != nil {
				passwords[name+"/"+key] = *secret
			}
		}
	}
	return passwords
}

// complete sets the defaults. H may be nil.
func (h *Health) complete(s *source) {
	if h != nil && !s.given("health.timeout") {
		h.Timeout = 5 * time.Second
	}
}

// check checks all but the expressions. H may be nil.
func (h *Health) check(s *source, a *Agent) {
	if h == nil {
		return
	}
	for key, value := range map[string]time.Duration{"health.interval": h.Interval, "health.timeout": h.Timeout} {
		if s.given(key) && value < 100*time.Millisecond {
			s.invalid(key, "must be at least 100ms, not %s", yamltree.FormatDuration(value))
		}
	}
	reporter := a.reporter()
	if reporter == "" && h.Status == "" {
		s.invalid("health", "has no status, and there is no driver or probe that reports one; write for example status: 'NAME.code == 200'")
	}
	for _, key := range factKeys {
		if path := "health." + key.name; reporter != "" && !key.beside && s.given(path) {
			s.invalid(path, "%s reports the facts itself; beside it, health can have only status, unsafe_to_stop and attributes", reporter)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(h.Readings)) {
		h.Readings[name].check(s, "health.readings."+name, a.Secrets)
	}
}

var headerName = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

func (r Reading) check(s *source, key string, secrets map[string]Secret) {
	sources := slices.DeleteFunc([]string{"url", "command", "file"}, func(source string) bool { return !s.given(key + "." + source) })
	if len(sources) != 1 {
		s.invalid(key, `needs one of url, command and file; write for example {url: "http://127.0.0.1:8080/health"}`)
		return
	}
	own := map[string][]string{"url": {"headers", "user", "password", "token", "tls", "any_code"}, "command": {"env", "secrets", "any_code"}}
	for _, name := range slices.Concat(own["url"], []string{"env", "secrets"}) {
		if s.given(key+"."+name) && !slices.Contains(own[sources[0]], name) {
			s.invalid(key+"."+name, "is set, but not used with a %s; remove it", sources[0])
		}
	}
	switch sources[0] {
	case "url":
		r.checkRequest(s, key)
	case "command":
		checkCommand(s, key, r.Command)
		(&Probe{Env: r.Env, Secrets: r.Secrets}).checkVariables(s, key, secrets)
	default:
		if !filepath.IsAbs(r.File) {
			s.invalid(key+".file", "is not an absolute path")
		}
	}
}

func (r Reading) checkRequest(s *source, key string) {
	switch u, ok := webURL(r.URL); {
	case !ok || strings.ContainsAny(r.URL, " #"): // the message leaves out what may have a password
		s.invalid(key+".url", "is not a valid URL; write for example http://127.0.0.1:8080/health, with %%20 for a space and %%23 for #")
	case u.User != nil:
		s.invalid(key+".url", "contains a user name; use user and password instead")
	case r.TLS != nil && u.Scheme != "https":
		s.invalid(key+".tls", "is set, but not used: the URL does not begin with https://")
	}
	r.TLS.check(s, key+".tls")
	for name, value := range r.Headers {
		if !headerName.MatchString(name) || strings.ContainsAny(value, "\r\n") {
			s.invalid(key+".headers", "%q is not a valid name of a header, or its value has several lines", name)
		}
	}
	if (r.User != "") != (r.Password != nil) || r.Password != nil && r.Token != nil {
		s.invalid(key, "logs in either with user and password, or with token")
	}
	if r.Password != nil {
		r.Password.check(s, key+".password", "password")
	}
	if r.Token != nil {
		r.Token.check(s, key+".token", "token")
	}
}
