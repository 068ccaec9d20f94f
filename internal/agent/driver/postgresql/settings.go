package postgresql

import (
	"cmp"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
)

// conninfo holds the parts of primary_conninfo that the driver needs. It omits the rest, which may include a password.
type conninfo struct {
	addresses   []string
	application string
}

var (
	keywordValue = regexp.MustCompile(`(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.)*))`)
	escaped      = regexp.MustCompile(`\\(.)`)
	uriParts     = regexp.MustCompile(`^postgres(?:ql)?://(?:[^@/]*@)?([^/?]*)[^?]*\??(.*)`)
)

// conninfoValues parses a connection string in keyword or URI form. The result may have a password.
func conninfoValues(text string) map[string]string {
	values := map[string]string{}
	parts := uriParts.FindStringSubmatch(text)
	if parts == nil {
		for _, pair := range keywordValue.FindAllStringSubmatch(text, -1) {
			values[pair[1]] = escaped.ReplaceAllString(pair[2]+pair[3], "$1")
		}
		return values
	}
	var hosts, ports []string
	for address := range strings.SplitSeq(parts[1], ",") {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host = strings.Trim(address, "[]")
		}
		host, _ = url.PathUnescape(host)
		hosts, ports = append(hosts, host), append(ports, port)
	}
	values["host"], values["port"] = strings.Join(hosts, ","), strings.Join(ports, ",")
	query, _ := url.ParseQuery(parts[2]) // after an error, query still has the valid parameters
	for key := range query {
		values[key] = query.Get(key)
	}
	return values
}

// parseConninfo parses a connection string. The result has no addresses if the string names no host.
func parseConninfo(text string) conninfo {
	values := conninfoValues(text)
	c := conninfo{application: values["application_name"]}
	ports := strings.Split(values["port"], ",")
	for i, host := range strings.Split(cmp.Or(values["host"], values["hostaddr"]), ",") {
		if host != "" {
			c.addresses = append(c.addresses, pg.JoinAddress(host, cmp.Or(ports[min(i, len(ports)-1)], "5432")))
		}
	}
	return c
}

// standbyNames is the parsed value of synchronous_standby_names. It ignores FIRST and ANY, because both need the same number of
// connected standbys.
type standbyNames struct {
	needed  int
	names   []string // "*" matches every standby
	unknown bool     // true if the text has a syntax that the driver does not know
}

var (
	counted     = regexp.MustCompile(`(?is)^\s*(?:first|any)?\s*(\d+)\s*\((.*)\)\s*$`)
	standbyName = regexp.MustCompile(`"((?:[^"]|"")*)"|([^\s,"]+)`)
)

// parseStandbyNames parses synchronous_standby_names. The server has already accepted the text.
func parseStandbyNames(text string) (s standbyNames) {
	if parts := counted.FindStringSubmatch(text); parts != nil {
		s.needed, _ = strconv.Atoi(parts[1])
		text = parts[2]
	}
	for _, name := range standbyName.FindAllStringSubmatch(text, -1) {
		s.names = append(s.names, strings.ReplaceAll(name[1], `""`, `"`)+name[2])
		s.needed = max(s.needed, 1)
		s.unknown = s.unknown || strings.ContainsAny(name[2], "()[]{}")
	}
	return s
}
