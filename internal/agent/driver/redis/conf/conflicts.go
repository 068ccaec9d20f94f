package conf

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// UsesTLS reports whether a starting server reads the TLSFiles.
func (v Values) UsesTLS() bool {
	return v["tls-port"].Set && v["tls-port"].Text != "0" || v["tls-replication"].Text == "yes" || v["tls-cluster"].Text == "yes"
}

// TLSFiles are the settings that name the files for TLS.
var TLSFiles = []string{"tls-cert-file", "tls-key-file", "tls-ca-cert-file", "tls-client-cert-file", "tls-dh-params-file"}

func (v Values) number(name string) int {
	n, _ := strconv.Atoi(v[name].Text)
	return n
}

// BusPort returns the port on which a member of a Cluster listens for the others, and the setting that decides it. It is 0 if there is none.
func (v Values) BusPort() (port int, setting string) {
	const offset = 10000
	setting = map[bool]string{false: "port", true: "tls-port"}[v["tls-cluster"].Text == "yes"]
	switch {
	case v["cluster-enabled"].Text != "yes":
		return 0, ""
	case v.number("cluster-port") != 0:
		return v.number("cluster-port"), "cluster-port"
	case v.number(setting) == 0:
		return 0, ""
	}
	return v.number(setting) + offset, setting
}

// Conflicts returns the problems of values that are valid by themselves, such as the name of a missing file. Unlike Problems, a
// later directive can correct them, so the caller must know the whole command line.
func (o Outcome) Conflicts() (problems []Problem) {
	v := o.Values
	is := func(name, text string) bool { value, known := v[name]; return known && value.Text == text }
	tls, port, tlsPort := v.UsesTLS(), v.number("port"), v.number("tls-port")
	bus, busSetting := v.BusPort()
	asksTLS := "tls-port" // the setting to blame for a missing file
	for _, name := range []string{"tls-replication", "tls-cluster"} {
		if is(name, "yes") {
			asksTLS = name
		}
	}
	for _, c := range []struct {
		setting string
		holds   bool
		what    string
	}{
		{"replicaof", is("cluster-enabled", "yes") && v["replicaof"].Text != "", "has replicaof, which Redis Cluster does not allow"},
		{"port", is("port", "0") && tlsPort == 0 && is("unixsocket", "") && v.number("rdma-port") == 0, "has port 0, and there is neither a tls-port nor a unixsocket"},
		{"tls-port", port != 0 && tlsPort == port, "sets tls-port to the same number as port; write port 0 to allow only TLS"},
		{busSetting, bus > 65535, "has a port above 55535, which leaves none for the Cluster's bus; set cluster-port"},
		{busSetting, bus != 0 && (bus == port || bus == tlsPort), "gives the Cluster's bus the same port as the clients"},
		{"bind", port+tlsPort != 0 && overlap(strings.Fields(v["bind"].Text)), "has an address in bind twice, or beside a wildcard that includes it"},
		{asksTLS, tls && (is("tls-cert-file", "") || is("tls-key-file", "")), "turns TLS on, and tls-cert-file or tls-key-file is not set"},
		{asksTLS, tls && is("tls-ca-cert-file", "") && is("tls-ca-cert-dir", "") && (asksTLS != "tls-port" || is("tls-auth-clients", "yes") || is("tls-auth-clients", "optional")),
			"turns on TLS that checks the peer's certificate, and tls-ca-cert-file is not set"},
		{"tls-protocols", tls && slices.ContainsFunc(strings.Fields(strings.ToLower(v["tls-protocols"].Text)), func(word string) bool {
			return !slices.Contains([]string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}, word)
		}), `has an invalid value for tls-protocols; write it as in "TLSv1.2 TLSv1.3"`},
		{"tls-ciphers", tls && machine.OnlyTLS13Ciphers(v["tls-ciphers"].Text), "has only ciphers of TLS 1.3 in tls-ciphers; those belong in tls-ciphersuites"},
		{"logfile", v["logfile"].Text != "" && o.view.Missing(filepath.Dir(v.Path("logfile"))), "puts logfile into a directory that does not exist"},
	} {
		if c.holds {
			problems = append(problems, Problem{Place: v[c.setting].Place, Setting: c.setting, What: c.what, Fatal: true})
		}
	}
	if o.user != nil && v["aclfile"].Text != "" {
		problems = append(problems, Problem{Place: *o.user, Setting: "user", Fatal: true,
			What: "declares a user, which is not allowed together with aclfile; move that line into the aclfile"})
	}
	if port+tlsPort != 0 && o.badBind != nil {
		problems = append(problems, *o.badBind)
	}
	needed := []string{"aclfile"}
	if tls {
		needed = append(needed, TLSFiles...)
	}
	for _, name := range needed {
		if o.view.Missing(v.Path(name)) {
			problems = append(problems, Problem{Place: v[name].Place, Setting: name, What: "sets " + name + " to a file that does not exist", Fatal: true})
		}
	}
	return append(problems, o.aclFile...)
}

// overlap reports whether a server cannot listen on all these IPv4 addresses at once. A machine may lack IPv6, and an optional address.
func overlap(addresses []string) bool {
	var ips []netip.Addr
	for _, address := range addresses {
		if ip, err := netip.ParseAddr(strings.Replace(address, "*", "0.0.0.0", 1)); err == nil && ip.Is4() {
			if slices.ContainsFunc(ips, func(other netip.Addr) bool { return other == ip || other.IsUnspecified() || ip.IsUnspecified() }) {
				return true
			}
			ips = append(ips, ip)
		}
	}
	return false
}
