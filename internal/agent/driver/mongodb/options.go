package mongodb

import (
	"cmp"
	_ "embed"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// A server reports only the options that are set.
//
//go:embed options.txt
var optionsText string

// lookUp returns the options in the table for which a test holds, which gets an option's name and its flags.
func lookUp(test func(name string, flags []string) bool) (names []string) {
	for line := range strings.Lines(optionsText) {
		if words := strings.Fields(line); words[0] != "#" && test(words[0], words[1:]) {
			names = append(names, words[0])
		}
	}
	return names
}

// entryOf returns the words that follow an option in the table, and whether the table has it.
func entryOf(option string) (words []string, known bool) {
	lookUp(func(name string, rest []string) bool {
		if option == name || strings.HasPrefix(option, strings.TrimSuffix(name, ".")+".") && (strings.HasSuffix(name, ".") || name == "operationProfiling.filter") {
			words, known = rest, true
		}
		return false
	})
	return words, known
}

func isKnown(option string) bool {
	_, known := entryOf(option)
	return known
}

// isSection reports whether a name only groups options. The server rejects such a key without a value.
func isSection(key string) bool {
	return !isKnown(key) && len(lookUp(func(name string, _ []string) bool { return strings.HasPrefix(name, key+".") })) > 0
}

// startOptions are the options of the next start, as far as the file and the command line tell.
type startOptions struct {
	file string
	// values has the options by their names in the file. A flag without a value has "true".
	values map[string]flatyaml.Value
	// flagged has the options that the command line sets.
	flagged []string
	// partial is true if the command line has a flag that the table lacks, or the file takes values from elsewhere.
	partial bool
	// fault is why the server would reject the file. doubt says why the values are unknown.
	fault *needs.Fault
	doubt string
}

const parameterPrefix = "setParameter."

var (
	tabIndent = regexp.MustCompile(`(?m)^ *\t[ \t]*[\w.]+:`)
	// parameterSection matches the only section that must not appear twice.
	parameterSection = regexp.MustCompile(`(?m)^setParameter:`)
	// sharedErrors matches the errors of YAML that the server's parser has too. It is more lenient in other ways.
	sharedErrors = regexp.MustCompile(`a key is (missing|repeated)|mapping values are not allowed|did not find expected key|could not find expected ':'|cannot start any token`)
)

func readOptions(p *needs.Process) *startOptions {
	o := &startOptions{file: p.Next.Path(p.Next.Flag("-f", "--config")), values: map[string]flatyaml.Value{}}
	if o.file != "" {
		o.readFile(p)
	}
	for i, arg := range p.Next.Args {
		flag, value, joined := strings.Cut(arg, "=")
		if name, isFlag := strings.CutPrefix(flag, "--"); isFlag {
			if !joined && i+1 < len(p.Next.Args) && !strings.HasPrefix(p.Next.Args[i+1], "-") {
				value = p.Next.Args[i+1]
			} else if !joined {
				value = "true"
			}
			o.flagged = append(o.flagged, o.setFlag(name, flatyaml.Value{Text: value})...)
		} else if strings.HasPrefix(arg, "-v") {
			o.flagged = append(o.flagged, "systemLog.verbosity")
		}
	}
	return o
}

// switches has the values that flags give their options. The key is a flag, and an option that it sets.
var switches = map[[2]string]string{
	{"nounixsocket", "net.unixDomainSocket.enabled"}: "false", {"noscripting", "security.javascriptEnabled"}: "false", {"auth", "security.authorization"}: "enabled",
	{"shardsvr", "sharding.clusterRole"}: "shardsvr", {"configsvr", "sharding.clusterRole"}: "configsvr",
	{"syslog", "systemLog.destination"}: "syslog", {"logpath", "systemLog.destination"}: "file",
}

// setFlag sets the options that a flag stands for, and returns their names.
func (o *startOptions) setFlag(flag string, value flatyaml.Value) []string {
	names := lookUp(func(_ string, flags []string) bool { return slices.Contains(flags, flag) })
	if flag == "setParameter" {
		parameter, text, _ := strings.Cut(value.Text, "=")
		names, value.Text = []string{parameterPrefix + parameter}, text
	}
	for _, name := range names {
		set := value
		if fixed, is := switches[[2]string{flag, name}]; is && value.Text == "false" { // only the old format of the file can say that
			continue
		} else if is {
			set.Text = fixed
		}
		o.values[name] = set
	}
	o.partial = o.partial || len(names) == 0
	return names
}

func (o *startOptions) readFile(p *needs.Process) {
	text, _, err := p.View.ReadFile(o.file)
	if err != nil {
		o.doubt = "the agent cannot read " + o.file
		return
	}
	if oldFormat.Match(text) {
		o.partial = true
		for i, line := range strings.Split(string(text), "\n") {
			line, _, _ = strings.Cut(line, "#")
			if flag, value, found := strings.Cut(line, "="); found {
				o.flagged = append(o.flagged, o.setFlag(strings.TrimSpace(flag), flatyaml.Value{Text: strings.TrimSpace(value), File: o.file, Line: i + 1})...)
			}
		}
		return
	}
	at := needs.Place{File: o.file}
	values, empty, err := flatyaml.ParseAll(o.file, text)
	sections := slices.DeleteFunc(slices.Sorted(maps.Keys(empty)), func(name string) bool { return !isSection(name) })
	switch {
	case err == nil && len(sections) > 0:
		at.Line = empty[sections[0]].Line
		o.fault = &needs.Fault{Place: at, Fatal: true, Cause: flatyaml.Where(at.File, at.Line) + " has the section " + sections[0] + " with nothing in it",
			Advice: "indent the options that belong to it, or remove that line"}
	case err == nil && len(parameterSection.FindAll(text, 2)) == 2:
		at.Line = 1 + strings.Count(string(text[:parameterSection.FindAllIndex(text, 2)[1][0]]), "\n")
		o.fault = &needs.Fault{Place: at, Fatal: true, Cause: flatyaml.Where(at.File, at.Line) + " repeats the section setParameter", Advice: "join both sections"}
	case err == nil:
		o.values = values
		for name, value := range empty {
			if !isKnown(name) && name != "" {
				o.values[name] = value
			}
		}
		o.partial = strings.Contains(string(text), "__rest") || strings.Contains(string(text), "__exec")
		return
	case tabIndent.Match(text):
		at.Line = 1 + strings.Count(string(text[:tabIndent.FindIndex(text)[0]]), "\n")
		o.fault = &needs.Fault{Place: at, Fatal: true, Cause: flatyaml.Where(at.File, at.Line) + " is indented with a tab", Advice: "indent it with spaces"}
	default:
		at.Line = flatyaml.LineOf(err)
		o.fault = &needs.Fault{Place: at, Cause: flatyaml.Where(at.File, at.Line) + " is not valid YAML, or repeats a key", Advice: "correct that file",
			Fatal: sharedErrors.MatchString(err.Error()) && !strings.Contains(string(text), "\t")}
	}
	o.doubt = "the agent cannot interpret " + o.file
}

// oldFormat matches a file whose first option has the form NAME=VALUE.
var oldFormat = regexp.MustCompile(`\A(\s*#.*\n)*\s*\w+\s*=`)

// at returns the place of an option, under the name that the file has for it.
func (o *startOptions) at(name string) needs.Place {
	for spelled := range o.values {
		if _, set := o.values[name]; !set && oldTLS.Replace(spelled) == name {
			name = spelled
		}
	}
	return needs.Place{Setting: name, File: o.values[name].File, Line: o.values[name].Line}
}

// byFlag reports whether the command line decides an option.
func (o *startOptions) byFlag(option string) bool { return slices.Contains(o.flagged, option) }

// settings has the texts of the options that are set, with the present names of the options for TLS.
type settings map[string]string

var oldTLS = strings.NewReplacer("net.ssl.", "net.tls.", "PEMKeyFile", "certificateKeyFile", "PEMKeyPassword", "certificateKeyFilePassword", "sslOnNormal", "tlsOnNormal")

func settingsOf[V any](values map[string]V, text func(V) string) settings {
	s := settings{}
	for name, value := range values {
		s[oldTLS.Replace(name)] = text(value)
	}
	if _, old := values["net.ssl.mode"]; old {
		s["net.tls.mode"] = strings.Replace(s["net.tls.mode"], "SSL", "TLS", 1)
	} else if s.on("net.tls.tlsOnNormalPorts") {
		s["net.tls.mode"] = "requireTLS"
	}
	return s
}

func (o *startOptions) settings() settings {
	return settingsOf(o.values, func(v flatyaml.Value) string { return v.Text })
}

func (s settings) on(name string) bool { return strings.EqualFold(s[name], "true") }

func (s settings) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return s[name] != "" && s[name] != "false" })
}

func (s settings) setName() string {
	name, _, _ := strings.Cut(cmp.Or(s["replication.replSet"], s["replication.replSetName"]), "/")
	return name
}

func (s settings) role() string { return strings.ToLower(s["sharding.clusterRole"]) }

func (s settings) port() string {
	return cmp.Or(s["net.port"], map[string]string{"shardsvr": "27018", "configsvr": "27019"}[s.role()], "27017")
}

// hosts returns the names, addresses and sockets on which the server listens.
func (s settings) hosts() []string {
	if s.on("net.bindIpAll") || s["net.bindIp"] == "*" {
		return []string{"0.0.0.0"}
	}
	return strings.Split(strings.ReplaceAll(cmp.Or(s["net.bindIp"], "127.0.0.1"), " ", ""), ",")
}

func (s settings) tlsMode() string { return cmp.Or(s["net.tls.mode"], "disabled") }

func (s settings) hasTLS() bool { return s.tlsMode() != "disabled" }

// memberLogin returns how the members log in to each other, or "" if they do not.
func (s settings) memberLogin() string {
	if s["security.keyFile"] != "" {
		return cmp.Or(s["security.clusterAuthMode"], "keyFile")
	}
	return s["security.clusterAuthMode"]
}

func (s settings) usesKey() bool { return s.memberLogin() != "" && s.memberLogin() != "x509" }
