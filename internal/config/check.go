package config

import (
	"cmp"
	"net"
	"net/url"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

func (c *Core) check(s *source) {
	if c.Name == "" {
		s.missing("name")
	} else if strings.ContainsFunc(c.Name, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
		s.invalid("name", "%+q is not a valid name; use letters, digits, '.', '_' and '-'", c.Name)
	}
	c.TLS.check(s)
	c.CA.check(s, c.TLS)
	c.API.check(s, c.TLS)
	if c.Metrics.Listen != "" {
		if _, _, ok := splitListen(c.Metrics.Listen); !ok {
			s.invalid("metrics.listen", "%q is not a valid address; write for example 127.0.0.1:16017", c.Metrics.Listen)
		}
	}
	if len(c.Etcd.Endpoints) == 0 && (!c.EmbedsEtcd() || c.Etcd.Username != "" || c.Etcd.TLS != Files{}) {
		s.missing("etcd.endpoints")
	}
	c.Etcd.check(s)
	c.Store.check(s)
	c.Runs.check(s)
	c.Audit.check(s)
	c.Auth.check(s, c.TLS)
	checkHooks(s, c.Notify)
	if c.Membership.Grace <= 0 {
		s.invalid("membership.grace", "must be greater than 0s")
	}
	if c.Membership.ForgetAfter < c.Membership.Grace {
		s.invalid("membership.forget_after", "must not be shorter than membership.grace (%s)", yamltree.FormatDuration(c.Membership.Grace))
	}
	c.Log.check(s)
}

// maxEffects limits how many actions may declare an effect, because the effects are stored in the node's etcd key.
const maxEffects = 1000

func (a *Agent) check(s *source) {
	checkID(s, "node.id", a.Node.ID)
	checkID(s, "node.cluster", a.Node.Cluster)
	a.TLS.check(s)
	if a.API.Listen == ListenNone {
		a.checkNoPort(s)
	} else if _, _, splits := splitListen(a.API.Listen); !splits {
		s.invalid("api.listen", "%q is not a valid address; write none, or for example 127.0.0.1:16018", a.API.Listen)
	} else {
		a.API.check(s, a.TLS)
	}
	for _, replica := range a.Replicas {
		switch u, ok := webURL(replica); {
		case !ok || u.Path != "" && u.Path != "/":
			s.invalid("replicas", "%q is not a valid replicore URL; write for example %score-1:16016", hideSecrets(replica), a.TLS.Scheme())
		case u.Scheme+"://" == a.TLS.Scheme() || a.TLS.Mode == TLSOptional:
		case a.TLS.Used():
			s.invalid("replicas", "%q does not use TLS, but the tls section is set; write https://%s", hideSecrets(replica), u.Host)
		default:
			s.invalid("replicas", "%q needs TLS; set tls.cert_file, tls.key_file and tls.ca_file", hideSecrets(replica))
		}
	}
	if len(a.Etcd.Endpoints) == 0 && len(a.Replicas) == 0 && a.API.Listen != ListenNone {
		s.missing("etcd.endpoints")
	}
	a.Etcd.check(s)
	if a.DataDir == "" {
		s.missing("data_dir")
	}
	effects := 0
	for name, command := range a.Actions {
		key := "actions." + name
		if !actionName.MatchString(name) {
			s.invalid(key, "%q is not a valid action name; use letters, digits, '.', '_' and '-'%s", name, prefixHint(name))
		}
		checkCommand(s, key, command.Command)
		command.checkSettings(s, key+".")
		for i, secret := range command.Secrets {
			if _, known := a.Secrets[secret]; !known { // do not quote the item, which may be a password
				s.invalid(key+".secrets", "item %d must name an entry in the secrets section; add that entry, or correct the name", i+1)
			}
		}
		if record.Effect(command.Effect).Valid() {
			effects++
		}
	}
	if effects > maxEffects {
		s.invalid("actions", "%d actions declare an effect; the limit is %d", effects, maxEffects)
	}
	for name, secret := range a.Secrets {
		if !actionName.MatchString(name) {
			s.invalid("secrets."+name, "%q is not a valid secret name; use letters, digits, '.', '_' and '-'", name)
		}
		secret.check(s, "secrets."+name, name)
	}
	a.Output.check(s)
	if a.Probe != nil {
		checkCommand(s, "probe", a.Probe.Command)
		if a.Probe.Interval < 100*time.Millisecond {
			s.invalid("probe.interval", "must be at least 100ms, not %s", yamltree.FormatDuration(a.Probe.Interval))
		}
		if a.Probe.Timeout <= 0 {
			s.invalid("probe.timeout", "must be greater than 0s")
		}
		a.Probe.checkVariables(s, "probe", a.Secrets)
	}
	a.Datastore.check(s, a)
	a.Health.check(s, a)
	a.Log.check(s)
}

// checkSettings validates all keys of an action except "command". In error messages, each key starts with the given prefix.
func (c Command) checkSettings(s *source, prefix string) {
	if c.Timeout < 0 {
		s.invalid(prefix+"timeout", "must not be negative")
	}
	if c.Effect != "" && !record.Effect(c.Effect).Valid() {
		s.invalid(prefix+"effect", "must be one of none, restart, reboot, stop, not %q", c.Effect)
	}
	if c.ReadOnly && (len(c.Args) > 0 || c.Daemon || record.Effect(c.Effect).TakesOut()) {
		s.invalid(prefix+"read_only", "cannot be given together with args, daemon or an effect other than none; remove one of them")
	}
	if err := c.Args.Check(c.Command); err != nil {
		s.invalid(prefix+"args", "%v", err)
	}
}

// checkNoPort checks an agent that is reached only through its connection to a replica.
func (a *Agent) checkNoPort(s *source) {
	if len(a.Replicas) == 0 {
		s.invalid("api.listen", "is none, so the agent needs replicore processes to connect to; write for example replicas: [%score-1:16016]", a.TLS.Scheme())
	}
	if len(a.Etcd.Endpoints) > 0 {
		s.invalid("etcd.endpoints", "an agent with api.listen: none registers through the replicore processes; remove etcd.endpoints")
	}
	if a.API.Advertise != "" {
		s.invalid("api.advertise", "an agent with api.listen: none has no address; remove api.advertise")
	}
	if a.API.Insecure || a.TLS.Used() && a.TLS.Mode != TLSOptional {
		return
	}
	for _, replica := range a.Replicas {
		if u, ok := webURL(replica); ok && !loopback(u.Hostname()) && (u.Scheme == "http" || a.TLS.Used()) {
			s.invalid("replicas", "the agent would run commands for whoever answers at %s, because TLS is not required; set tls.cert_file, "+
				"tls.key_file and tls.ca_file without tls.mode, or set api.insecure: true if the network is trusted", hideSecrets(replica))
			return
		}
	}
}

func (c Secret) check(s *source, key, name string) {
	given := 0
	for _, value := range []string{c.File, c.Env, c.Credential} {
		if value != "" {
			given++
		}
	}
	switch {
	case given != 1:
		s.invalid(key, "needs exactly one of the keys file, env and credential; write for example {file: /etc/replicante/%s}", name)
	case c.File != "" && !filepath.IsAbs(c.File):
		s.invalid(key+".file", "is not an absolute path")
	case strings.ContainsAny(c.Credential, "/") || c.Credential == "." || c.Credential == "..":
		s.invalid(key+".credential", "is not a valid credential name; write the ID from LoadCredential=ID:PATH")
	}
}

var actionName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,126}[A-Za-z0-9])?$`)

// prefixHint suggests the short name for an action that was written with a prefix, such as example.com/restart. Otherwise it returns "".
func prefixHint(name string) string {
	prefix, short := name[:strings.LastIndexByte(name, '/')+1], name[strings.LastIndexByte(name, '/')+1:]
	if prefix == "" || !actionName.MatchString(short) {
		return ""
	}
	return "; write " + short + " here, and in playbooks write action: " + short
}

func checkCommand(s *source, key string, command []string) {
	if len(command) == 0 || command[0] == "" {
		s.invalid(key, "has no command; write for example command: [/path/to/program, argument]")
	}
}

var validID = regexp.MustCompile(`^[A-Za-z0-9._-]{1,253}$`)

// checkID checks an id, which becomes part of a key in etcd.
func checkID(s *source, key, id string) {
	switch {
	case id == "":
		s.missing(key)
	case id == "." || id == ".." || !validID.MatchString(id):
		s.invalid(key, "%+q is not a valid id; use at most 253 letters (a to z), digits, '.', '_' and '-', and not '.' or '..' alone", id)
	}
}

func (a API) check(s *source, t TLS) {
	host, port, splits := splitListen(a.Listen)
	switch {
	case a.Listen == ListenNone:
		s.invalid("api.listen", "only an agent can use the value \"none\"; a replicore process needs an address, for example 127.0.0.1:16016")
	case !splits:
		s.invalid("api.listen", "%q is not a valid address; write for example 127.0.0.1:16016", a.Listen)
	case !a.Insecure && !loopback(host) && !t.Used():
		s.invalid("api.listen", "%s can be reached from other machines, and there is no TLS; set tls.cert_file, tls.key_file and tls.ca_file, "+
			"listen on 127.0.0.1, or set api.insecure: true if the network is trusted", a.Listen)
	case !a.Insecure && !loopback(host) && t.Mode == TLSOptional:
		s.invalid("api.listen", "%s can be reached from other machines, and tls.mode: optional accepts connections without TLS; "+
			"remove tls.mode, or set api.insecure: true as long as the network is trusted", a.Listen)
	case a.Advertise == "":
		s.invalid("api.advertise", "is missing; set the URL that other machines use to reach %s, for example %sthis-machine:%s", a.Listen, t.Scheme(), port)
	}
	for _, host := range a.Hosts {
		if !hostName.MatchString(host) {
			s.invalid("api.hosts", "%+q is not a host name; write for example playbooks.example.com", host)
		}
	}
	if a.Advertise == "" {
		return
	}
	u, ok := webURL(a.Advertise)
	switch {
	case !ok || u.RawQuery != "" || u.Fragment != "" || u.User != nil:
		s.invalid("api.advertise", "%q is not a valid URL; write for example %sthis-machine:16016", hideSecrets(a.Advertise), t.Scheme())
	case u.Scheme == "http" && t.Scheme() == "https://":
		s.invalid("api.advertise", "%s does not begin with https://, but the program serves TLS", a.Advertise)
	case everywhere(u.Hostname()):
		s.invalid("api.advertise", "nobody can reach %s: %s is a wildcard address; write the name or address "+
			"that others use to reach this machine, for example %sthis-machine:%s", a.Advertise, u.Hostname(), t.Scheme(), cmp.Or(port, "16016"))
	case loopback(u.Hostname()) && splits && !loopback(host):
		s.invalid("api.advertise", "no other machine can reach %s: %s is a loopback address; write the name or address that "+
			"others use to reach this machine, for example %sthis-machine:%s, or listen on loopback only", a.Advertise, u.Hostname(), t.Scheme(), port)
	}
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9._-]+$|^\[?[0-9A-Fa-f:.]+\]?$`)

func splitListen(listen string) (host, port string, ok bool) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", "", false
	}
	n, err := strconv.Atoi(port)
	return host, port, err == nil && n >= 0 && n < 1<<16
}

// Loopback reports whether a listen address is reachable only from this machine.
func Loopback(listen string) bool {
	host, _, ok := splitListen(listen)
	return ok && loopback(host)
}

// everywhere reports whether listening on host means every address of the machine.
func everywhere(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") || ip != nil && ip.IsLoopback()
}

func webURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != ""
}

func (e Etcd) check(s *source) {
	schemes := map[string]bool{}
	for _, endpoint := range e.Endpoints {
		u, ok := webURL(endpoint)
		if !ok || u.Path != "" || u.RawQuery != "" {
			s.invalid("etcd.endpoints", "%q is not a valid etcd URL; write for example http://etcd-1:2379", hideSecrets(endpoint))
			continue
		}
		if u.User != nil {
			s.invalid("etcd.endpoints", "a URL contains a user name; use etcd.username and etcd.password_file instead")
		}
		schemes[u.Scheme] = true
	}
	if len(schemes) > 1 {
		s.invalid("etcd.endpoints", "http and https are mixed; use one of them")
	}
	unused := "etcd.endpoints begin with http://"
	if e.usesTLS() {
		unused = ""
	}
	e.TLS.check(s, "etcd.tls", unused)
	if !strings.HasPrefix(e.Prefix, "/") || strings.Contains(e.Prefix, "//") {
		s.invalid("etcd.prefix", "%q is not a valid prefix; write for example /replicante", e.Prefix)
	}
	if e.LeaseTTL < 2*time.Second || e.LeaseTTL > time.Hour || e.LeaseTTL%time.Second != 0 {
		s.invalid("etcd.lease_ttl", "must be whole seconds between 2s and 1h, not %s", yamltree.FormatDuration(e.LeaseTTL))
	}
	if e.Username == "" && e.PasswordFile != "" {
		s.invalid("etcd.password_file", "is set, but etcd.username is not; set both or neither")
	}
	if e.Username != "" && e.PasswordFile == "" {
		s.missing("etcd.password_file")
	}
	if _, err := e.Password(); err != nil {
		s.invalid("etcd.password_file", "%v", err)
	}
}

func (c Store) check(s *source) {
	if c.URL == "" {
		s.missing("store.url")
		return
	}
	unused := "store.url does not contain tls=true"
	if c.UsesTLS() {
		unused = ""
	}
	c.TLS.check(s, "store.tls", unused)
	scheme, rest, _ := strings.Cut(c.URL, "://")
	switch scheme {
	case "mongodb", "mongodb+srv":
		if c.Database == "" {
			s.missing("store.database")
		}
	case "sqlite":
		if !strings.HasPrefix(rest, "/") || len(rest) < 2 {
			s.invalid("store.url", "the absolute path of the file is missing; write for example sqlite:///var/lib/replicante/core.db")
		}
	default:
		s.invalid("store.url", "%q is not the URL of a primary store; write mongodb://… or sqlite:///…", hideSecrets(c.URL))
	}
}

func (r Runs) check(s *source) {
	if r.FinishedTTL < time.Hour {
		s.invalid("runs.finished_ttl", "must be at least 1h, not %s", yamltree.FormatDuration(r.FinishedTTL))
	}
}

func (a Audit) check(s *source) {
	if a.TTL < time.Hour {
		s.invalid("audit.ttl", "must be at least 1h, not %s", yamltree.FormatDuration(a.TTL))
	}
}

func (l Log) check(s *source) {
	for _, k := range scalarsOf(reflect.TypeOf(l)) {
		if value := reflect.ValueOf(l).FieldByIndex(k.index).String(); !slices.Contains(k.choices, value) {
			s.invalid("log."+k.path, "must be one of %s, not %q", strings.Join(k.choices, ", "), value)
		}
	}
}

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

func (p *Probe) checkVariables(s *source, path string, secrets map[string]Secret) {
	for key, variables := range map[string]map[string]string{path + ".env": p.Env, path + ".secrets": p.Secrets} {
		for name := range variables {
			if !variableName.MatchString(name) {
				s.invalid(key, "%q is not a valid variable name; use letters, digits and '_'", name)
			}
		}
	}
	for variable, name := range p.Secrets {
		if _, known := secrets[name]; !known { // do not quote the value, which may be a password
			s.invalid(path+".secrets", "%s must name an entry in the secrets section, not contain the secret itself", variable)
		}
	}
}
