package etcd

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/spelling"
)

// program is what the next start runs.
type program struct {
	version  string // of the running member
	replaced bool
	// lacks returns the names that are nowhere in the file, and so are none of its flags. It may be nil.
	lacks func(names []string) []string
}

func programOf(p *needs.Process, version string) program {
	file := p.NextExecutable()
	return program{version, file.Changed, func(names []string) []string {
		const ofEveryVersion = "listen-client-urls" // a script or a packed program lacks it
		missing, err := machine.Read(p.View, file.Path, func(f *os.File, _ fs.FileInfo) ([]string, error) {
			return missingIn(io.LimitReader(f, 256<<20), append([]string{ofEveryVersion}, names...))
		})
		if err != nil || slices.Contains(missing, ofEveryVersion) {
			return nil
		}
		return missing
	}}
}

// missingIn removes from a list the names that occur in a file.
func missingIn(file io.Reader, names []string) ([]string, error) {
	const overlap = 256
	buffer := make([]byte, 1<<20)
	for len(names) > 0 {
		n, err := io.ReadFull(file, buffer[overlap:])
		names = slices.DeleteFunc(names, func(name string) bool { return bytes.Contains(buffer[:overlap+n], []byte(name)) })
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break
		} else if err != nil {
			return nil, err
		}
		copy(buffer, buffer[len(buffer)-overlap:])
	}
	return names, nil
}

// faults returns the new settings that etcd rejects or ignores. It rejects an unknown flag, and ignores an unknown variable or key.
func (o *options) faults(now *options, next program) (faults []needs.Fault) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(o.values)), func(name string) bool {
		was, is := now.values[name], o.values[name]
		return was.text == is.text && was.tag == is.tag && was.isFlag == is.isFlag && !(next.replaced && is.isFlag)
	})
	var lacking []string
	if doubtful := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !o.values[name].isFlag && fits(name, o.values[name]) }); len(doubtful) > 0 && next.lacks != nil {
		lacking = next.lacks(doubtful)
	}
	for _, name := range names {
		set := o.values[name]
		place := cmp.Or(flatyaml.Where(set.at.File, set.at.Line), "its unit")
		fault := needs.Fault{Place: set.at, Proven: true, Advice: "correct or remove it"}
		switch lacks := slices.Contains(lacking, name); {
		case !lacks && now.values[name] == set: // only the program is new
			continue
		case !isKnown(name) || lacks:
			fault.Setting, fault.Cause, fault.Detail = "", place+" has an option that etcd does not know", fmt.Sprintf("The option is %.80q.", set.at.Setting)
			fault.Fatal = set.isFlag && (lacks || spelling.Mistyped(name, slices.Sorted(maps.Keys(defaults))) != "")
		case !fits(name, set):
			fault.Cause, fault.Fatal = place+" has an invalid value for "+name, set.tag == "" || slices.Contains(readFromFile, name) || strings.HasSuffix(name, "-urls")
		case slices.Contains(listeners, name) && slices.ContainsFunc(o.urls(name), namesHost):
			fault.Cause, fault.Advice, fault.Fatal = place+" has a host name in "+name+", and etcd listens only on IP addresses", "write the IP address there", true
		default:
			continue
		}
		faults = append(faults, fault)
	}
	if o.conflict.Setting != "" && now.conflict.Setting == "" {
		faults = append(faults, needs.Fault{Place: o.conflict, Proven: true, Fatal: true, Cause: "etcd rejects " + o.conflict.String() + ", because a flag sets the same", Advice: "remove one of them"})
	}
	if o.stray && !now.stray {
		faults = append(faults, needs.Fault{Proven: true, Fatal: true, Cause: "its command line has a word that belongs to no flag", Advice: "remove it, or write a switch as --NAME=true"})
	}
	for _, c := range conflicts {
		if len(faults) == 0 && c.holds(o, next) && !c.holds(now, next) {
			faults = append(faults, needs.Fault{Place: o.at(c.name), Proven: true, Fatal: true, Cause: "etcd rejects " + o.at(c.name).String() + " " + c.because, Advice: c.advice})
		}
	}
	return faults
}

// namesHost reports whether a URL has a name other than localhost.
func namesHost(u *url.URL) bool {
	return u.Hostname() != "" && u.Hostname() != "localhost" && !strings.Contains(u.Hostname(), ":") && net.ParseIP(u.Hostname()) == nil
}

// readFromFile has the keys that every version reads from its file. Another key may be ignored, whatever its value.
var readFromFile = []string{"auth-token", "auto-compaction-mode", "auto-compaction-retention", "election-timeout", "enable-pprof", "force-new-cluster",
	"grpc-keepalive-interval", "grpc-keepalive-min-time", "grpc-keepalive-timeout", "heartbeat-interval", "initial-cluster-state", "initial-cluster-token",
	"log-level", "log-outputs", "logger", "max-request-bytes", "max-txn-ops", "max-wals", "pre-vote", "quota-backend-bytes", "snapshot-count", "strict-reconfig-check"}

// choices has the values that any version accepts, in any case.
var choices = map[string]string{
	"auto-compaction-mode": "periodic revision", "initial-cluster-state": "new existing", "log-format": "json console", "logger": "zap capnslog",
	"log-level": "debug info warn warning error dpanic panic fatal", "tls-max-version": "tls1.2 tls1.3", "tls-min-version": "tls1.2 tls1.3",
	"auth-token": "simple jwt",
}

// fits reports whether a value has the form of a setting. In a file, it must also have the right type.
func fits(name string, o option) bool {
	_, notNumber := strconv.ParseInt(o.text, 0, 64)
	_, notSwitch := strconv.ParseBool(o.text)
	_, notDuration := time.ParseDuration(o.text)
	_, hasNoDuration := time.ParseDuration(defaults[name])
	isText, items := o.tag == "" || o.tag == "!!str", strings.Split(o.text, ",")
	switch {
	case o.text == "":
		return true
	case strings.HasSuffix(name, "-urls"):
		return isText && !slices.ContainsFunc(items, func(item string) bool { return !isAddress(item) })
	case choices[name] != "":
		return slices.Contains(strings.Fields(choices[name]), strings.ToLower(items[0]))
	case name == "cipher-suites":
		return !slices.ContainsFunc(items, func(item string) bool { return !isCipherSuite(item) })
	case name == "auto-compaction-retention":
		return isText && (notNumber == nil || notDuration == nil)
	case name == "initial-cluster-token":
		return isText
	case name == "log-outputs":
		return o.tag != "!!str"
	case isSwitch(name) && o.tag == "":
		return notSwitch == nil
	case isSwitch(name):
		return o.tag == "!!bool" || slices.Contains([]string{"y", "n", "yes", "no", "on", "off"}, strings.ToLower(o.text))
	case o.tag != "" && (isNumber(name) || strings.HasPrefix(name, "grpc-keepalive-")): // those are nanoseconds in a file
		return o.tag == "!!int" || o.tag == "!!float"
	case isNumber(name):
		return notNumber == nil
	case hasNoDuration == nil && o.tag == "":
		return notDuration == nil
	}
	return true
}

func isAddress(text string) bool {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || strings.HasPrefix(u.Scheme, "unix") {
		return err == nil
	}
	_, _, err = net.SplitHostPort(u.Host)
	return (u.Scheme == "http" || u.Scheme == "https") && err == nil && u.Path == ""
}

// isCipherSuite also accepts the short names of the suites with ChaCha20.
func isCipherSuite(name string) bool {
	return slices.ContainsFunc(slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()), func(s *tls.CipherSuite) bool { return s.Name == name || s.Name == name+"_SHA256" })
}

// conflicts lists the settings that etcd rejects together.
var conflicts = []struct {
	name, because, advice string
	holds                 func(o *options, next program) bool
}{
	{"election-timeout", "unless it is at least 5 times heartbeat-interval, and at most 50000", "correct one of them", func(o *options, _ program) bool {
		timeout, valid := o.number("election-timeout")
		interval, alsoValid := o.number("heartbeat-interval")
		return valid && alsoValid && (interval <= 0 || timeout < 5*interval || timeout > 50000)
	}},
	{"listen-client-urls", "without advertise-client-urls", "set that too", func(o *options, _ program) bool {
		return o.file == "" && o.has("listen-client-urls") && !o.has("advertise-client-urls")
	}},
	{"initial-cluster", "together with discovery or discovery-srv", "remove one of them", func(o *options, _ program) bool {
		return o.file == "" && o.has("initial-cluster") && (o.has("discovery") || o.has("discovery-srv"))
	}},
	{"listen-client-urls", "with https, but without cert-file and key-file", "set both", func(o *options, _ program) bool { return o.lacksKey("listen-client-urls", "") }},
	{"listen-metrics-urls", "with https, but without cert-file and key-file", "set both", func(o *options, _ program) bool { return o.lacksKey("listen-metrics-urls", "") }},
	{"listen-peer-urls", "with https, but without peer-cert-file and peer-key-file", "set both", func(o *options, _ program) bool { return o.lacksKey("listen-peer-urls", "peer-") }},
	{"listen-peer-urls", "with the port of listen-client-urls", "choose another port", func(o *options, _ program) bool { return o.sharesPort("listen-peer-urls") }},
	{"listen-metrics-urls", "with the port of listen-client-urls", "choose another port", func(o *options, _ program) bool { return o.sharesPort("listen-metrics-urls") }},
	{"tls-min-version", "with the value TLS1.3, together with cipher-suites or a lower tls-max-version", "remove one of them", func(o *options, next program) bool {
		return o.text("tls-min-version") == "TLS1.3" && (o.has("cipher-suites") || o.text("tls-max-version") == "TLS1.2") && !strings.HasPrefix(next.version, "3.4.")
	}},
	{"log-outputs", "with a file or with several outputs, unless logger is zap", "set that too", func(o *options, next program) bool {
		return strings.HasPrefix(next.version, "3.4.") && !next.replaced && o.text("logger") != "zap" && strings.ContainsAny(o.text("log-outputs"), "/,")
	}},
	{"log-level", "with this spelling", "write debug, info, warn or error", func(o *options, next program) bool {
		level := o.text("log-level")
		return strings.HasPrefix(next.version, "3.4.") && !next.replaced && (level == "warning" || level != strings.ToLower(level))
	}},
}

func (o *options) lacksKey(urls, prefix string) bool {
	return o.hasTLS(urls) && !isOn(o.text(prefix+"auto-tls")) && !(o.has(prefix+"cert-file") && o.has(prefix+"key-file"))
}

func (o *options) sharesPort(urls string) bool {
	return !isOn(o.text("socket-reuse-port")) && slices.ContainsFunc(o.urls(urls), func(a *url.URL) bool {
		return slices.ContainsFunc(o.urls("listen-client-urls"), func(b *url.URL) bool {
			return a.Port() == b.Port() && a.Port() != "0" && (a.Hostname() == b.Hostname() || a.Hostname() == "0.0.0.0" || b.Hostname() == "0.0.0.0")
		})
	})
}
