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

// The maximum numbers of readings and of attribute expressions in an agent's configuration.
const (
	maxReadings   = 20
	maxAttributes = 100
)

// Health defines an agent's readings, and the expressions that derive the node's facts from them.
type Health struct {
	Readings map[string]Reading `key:"readings" pattern:"reading" usage:"the URLs, commands and files to read, by name. Each name is a variable in the expressions of this section"`
	Interval time.Duration      `key:"interval" usage:"the longest time between two status checks (default: 5s)"` // 0 if it is not given
	Timeout  time.Duration      `key:"timeout" usage:"how long a reading may take (default: 5s)"`

	Status           string            `key:"status" usage:"an expression for the node's status. It returns the name of a status, or true if the node is healthy and false if not"`
	UnsafeToStop     string            `key:"unsafe_to_stop" usage:"an expression that returns true, or a reason, if the node must not be stopped now"`
	Role             string            `key:"role" usage:"an expression for the node's role, such as PRIMARY"`
	Shards           string            `key:"shards" usage:"an expression for the list of the node's shards, in the format that a probe prints"`
	MinHealthyCopies Count             `key:"min_healthy_copies" usage:"how many healthy copies the cluster needs, as a number or an expression"`
	StartID          string            `key:"start_id" usage:"an expression whose value changes whenever the datastore starts"`
	StoreID          string            `key:"store_id" usage:"an expression for the name that the datastore uses for this member"`
	StoreVersion     string            `key:"store_version" usage:"an expression for the datastore's version"`
	Attributes       map[string]string `key:"attributes" usage:"custom attributes of the node, with an expression for each name"`

	// Facts are the compiled expressions. The status is first, if there is one.
	Facts []Fact
}

// Count is an expression that may be written as a whole number.
type Count string

// Fact is the expression for one fact.
type Fact struct {
	Key  string // the key below "health", such as role or attributes.zone
	Expr *expr.Expr
}

// Reading is one source of values: exactly one of URL, Command and File is set.
type Reading struct {
	URL      string            `key:"url" usage:"the URL to fetch with an HTTP GET"`
	Headers  map[string]string `key:"headers" usage:"additional request headers. Do not put secrets here"`
	User     string            `key:"user" usage:"the user name for HTTP basic authentication"`
	Password *Secret           `key:"password" usage:"where to read the user's password"`
	Token    *Secret           `key:"token" usage:"where to read a bearer token"`
	TLS      *DatastoreTLS     `key:"tls" usage:"the TLS settings for an https:// URL"`

	Command []string          `key:"command" usage:"the program, with its arguments"`
	Env     map[string]string `key:"env" usage:"environment variables for the command"`
	Secrets map[string]string `key:"secrets" usage:"environment variables that get their values from secrets, written as VARIABLE: secret-name"`
	AnyCode bool              `key:"any_code" usage:"use the output even if the HTTP status is not 2xx, or the command's exit code is not 0"`

	File string `key:"file" usage:"the absolute path of a file to read"`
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

// factKeys lists the keys below "health" whose value is a single expression.
var factKeys = []struct {
	name   string
	kind   expr.Kind
	beside bool // true if the key may be combined with a driver or a probe
}{
	{"status", expr.ForStatus, true}, {"unsafe_to_stop", expr.ForObjection, true},
	{"role", expr.ForText, false}, {"shards", expr.ForShards, false}, {"min_healthy_copies", expr.ForCount, false},
	{"start_id", expr.ForText, false}, {"store_id", expr.ForText, false}, {"store_version", expr.ForText, false},
}

// compile compiles the expressions of the health section. v is the YAML value that h was decoded from.
func (h *Health) compile(d *decoder, v yamltree.Value) {
	if len(h.Readings) > maxReadings || len(h.Attributes) > maxAttributes {
		d.Add(v, yamltree.CodeTooLarge, "may contain at most %d readings and %d attributes", maxReadings, maxAttributes)
		return
	}
	origins := map[string]expr.Origin{}
	for name, reading := range h.Readings {
		if expr.CanNameReading(name) {
			origins[name] = reading.origin()
		} else {
			d.Add(d.keys[v.Child("readings").Child(name).Path()], yamltree.CodeBadValue,
				"%q is not a valid reading name; use lower-case letters, digits and '_', and avoid reserved words such as 'list' and 'in'", name)
		}
	}
	reader := &expr.Reader{Scope: expr.NewReadingScope(origins), YAML: d.Reader, Newer: d.Reader}
	add := func(key string, value yamltree.Value, kind expr.Kind) {
		if value.IsString() || value.IsInt() && kind == expr.ForCount { // the decoder has already reported other types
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

// ReadingsReport reports whether the readings are the main source of the node's facts. If not, any readings only supplement a
// driver or a probe.
func (a *Agent) ReadingsReport() bool { return a.Health != nil && a.reporter() == "" }

// reporter names the driver or probe that reports the node's facts, for use in messages. It returns "" if the readings report the facts.
func (a *Agent) reporter() string {
	switch {
	case a.Probe != nil:
		return "the probe"
	case a.Datastore == nil:
		return ""
	case a.Datastore.Driver != "service":
		return "the driver " + a.Datastore.Driver
	case a.Health == nil || a.Health.Status == "":
		return "without health.status, the service driver"
	}
	return ""
}

// Passwords returns the sources of the readings' passwords and tokens, keyed by NAME/password and NAME/token. The receiver may be nil.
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

// complete sets the defaults. The receiver may be nil.
func (h *Health) complete(s *source) {
	if h != nil && !s.given("health.timeout") {
		h.Timeout = 5 * time.Second
	}
}

// check validates everything except the expressions. The receiver may be nil.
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
			s.invalid(path, "%s reports the facts itself, so health can define only the facts status, unsafe_to_stop and attributes; remove this key", reporter)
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
		s.invalid(key, `needs exactly one of the keys url, command and file; write for example {url: "http://127.0.0.1:8080/health"}`)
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
	case !ok || strings.ContainsAny(r.URL, " #"): // do not quote the URL, which may contain a password
		s.invalid(key+".url", "is not a valid URL; write for example http://127.0.0.1:8080/health, with %%20 for a space and %%23 for #")
	case u.User != nil:
		s.invalid(key+".url", "contains a user name; use user and password instead")
	case r.TLS != nil && u.Scheme != "https":
		s.invalid(key+".tls", "is set, but not used: the URL does not begin with https://")
	}
	r.TLS.check(s, key+".tls")
	for name, value := range r.Headers {
		if !headerName.MatchString(name) || strings.ContainsAny(value, "\r\n") {
			s.invalid(key+".headers", "%q is not a valid header name, or its value has several lines", name)
		}
	}
	if (r.User != "") != (r.Password != nil) || r.Password != nil && r.Token != nil {
		s.invalid(key, "has incomplete or conflicting credentials; set both user and password, or only token")
	}
	if r.Password != nil {
		r.Password.check(s, key+".password", "password")
	}
	if r.Token != nil {
		r.Token.check(s, key+".token", "token")
	}
}
