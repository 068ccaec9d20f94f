package mongodb

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/release"
)

// build describes the program of the running server.
type build struct {
	release   release.Release
	community bool
	replaced  bool // true if the next start runs another program
}

// listed reports whether the table of options was compared with this series.
func (b build) listed() bool {
	return !b.replaced && slices.Contains([]string{"6.0", "7.0", "8.0"}, b.release.Series())
}

// lacks reports whether the program is known to lack an option that the table has.
func (b build) lacks(option string, entry []string) bool {
	return b.community && !b.replaced && (slices.Contains(entry, "+edition") || slices.Contains(removedIn7, option) && !b.release.Behind(at("7.0")))
}

// rejected returns what the server would not start with. The running server disproves a fault that it has itself.
func (o *startOptions) rejected(now running, b build) (faults []needs.Fault) {
	for _, name := range slices.Sorted(maps.Keys(o.values)) {
		value := o.values[name]
		if started, runs := now.options[name]; value.Line == 0 || o.byFlag(name) || o.partial && expansion.MatchString(name) ||
			runs && started.text == value.Text && value.Tag != "!!seq" {
			continue
		}
		if f := o.rejectedOption(name, now, b); f != nil {
			faults = append(faults, *f)
		}
	}
	next, started := o.settings(), now.started()
	for _, c := range conflicts {
		if len(faults) == 0 && !o.partial && c.holds(next, b) && !c.holds(started, b) {
			at := o.at(c.option)
			faults = append(faults, needs.Fault{Place: at, Fatal: true, Proven: true, Cause: "the server rejects " + at.String() + " " + c.because, Advice: c.advice})
		}
	}
	return faults
}

// expansion matches the keys with which a file takes a value from a command or a URL.
var expansion = regexp.MustCompile(`__|(^|\.)(type|trim|digest|digest_key)$`)

// unlisted matches the parameters that getParameter may leave out, although the server has them.
var unlisted = regexp.MustCompile(`^(tcmalloc|featureFlag|tlsX509ClusterAuthDNOverride$|automationServiceDescriptor$)`)

// runTimeOnly has the parameters that a start rejects.
var runTimeOnly = []string{"clusterAuthMode", "featureCompatibilityVersion", "sslMode", "tlsMode", "wiredTigerEngineRuntimeConfig"}

func (o *startOptions) rejectedOption(name string, now running, b build) *needs.Fault {
	value := o.values[name]
	at, where := needs.Place{File: o.file, Line: value.Line}, flatyaml.Where(o.file, value.Line)
	entry, known := entryOf(name)
	_, runs := now.options[name]
	certain := b.community && b.listed() || !strings.Contains(name, ".") // each option is in a section
	parameter, isParameter := strings.CutPrefix(name, parameterPrefix)
	parameter, _, _ = strings.Cut(parameter, ".")
	if isParameter {
		if slices.Contains(runTimeOnly, parameter) {
			return &needs.Fault{Place: at, Fatal: true, Cause: where + " sets " + parameter + ", which only a command may set", Advice: "remove that line"}
		}
		known = now.parameters == nil || now.parameters[parameter] != nil || unlisted.MatchString(parameter) || o.settings().hasAny(parameterPrefix+"enableTestCommands")
		entry = map[string][]string{"bool": {"=true|false|1|0"}, "int32": {"=number"}, "int64": {"=number"}, "float64": {"=number"}}[fmt.Sprintf("%T", now.parameters[parameter])]
	}
	if !runs && (!known || b.lacks(name, entry)) {
		names := lookUp(func(other string, _ []string) bool { return !strings.HasSuffix(other, ".") && other != name })
		for parameter := range now.parameters {
			names = append(names, parameterPrefix+parameter)
		}
		slices.Sort(names)
		f := needs.UnknownOption(at, name, names, where+" has an option that the server does not know")
		f.Fatal = f.Fatal || certain
		return &f
	}
	for _, word := range entry {
		if form, is := strings.CutPrefix(word, "="); is && value.Text != "" {
			if want := misfit(form, value); want != "" {
				return &needs.Fault{Place: o.at(name), Fatal: b.listed() || form == "bool", Cause: where + " has an invalid value for " + name, Advice: "write " + want + " there"}
			}
		}
	}
	return nil
}

// misfit says what a value should be, or returns "" if it has a form from the table of options.
func misfit(form string, value flatyaml.Value) (want string) {
	kind, limits, _ := strings.Cut(form, ":")
	fits := true
	switch kind {
	case "text":
		want = "one text, and no list"
	case "bool":
		want, fits = "true or false, in lower case", value.Text == "true" || value.Text == "false"
	case "int", "number":
		least, most, _ := strings.Cut(limits, "..")
		number, err := strconv.ParseFloat(value.Text, 64)
		if whole, other := strconv.ParseInt(value.Text, 0, 64); other == nil {
			number, err = float64(whole), nil
		}
		low, _ := strconv.ParseFloat(cmp.Or(least, "-inf"), 64)
		high, _ := strconv.ParseFloat(cmp.Or(most, "inf"), 64)
		want, fits = "a number without a unit", err == nil && low <= number && number <= high && (kind == "number" || !strings.Contains(value.Text, "."))
		if most != "" {
			want += ", from " + least + " to " + most + ","
		} else if least != "" {
			want += ", at least " + least + ","
		}
	default:
		choices, items := strings.Split(strings.Trim(form, "~,"), "|"), []string{value.Text}
		if strings.HasSuffix(form, ",") {
			items = strings.FieldsFunc(value.Text, func(r rune) bool { return r == ',' || r == ' ' })
		}
		want = strings.Join(choices[:len(choices)-1], ", ") + " or " + choices[len(choices)-1]
		for _, item := range items {
			fits = fits && slices.ContainsFunc(choices, func(choice string) bool { return choice == item || form[0] == '~' && strings.EqualFold(choice, item) })
		}
	}
	if fits && value.Tag != "!!seq" {
		return ""
	}
	return want
}

// conflicts lists the options that the server rejects together.
var conflicts = []struct {
	option, because, advice string
	holds                   func(s settings, b build) bool
}{
	{"security.authorization", "in a replica set without security.keyFile", "give all members a key file, at first with security.transitionToAuth", func(s settings, _ build) bool {
		return strings.EqualFold(s["security.authorization"], "enabled") && s.setName() != "" && s.memberLogin() == ""
	}},
	{"security.transitionToAuth", "without security.keyFile", "set that too", func(s settings, _ build) bool {
		return s.on("security.transitionToAuth") && s.memberLogin() == ""
	}},
	{"security.clusterAuthMode", "without security.keyFile", "keep the key file until the mode is x509", func(s settings, _ build) bool {
		return s.usesKey() && s["security.keyFile"] == ""
	}},
	{"security.clusterAuthMode", "with this net.tls.mode", "first bring all members to preferTLS", func(s settings, _ build) bool {
		step := slices.Index(ladders["security.clusterAuthMode"], s.memberLogin())
		return step > 0 && !s.hasTLS() || step > 1 && s.tlsMode() == "allowTLS"
	}},
	{"net.tls.mode", "without net.tls.certificateKeyFile", "set that too", func(s settings, _ build) bool {
		return s.hasTLS() && !s.hasAny("net.tls.certificateKeyFile", "net.tls.certificateSelector")
	}},
	{"net.tls.mode", "unless either net.tls.CAFile or the parameter tlsUseSystemCA is set", "set one of them", func(s settings, b build) bool {
		return s.hasTLS() && release.Compare(b.release.Version, "7.0.6") >= 0 && s.hasAny("net.tls.CAFile") == s.hasAny(parameterPrefix+"tlsUseSystemCA")
	}},
	{"net.tls", "with other options while its mode is disabled", "set net.tls.mode, or remove the other options", func(s settings, _ build) bool {
		return !s.hasTLS() && s.hasAny("net.tls.certificateKeyFile", "net.tls.CAFile", "net.tls.CRLFile", "net.tls.clusterFile", "net.tls.disabledProtocols",
			"net.tls.allowConnectionsWithoutCertificates")
	}},
	{"systemLog.logRotate", "without systemLog.logAppend", "set that to true", func(s settings, _ build) bool {
		return s["systemLog.logRotate"] == "reopen" && !s.on("systemLog.logAppend")
	}},
	{"systemLog.destination", "without systemLog.path", "set that too", func(s settings, _ build) bool {
		return s["systemLog.destination"] == "file" && s["systemLog.path"] == ""
	}},
	{"systemLog.path", "unless systemLog.destination is file", "set that, or remove the path", func(s settings, _ build) bool {
		return s["systemLog.destination"] != "file" && s["systemLog.path"] != ""
	}},
	{"processManagement.fork", "without systemLog.destination", "remove that option, or let the server log to a file", func(s settings, _ build) bool {
		return s.on("processManagement.fork") && s["systemLog.destination"] == ""
	}},
	{"sharding.clusterRole", "without replication.replSetName", "set both, or neither", func(s settings, b build) bool {
		return b.listed() && s.role() != "" && s.setName() == "" && !s.hasAny("storage.queryableBackupMode", skipsRoleCheck)
	}},
	{"replication.enableMajorityReadConcern", "with the value false", "remove that line", func(s settings, b build) bool {
		return b.listed() && s["replication.enableMajorityReadConcern"] == "false" && s.setName() != ""
	}},
	{"storage.engine", "with another value than wiredTiger", "remove that line", func(s settings, b build) bool {
		return b.community && !b.replaced && !slices.Contains([]string{"", "wiredTiger", "devnull", "ephemeralForTest"}, s["storage.engine"])
	}},
}

const skipsRoleCheck = parameterPrefix + "skipShardingConfigurationChecks"

// removedFlags were common before MongoDB 4.2.
var removedFlags = []string{"httpinterface", "master", "nohttpinterface", "noprealloc", "rest", "slave", "smallfiles"}

// unknownFlags returns the new flags that are mistyped or have been removed. The table lacks the hidden flags, so any other passes.
func unknownFlags(p *needs.Process, b build) (faults []needs.Fault) {
	var known []string
	lookUp(func(_ string, words []string) bool { known = append(known, words...); return false })
	for _, arg := range p.Next.Args {
		flag, _, _ := strings.Cut(arg, "=")
		name, isFlag := strings.CutPrefix(flag, "--")
		if !isFlag || slices.Contains(known, name) || strings.HasPrefix(name, "ssl") || slices.Contains(p.Now.Args, arg) {
			continue
		}
		f := needs.UnknownOption(needs.Place{}, name, known, "its command line has a flag that the server does not know")
		f.Proven = true
		if slices.Contains(removedFlags, name) || name == "nojournal" && !b.release.Behind(at("7.0")) {
			f.Fatal, f.Advice = true, "remove --"+name
		}
		if f.Fatal {
			faults = append(faults, f)
		}
	}
	return faults
}
